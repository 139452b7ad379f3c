"""Nodes of Stead."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from cluster import LARGE, PROBES, SMALL, Cluster
from deadline import BenchmarkError, Deadline
from node import Node, environment

ROOT = Path(__file__).resolve().parents[2]
ENTITY_TYPE = "counter"
# Collections need this level. A new cluster raises its level a moment after it is created.
FORMAT_LEVEL = 6


def build_guest() -> Path:
    """Compiles the entity, and returns its component."""
    target = ROOT / "target" / "guests"
    command = ["cargo", "build", "--quiet", "--release", "--locked", "--target", "wasm32-wasip2"]
    subprocess.run([*command, "--target-dir", str(target)], cwd=Path(__file__).with_name("guest"), check=True)
    return target / "wasm32-wasip2" / "release" / "collection_reader.wasm"


class SteadCluster(Cluster):
    """Nodes with the collections and the entity type."""

    def __init__(self, directory: Path, program: Path, guest: Path) -> None:
        super().__init__(directory)
        self.program, self.guest = program, guest

    def command_line(self, node: Node) -> list[str]:
        settings = {
            "ingress.listen": f"127.0.0.1:{node.port}",
            "admin.listen": f"127.0.0.1:{node.admin_port}",
            "cluster.enabled": "true",
            "cluster.bootstrap": "create" if node is self.nodes[0] else "join",
            "cluster.listen": f"127.0.0.1:{node.cluster_port}",
            "cluster.seeds": f"127.0.0.1:{self.nodes[0].cluster_port}",
            # Otherwise the time of a new node would include compiling the entity, which Pekko doesn't have.
            "node.compile-cache": str(self.directory / "compiled"),
        }
        flags = [f"--set={name}={value}" for name, value in settings.items()]
        return [str(self.program), "node", "--exit-with-parent", str(os.getpid()), "--data", "data", *flags]

    def create(self, deadline: Deadline) -> Node:
        node = super().create(deadline)
        deadline.wait("the format level allows collections", lambda: self.status()["format-level"] >= FORMAT_LEVEL)
        self.deploy([str(self.guest), "--type", ENTITY_TYPE], deadline)
        for collection in (SMALL, LARGE, PROBES):
            self.deploy(["--collection", collection, "--kind", "counter"], deadline)
        return node

    def deploy(self, arguments: list[str], deadline: Deadline) -> None:
        node = self.nodes[0]
        addresses = ["--admin", f"http://127.0.0.1:{node.admin_port}", "--ingress", f"http://127.0.0.1:{node.port}"]
        output = subprocess.run(
            [str(self.program), "deploy", *arguments, *addresses],
            cwd=self.directory,
            env=environment(),
            capture_output=True,
            text=True,
            timeout=deadline.remaining_s(),
        )
        if output.returncode:
            raise BenchmarkError(f"`stead deploy {' '.join(arguments)}` has failed: {output.stderr.strip()}")

    def is_settled(self) -> bool:
        """The partitions must be at rest too, because their moves would slow the measurement down."""
        if any(node.request("GET", "/readyz?replicated", port=node.admin_port)[0] != 200 for node in self.nodes):
            return False
        status = self.status()
        led = [node["leader-count"] for node in status["nodes"]]
        is_moving = any(status[name] for name in ("under-replicated", "leaderless", "reconfiguring", "moves"))
        return len(led) == len(self.nodes) and max(led) - min(led) <= 2 and not is_moving

    def status(self) -> Any:
        return self.nodes[0].call("GET", "/cluster", port=self.nodes[0].admin_port)

    def count_keys(self, node: Node, collection: str) -> int:
        """A node that is still starting has none."""
        status, body = node.request("GET", "/collections", port=node.admin_port)
        collections = json.loads(body)["collections"] if status == 200 else []
        return sum(listed["keys"] for listed in collections if listed["name"] == collection)

    def used_bytes(self, node: Node) -> int:
        return node.resident_bytes()
