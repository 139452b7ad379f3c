"""A node or a cluster of Stead, and the connectors that use it."""

import collections
import itertools
import json
import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Self

from connectors.connector import Connector, stead_part
from connectors.driver import Direction
from connectors.http_client import get, request
from connectors.process import ROOT, Process, free_port, run
from connectors.records import Record, Stream
from connectors.waiting import wait_until

# Producers need this level. A new cluster raises its level a moment after it is created.
FORMAT_LEVEL = 8
# A batch may be sent whole before its response is read if it has at most 4,096 lines and 4 MiB.
BATCH_LINES, BATCH_BYTES = 4_000, 3 << 20
COMPACT = json.JSONEncoder(separators=(",", ":"))


def program() -> Path:
    """The `stead` program. `stead-connect` is beside it."""
    return Path(os.environ.get("STEAD_BINARY", ROOT / "target" / "debug" / "stead")).absolute()


def build_guest(name: str) -> Path:
    """Compiles an entity of tests/guests, and returns its component."""
    target = ROOT / "target" / "guests"
    manifest = ROOT / "tests" / "guests" / name / "Cargo.toml"
    options = ["--quiet", "--release", "--locked", "--target", "wasm32-wasip2"]
    run(["cargo", "build", *options, "--manifest-path", manifest, "--target-dir", target])
    return target / "wasm32-wasip2" / "release" / f"{name}.wasm"


class Node(Process):
    def __init__(self, directory: Path, name: str, settings: Mapping[str, object]) -> None:
        self.ingress, self.admin = free_port(), free_port()
        own = {
            "ingress.listen": f"127.0.0.1:{self.ingress}",
            "admin.listen": f"127.0.0.1:{self.admin}",
            "node.compile-cache": program().with_name("compiled"),
        }
        flags = [f"--set={key}={value}" for key, value in {**own, **settings}.items()]
        command: list[str | Path] = [program(), "node", "--exit-with-parent", str(os.getpid()), "--data", name, *flags]
        super().__init__(command, directory / f"{name}.log")

    def wait_ready(self) -> None:
        """Waits until the cluster could lose another node."""
        self.wait_until(f"{self.log.stem} is ready", lambda: get(self.admin, "/readyz?replicated"))

    def events(self) -> int:
        """The events that the node has recorded since its start."""
        return int(get(self.admin, "/status")["events"])


