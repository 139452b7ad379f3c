"""The load generator, which is the same for all systems."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from deadline import BenchmarkError, Deadline
from node import Node

SCRIPT = Path(__file__).with_name("requests.lua")
EXIT_TIMEOUT_S = 10


@dataclass(frozen=True)
class Load:
    """Requests for the keys with the numbers below `keys`. A key's number replaces `{}` in the path."""

    method: str
    path: str
    keys: int
    body: str | None = None


@dataclass(frozen=True)
class Throughput:
    """Only successful responses count for `per_second`."""

    per_second: float
    failures: int


def measure(node: Node, load: Load, connections: int, seconds: int) -> Throughput:
    """Sends requests for random keys."""
    command = command_line(node, load, connections, seconds, "random")
    output = subprocess.run(command, capture_output=True, text=True, timeout=seconds + EXIT_TIMEOUT_S)
    if output.returncode:
        raise BenchmarkError(f"wrk has failed: {output.stdout}{output.stderr}")
    summary = json.loads(output.stdout.splitlines()[-1])
    successes = summary["responses"] - summary["refused"]
    return Throughput(successes * 1e6 / summary["duration_us"], summary["refused"] + summary["unanswered"])


@contextlib.contextmanager
def in_background(node: Node, load: Load, connections: int, deadline: Deadline) -> Iterator[None]:
    """Sends requests for all keys in ascending order, again and again, until the block ends."""
    command = command_line(node, load, connections, int(deadline.remaining_s()) + 1, "ascending")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def command_line(node: Node, load: Load, connections: int, seconds: int, order: str) -> list[str]:
    options = ["--threads", "1", "--connections", str(connections), "--duration", f"{seconds}s", "--timeout", "10s"]
    requests = [order, str(load.keys), load.method, load.path, *([load.body] if load.body else [])]
    return ["wrk", *options, "--script", str(SCRIPT), f"http://127.0.0.1:{node.port}", "--", *requests]
