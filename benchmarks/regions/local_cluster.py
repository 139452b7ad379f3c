"""A cluster over three regions that `stead up` runs, with one node in each."""

import contextlib
import http.client
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

REGIONS = ("eu", "us", "asia")
ROUND_TRIPS_MS = {("eu", "us"): 30, ("eu", "asia"): 80, ("us", "asia"): 150}
JITTER_MS = 5
ENTITY_TYPE = "account"
COMMAND = ("--command", "deposit", "--body", '{"amount": 1}')
QUERY = ("--query", "balance")
# How long a cluster may take to start or to move its leaders, and a command beyond its own duration.
TIMEOUT_S = 120
POLL_INTERVAL_S = 0.2
# Placement is at rest when no term has changed for so long.
REST_S = 2


class BenchmarkError(Exception):
    """A measurement can't go on."""


@dataclass(frozen=True)
class Measurement:
    """A result of `stead bench`."""

    per_second: float
    p50_ms: float
    p99_ms: float
    succeeded: int
    failed: int


def nearest_round_trip_ms(region: str) -> int:
    """The round trip to the nearest other region, with which a leader has a majority."""
    return min(ms for pair, ms in ROUND_TRIPS_MS.items() if region in pair)


class LocalCluster:
    """The running nodes, with the entity type."""

    def __init__(self, program: Path, directory: Path, process: subprocess.Popen[bytes]) -> None:
        self.program, self.directory, self.process = program, directory, process

    @classmethod
    @contextlib.contextmanager
    def run(cls, program: Path, component: Path, is_delayed: bool) -> Iterator["LocalCluster"]:
        arguments = ["up", "--json", "--data", "up", "--regions", ",".join(REGIONS)]
        if is_delayed:
            pairs = ",".join(f"{a}:{b}={ms}ms" for (a, b), ms in ROUND_TRIPS_MS.items())
            arguments += ["--round-trip", pairs, "--jitter", f"{JITTER_MS}ms"]
        with tempfile.TemporaryDirectory(prefix="stead-benchmark-", ignore_cleanup_errors=True) as name:
            directory = Path(name)
            with open(directory / "up.log", "wb") as log:
                process = subprocess.Popen([program, *arguments], cwd=name, env=environment(), stdout=log, stderr=log)
            try:
                cluster = cls(program, directory, process)
                cluster.wait("the cluster is ready", lambda: cluster.state().get("ready", False))
                cluster.stead(REGIONS[0], "deploy", str(component), "--type", ENTITY_TYPE)
                yield cluster
            finally:
                # The nodes end with `stead up`.
                process.kill()
                process.wait()

    def state(self) -> Any:
        """What `stead up` has written about its nodes."""
        path = self.directory / "up" / "cluster.json"
        return json.loads(path.read_text()) if path.exists() else {}

    def address(self, region: str, listener: str) -> str:
        return str(next(node[listener] for node in self.state()["nodes"] if node["region"] == region))

    def status(self, region: str) -> Any:
        """The cluster's status, as the node of a region reports it."""
        connection = http.client.HTTPConnection(self.address(region, "admin"), timeout=TIMEOUT_S)
        with contextlib.closing(connection):
            connection.request("GET", "/cluster")
            return json.load(connection.getresponse())

    def terms(self) -> list[int]:
        """The highest term that any node knows of each partition, including that of the metadata."""
        reports = [[partition["term"] for partition in self.status(region)["partitions"]] for region in REGIONS]
        return [max(terms) for terms in zip(*reports, strict=True)]

    def bytes_between_regions(self) -> tuple[int, int]:
        """What all nodes have sent to other regions, before and after compression."""
        links = [link for own in REGIONS for link in self.status(own)["traffic"] if link["region"] != own]
        return sum(link["sent-uncompressed-bytes"] for link in links), sum(link["sent-bytes"] for link in links)

    def prefer(self, region: str | None) -> None:
        """Moves all leaders to a region, or spreads them over all regions. Returns when they stay."""
        self.stead(REGIONS[0], "cluster", "prefer", region or "--none")

        def is_done() -> bool:
            status = self.status(REGIONS[0])
            regions = {node["node"]: node["region"] for node in status["nodes"]}
            leading = {regions.get(partition["leader"]) for partition in status["partitions"][:-1]}
            if leading != ({region} if region else set(REGIONS)):
                return False
            terms = self.terms()
            time.sleep(REST_S)
            return terms == self.terms()

        self.wait(f"the leaders are in {region or 'all regions'}", is_done)

    def bench(self, region: str, seconds: float, *arguments: str) -> Measurement:
        """Runs `stead bench` against the node of a region."""
        duration = ("--duration", f"{round(seconds * 1000)}ms")
        output = self.stead(region, "bench", ENTITY_TYPE, "--json", *duration, *arguments, seconds=seconds)
        report = json.loads(output)["bench"]
        latency = report["latency"]
        failed = sum(report["by-status"].values()) + sum(report["connection-errors"].values())
        p50_ms, p99_ms = latency["p50-us"] / 1000, latency["p99-us"] / 1000
        return Measurement(report["per-second"], p50_ms, p99_ms, report["succeeded"], failed)

    def stead(self, region: str, *arguments: str, seconds: float = 0) -> str:
        """Runs a command that takes about so many seconds against the node of a region."""
        urls = {f"STEAD_{name.upper()}": f"http://{self.address(region, name)}" for name in ("admin", "ingress")}
        done = subprocess.run(
            [self.program, *arguments],
            cwd=self.directory,
            env=environment() | urls,
            capture_output=True,
            text=True,
            timeout=seconds + TIMEOUT_S,
        )
        if done.returncode:
            raise BenchmarkError(f"`stead {' '.join(arguments)}` has failed: {done.stderr.strip()}")
        return done.stdout

    def wait(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            if self.process.poll() is not None or time.monotonic() > deadline:
                output = (self.directory / "up.log").read_text(errors="replace")
                raise BenchmarkError(f"waited in vain until {what}; `stead up` has printed:\n{output}")
            time.sleep(POLL_INTERVAL_S)


def environment() -> dict[str, str]:
    """The environment without Stead's settings, which could lead to another cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("STEAD_")}