class Stead:
    """Nodes that run during a `with` block. Without `partitions`, they have the default number."""

    def __init__(self, directory: Path, nodes: int = 1, partitions: int | None = 4) -> None:
        self.directory = directory
        peers = [f"127.0.0.1:{free_port()}" for _ in range(nodes)]
        common: dict[str, object] = {"node.partitions": partitions} if partitions else {}
        if nodes > 1:
            common |= {"cluster.enabled": "true", "cluster.bootstrap": "create", "cluster.expected-nodes": nodes}
            common |= {"cluster.seeds": ",".join(peers)}
        self.nodes = [
            Node(directory, f"node-{number}", common | {"cluster.listen": peer}) for number, peer in enumerate(peers)
        ]
        self.serials = itertools.count(1)
        self.readers: dict[str, FeedReader] = {}

    def __enter__(self) -> Self:
        try:
            for node in self.nodes:
                node.start()
            for node in self.nodes:
                node.wait_ready()
            if len(self.nodes) > 1:
                wait_until("the format level allows producers", lambda: self.status()["format-level"] >= FORMAT_LEVEL)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.kill()

    def running(self) -> Node:
        return next(node for node in self.nodes if node.is_running())

    def status(self) -> Any:
        return get(self.running().admin, "/cluster")

    def leaders(self) -> list[Node]:
        """The nodes that lead partitions of entities, those with the most first."""
        status = self.status()
        addresses = {node["node"]: node["ingress-address"] or "" for node in status["nodes"]}
        led = collections.Counter(addresses.get(partition["leader"], "") for partition in status["partitions"][:-1])
        return [node for address, _ in led.most_common() for node in self.nodes if address.endswith(f":{node.ingress}")]

    def variables(self) -> dict[str, str]:
        """The environment in which the command line finds a node."""
        node = self.running()
        return {"STEAD_ADMIN": f"http://127.0.0.1:{node.admin}", "STEAD_INGRESS": f"http://127.0.0.1:{node.ingress}"}

    def cli(self, *arguments: str | Path) -> str:
        return run([program(), *arguments], self.variables())

    def deploy_topic(self, name: str) -> None:
        self.deploy(name, "published", "--topic", name)

    def deploy(self, name: str, public_event: str, *arguments: str | Path) -> None:
        """Deploys a type, and waits until all nodes know it."""
        manifest = self.directory / f"manifest-{name}.toml"
        manifest.write_text(f'type = "{name}"\npublic-events = ["{public_event}"]\n')
        self.cli("deploy", *arguments, "--manifest", manifest, "--timeout", "180s")
        wait_until(f"all nodes know {name}", lambda: all(get(node.admin, f"/types/{name}") for node in self.nodes))

    def publish(self, stream: Stream, records: Iterable[Record]) -> None:
        """Publishes each record once. Only one thread at a time may publish to a stream."""
        body, lines = bytearray(), 0
        for record in records:
            identity = {"producer": f"test/{stream.name}", "producer-sequence": next(self.serials)}
            body += json_lines([{"topic": stream.name, "key": record[stream.key], "body": record} | identity])
            lines += 1
            if lines == BATCH_LINES or len(body) >= BATCH_BYTES:
                self.send_until_accepted(bytes(body))
                body, lines = bytearray(), 0
        if body:
            self.send_until_accepted(bytes(body))

    def send_until_accepted(self, body: bytes) -> None:
        wait_until("Stead accepts a batch", lambda: send_batch(self.running().ingress, body))

    def count(self, stream: Stream) -> int:
        return len(self.read(stream))

    def read(self, stream: Stream) -> list[Record]:
        """The bodies of all events of the type, in the order of each entity."""
        reader = self.readers.setdefault(stream.name, FeedReader(stream))
        wait_until("the feeds can be read", lambda: reader.catch_up(self.running().admin))
        return list(reader.records)

    def connector(
        self,
        direction: Direction,
        stream: Stream,
        system_part: str,
        variables: Mapping[str, str] | None = None,
        *,
        port: int | None = None,
        timeout_s: int | None = None,
    ) -> Connector:
        """A connector that isn't started yet. With `port`, it reaches Stead only there."""
        ports = [port] if port else [node.ingress for node in self.nodes]
        toml = stead_part(direction, stream, ports, timeout_s) + system_part
        return self.connector_from(f"{direction.value}-{stream.name}", toml, variables)

    def connector_from(self, name: str, toml: str, variables: Mapping[str, str] | None = None) -> Connector:
        files = (self.directory / f"{name}-{number}.toml" for number in itertools.count(1))
        file = next(file for file in files if not file.exists())
        file.write_text(toml)
        return Connector(program().with_name("stead-connect"), file, variables)


class FeedReader:
    """Reads each partition's feed with the admin API. Sinks use another route."""

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.positions: dict[int, str] = {}
        self.records: list[Record] = []
        self.partitions = 0

    def catch_up(self, port: int) -> bool:
        self.partitions = self.partitions or get(port, "/status")["partitions"]
        for partition in range(self.partitions):
            while self.read_page(port, partition):
                pass
        return True

    def read_page(self, port: int, partition: int) -> bool:
        """Returns whether more may follow."""
        after = f"&after={self.positions[partition]}" if partition in self.positions else ""
        page = get(port, f"/partitions/{partition}/events?types={self.stream.name}&limit=1000{after}")
        self.positions[partition] = page["position"]
        for event in page["events"]:
            is_misplaced = event["entity"] != f"{self.stream.name}/{event['body'].get(self.stream.key)}"
            # The further field makes the record differ from what was sent.
            self.records.append(event["body"] | {"wrong entity": event["entity"]} if is_misplaced else event["body"])
        return not page["is-last"]


def json_lines(lines: Iterable[object]) -> bytes:
    return "".join(COMPACT.encode(line) + "\n" for line in lines).encode()


def send_batch(port: int, body: bytes) -> bytes:
    """Returns the results of a batch. Raises `OSError` unless each line has succeeded."""
    status, results = request(port, "POST", "/batch", body, "application/x-ndjson")
    problem = results.find(b'"problem"')
    if status != 200 or problem >= 0 or results.count(b"\n") != body.count(b"\n"):
        raise OSError(f"a batch has failed with the status {status}: {results[max(problem, 0) :][:500]!r}")
    return results
