#!/usr/bin/env python3
"""Compares one node with an earlier revision: its throughput, and the lag of a subscription and of a view.

    python3 benchmarks/comparison/revisions.py REVISION [--rounds 60]
    python3 benchmarks/comparison/revisions.py --program OLD_STEAD    # one that is built already

Both nodes run at the same time and get short bursts of load in turns, in random order. So changes of
the machine's speed concern both alike, and differences of two percent can be seen.

Needs Rust with the targets wasm32-wasip1 and wasm32-wasip2, and cargo-component.
"""

import argparse
import contextlib
import http.client
import json
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
LOADS = {
    "1 connection": ["--clients", "1"],
    "64 connections, one counter": ["--clients", "64", "--hot"],
    "64 connections, many counters": ["--clients", "64"],
}
BURST = ["--warmup", "50ms", "--duration", "400ms"]
# The load beside which the lag is measured, and the probes of each reader in a burst.
LAG_LOAD = ["--clients", "16", "--rate", "2000"]
LAG_PROBES = 8
LAG_TIMEOUT_S = 10
# For each reader, the query that returns nothing or 0 until the reader has the entity's event.
READERS = {"lag of a subscription, µs": "/entities/copy/{}/value", "lag of a view, µs": "/views/counts/of?entity={}"}
SUBSCRIBER = """
type = "copy"
[subscriptions.all]
type = "counter"
events = { incremented = "increment" }
"""
VIEW = """
create table counts (entity text primary key, count integer not null);
-- on: counter/incremented
insert into counts values (@id, 1) on conflict do update set count = count + 1;
-- query: of(entity text)
select count from counts where entity = :entity;
"""


def build(source):
    """Builds a working tree's program."""
    subprocess.run(
        ["cargo", "build", "--release", "--locked", "--package", "stead", "--bins"], cwd=source, check=True
    )
    return source / "target" / "release" / "stead"


def build_revision(revision):
    """Checks a revision out below `target`, and builds it. A second run builds nothing."""
    commit = subprocess.check_output(
        ["git", "rev-parse", "--verify", f"{revision}^{{commit}}"], cwd=ROOT, text=True
    ).strip()
    source = ROOT / "target" / "revisions" / commit
    if not source.exists():
        subprocess.run(["git", "clone", "--quiet", "--shared", "--no-checkout", ROOT, source], check=True)
        subprocess.run(["git", "checkout", "--quiet", commit], cwd=source, check=True)
    return build(source)


