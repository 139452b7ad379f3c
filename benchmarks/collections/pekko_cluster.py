"""Pekko Distributed Data, in the program `ReplicatedCounters`."""

import subprocess
import sys
from pathlib import Path

import wrk
from cluster import LARGE, Cluster
from node import Node

ROOT = Path(__file__).resolve().parents[2]
# As in ReplicatedCounters.java.
MAP_KEYS = 100
JVM_OPTIONS = [
    "-Xmx4g",
    # LMDB's bindings need these.
    "--add-opens=java.base/java.nio=ALL-UNNAMED",
    "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
]


def build() -> str:
    """Compiles the program, and returns its class path."""
    directory = ROOT / "target" / "pekko"
    subprocess.run(
        ["mvn", "--quiet", "--batch-mode", "--file", str(ROOT / "benchmarks/comparison/pekko/pom.xml")]
        + [f"-Ddirectory={directory}", "compile", "dependency:build-classpath"]
        + [f"-Dmdep.outputFile={directory / 'dependencies'}"],
        check=True,
        stdout=sys.stderr,
    )
    return f"{directory / 'classes'}:{(directory / 'dependencies').read_text()}"


class PekkoCluster(Cluster):
    """Nodes whose keys are all in LMDB, or all only in memory."""

    def __init__(self, directory: Path, class_path: str, is_durable: bool) -> None:
        super().__init__(directory)
        self.class_path, self.is_durable = class_path, is_durable

    def command_line(self, node: Node) -> list[str]:
        settings = {
            "config.resource": "distributed-data.conf",
            "http.port": node.port,
            "pekko.remote.artery.canonical.port": node.cluster_port,
            "pekko.cluster.seed-nodes.0": f"pekko://counters@127.0.0.1:{self.nodes[0].cluster_port}",
        }
        if self.is_durable:
            settings["pekko.cluster.distributed-data.durable.keys.0"] = "*"
        properties = [f"-D{name}={value}" for name, value in settings.items()]
        return ["java", *JVM_OPTIONS, *properties, "-cp", self.class_path, "ReplicatedCounters"]

    def is_settled(self) -> bool:
        return all(node.call("GET", "/replicas") == len(self.nodes) for node in self.nodes)

    def count_keys(self, node: Node, collection: str) -> int:
        return int(node.call("GET", f"/keys/{collection}"))

    def used_bytes(self, node: Node) -> int:
        """The heap after a full garbage collection."""
        return int(node.call("POST", "/live-heap"))

    def fill_load(self, collection: str, keys: int) -> wrk.Load:
        if collection == LARGE:
            return wrk.Load("POST", "/maps/{}", keys // MAP_KEYS, "null")
        return super().fill_load(collection, keys)
