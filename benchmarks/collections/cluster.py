"""What the measurements need of a system."""

import abc
from pathlib import Path

import wrk
from deadline import Deadline
from node import Node

# The collections. All have counters, with the keys `k0`, `k1` and so on.
SMALL, LARGE, PROBES = "small", "large", "probes"
INCREMENT = '{"increment":1}'
FILL_CONNECTIONS = 256


class Cluster(abc.ABC):
    """The nodes of one system. The first node creates the cluster, and the others join it."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.nodes: list[Node] = []

    @abc.abstractmethod
    def command_line(self, node: Node) -> list[str]:
        """The command that runs a node."""

    @abc.abstractmethod
    def is_settled(self) -> bool:
        """Whether all nodes are full members."""

    @abc.abstractmethod
    def count_keys(self, node: Node, collection: str) -> int:
        """The number of keys in the node's own copy."""

    @abc.abstractmethod
    def used_bytes(self, node: Node) -> int:
        """The memory that a node needs, without garbage as far as the system can tell."""

    def create(self, deadline: Deadline) -> Node:
        """Starts the first node, and waits until it serves the collections."""
        node = self.add_node()
        deadline.wait("the first node is ready (--start-limit)", self.is_settled)
        return node

    def add_node(self) -> Node:
        """Starts a process, and doesn't wait for it."""
        node = Node(self.directory / f"node-{len(self.nodes) + 1}")
        self.nodes.append(node)
        node.start(self.command_line(node))
        return node

    def fill_load(self, collection: str, keys: int) -> wrk.Load:
        """The requests that create the keys."""
        return writes(collection, keys)

    def fill(self, collection: str, keys: int, deadline: Deadline) -> int:
        """Creates keys on the first node. Returns how many it has at the end."""
        node = self.nodes[0]
        with wrk.in_background(node, self.fill_load(collection, keys), FILL_CONNECTIONS, deadline):
            deadline.poll(lambda: self.count_keys(node, collection) >= keys, interval_s=0.25)
        return self.count_keys(node, collection)

    def stop(self) -> None:
        for node in self.nodes:
            node.stop()


def key_path(collection: str, number: int | str) -> str:
    return f"/collections/{collection}/k{number}"


def writes(collection: str, keys: int) -> wrk.Load:
    return wrk.Load("POST", key_path(collection, "{}"), keys, INCREMENT)


def reads(collection: str, keys: int) -> wrk.Load:
    return wrk.Load("GET", key_path(collection, "{}"), keys)