class Node:
    """A node with its program's own example, a counter."""

    def __init__(self, program, directory, port):
        self.bursts = {load: [] for load in [*LOADS, *READERS]}
        self.program, self.directory, self.port = program, directory, port
        self.environment = dict(
            os.environ,
            STEAD_INGRESS=f"http://127.0.0.1:{port}",
            STEAD_ADMIN=f"http://127.0.0.1:{port + 1}",
            # Kept for the next run.
            CARGO_TARGET_DIR=str(ROOT / "target" / "revisions" / directory.name),
        )
        directory.mkdir()
        with open(directory / "node.log", "wb") as log:
            self.process = subprocess.Popen(
                [program, "node", "--data", directory / "data"]
                + ["--ingress-listen", f"127.0.0.1:{port}", "--admin-listen", f"127.0.0.1:{port + 1}"],
                stdout=log,
                stderr=log,
            )
        try:
            self.wait_until_ready(directory / "node.log")
            self.run([program, "new", "counter"], directory)
            self.run(["cargo", "component", "build", "--release"], directory / "counter")
            self.run([program, "deploy"], directory / "counter")
        except BaseException:
            self.stop()
            raise

    def wait_until_ready(self, log):
        for _ in range(100):
            with contextlib.suppress(OSError):
                urllib.request.urlopen(self.environment["STEAD_ADMIN"] + "/readyz", timeout=5).close()
                return
            if self.process.poll() is not None:
                break
            time.sleep(0.1)
        sys.exit(f"the node does not become ready; its log:\n{log.read_text()}")

    def run(self, command, directory):
        subprocess.run(command, cwd=directory, env=self.environment, check=True, stdout=sys.stderr)

    @contextlib.contextmanager
    def burst(self, generator, flags):
        command = [generator, "bench", "counter", "--command", "increment", "--body", '{"by":1}', "--json"]
        with subprocess.Popen(command + BURST + flags, env=self.environment, stdout=subprocess.PIPE) as process:
            yield process
            process.stdout.read()
        if process.returncode:
            sys.exit("the load generator has failed")

    def measure(self, generator, load):
        with self.burst(generator, LOADS[load]) as process:
            self.bursts[load].append(json.load(process.stdout)["bench"]["per-second"])

    def deploy_readers(self):
        """Deploys a subscriber and a view, and waits until both have read all earlier events."""
        (self.directory / "copy.toml").write_text(SUBSCRIBER)
        (self.directory / "counts.sql").write_text(VIEW)
        self.run([self.program, "deploy", "counter", "--manifest", "copy.toml"], self.directory)
        self.run([self.program, "deploy", "counts.sql"], self.directory)
        for _ in range(100):  # Enough entities to reach all partitions.
            for reader in READERS:
                self.probe(reader, timeout_s=600)

    def probe(self, reader, timeout_s=LAG_TIMEOUT_S):
        """The microseconds from the response to a command until the reader has its event."""
        entity = f"probe-{random.getrandbits(64)}"
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout_s)) as connection:
            headers = {"content-type": "application/json"}
            connection.request("POST", f"/entities/counter/{entity}/increment", "{}", headers)
            connection.getresponse().read()
            start = time.perf_counter()
            while time.perf_counter() < start + timeout_s:
                connection.request("GET", READERS[reader].format(entity))
                response = connection.getresponse()
                if json.load(response) and response.status == 200:
                    return (time.perf_counter() - start) * 1e6
                time.sleep(0.0002)
        sys.exit(f"{reader}: the event of counter/{entity} has not arrived in {timeout_s} s")

    def measure_lag(self, generator, reader):
        with self.burst(generator, LAG_LOAD):
            time.sleep(0.1)
            self.bursts[reader].append(statistics.median(self.probe(reader) for _ in range(LAG_PROBES)))

    def stop(self):
        self.process.kill()
        self.process.wait()


def print_table(old, new):
    print(f"{'':30} {'earlier':>9} {'now':>9}   ratio")
    for load in old.bursts:
        ratios = [after / before for before, after in zip(old.bursts[load], new.bursts[load])]
        error = statistics.stdev(ratios) / len(ratios) ** 0.5
        medians = [statistics.median(node.bursts[load]) for node in (old, new)]
        print(f"{load:30} {medians[0]:9,.0f} {medians[1]:9,.0f}   {statistics.mean(ratios):.3f} ± {error:.3f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    earlier = parser.add_mutually_exclusive_group(required=True)
    earlier.add_argument("revision", nargs="?", help="a commit, tag or branch, which is built first")
    earlier.add_argument("--program", type=pathlib.Path, help="the earlier program, if it is built already")
    parser.add_argument("--new", type=pathlib.Path, help="the later program, if it is built already")
    parser.add_argument("--rounds", type=int, default=60, help="bursts per node and load (default: 60)")
    arguments = parser.parse_args()
    if arguments.rounds < 2:
        parser.error("--rounds must be at least 2")

    # Later builds don't replace a copy.
    directory = pathlib.Path(tempfile.mkdtemp())
    nodes = []
    try:
        program = shutil.copy(arguments.new or build(ROOT), directory / "stead")
        old = arguments.program.resolve() if arguments.program else build_revision(arguments.revision)
        for number, node in enumerate((old, program)):
            nodes.append(Node(node, directory / f"node-{number}", 18080 + 10 * number))
        for _ in range(arguments.rounds):
            for load in LOADS:
                for node in random.sample(nodes, len(nodes)):
                    node.measure(program, load)
        for node in nodes:
            node.deploy_readers()
        for _ in range(arguments.rounds):
            for reader in READERS:
                for node in random.sample(nodes, len(nodes)):
                    node.measure_lag(program, reader)
        print_table(*nodes)
    finally:
        for node in nodes:
            node.stop()
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
