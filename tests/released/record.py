"""Lets a released program write data directories and backups, and records what it answers about them.

    python3 record.py PROGRAM COMPONENTS DATA FIXTURES

Each directory in DATA gets its nodes' data, perhaps a backup, and `answers.json`. FIXTURES gets `routes.jsonl`.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import routes
import scenario
from nodes import Cluster, clock_at, wait_until

SETTINGS = {"STEAD_NODE_PARTITIONS": str(scenario.PARTITIONS), "STEAD_JOURNAL_SEGMENT_SIZE": "1MiB"}
# The data is opened this long after it was written, whatever the date: replies haven't expired, and one timer is due.
PAUSE_S = 3_600


@dataclass
class DataSet:
    name: str
    nodes: int
    is_killed: bool
    format_level_max: int = 0
    # `None` for no backup, and empty for a backup without encryption.
    backup_key: str | None = None


DATA_SETS = [
    DataSet("node-stopped", 1, is_killed=False, backup_key=""),
    DataSet("node-killed", 1, is_killed=True),
    DataSet("cluster-stopped", 3, is_killed=False, backup_key="the key of a backup that a release wrote"),
    DataSet("cluster-killed", 3, is_killed=True, format_level_max=1),
]


def settled(read, expected=None):
    """Reads until the answers are the expected ones, or else the same as a second earlier."""
    answers = read()
    for _ in range(30):
        time.sleep(1)
        earlier, answers = expected or answers, read()
        if answers == earlier:
            return answers
        differing = [old["request"] for old, new in zip(earlier, answers, strict=True) if old != new]
        print("waiting for", *differing[:3], sep="\n  ", file=sys.stderr)
    raise TimeoutError("the answers keep differing")


def read_cluster(node):
    exact = ["cluster", "node", "liveness", "draining", "removed", "under-replicated", "leaderless", "reconfiguring"]
    status = node.step("admin GET /cluster", exact=exact, varying=["problems", "moves", "replica-lag", "placement"])
    return [status, node.step("admin GET /metrics", lines=routes.metrics)]


def drain(cluster):
    """Leaves one drain cancelled, and one in force."""
    node = cluster.nodes[0]
    _, cancelled, drained = (each.ok("admin GET /status")["node"] for each in cluster.nodes)
    node.ok(f"admin PUT /cluster/nodes/{cancelled}/drain", {"force": True})
    node.ok(f"admin DELETE /cluster/nodes/{cancelled}/drain")
    node.ok(f"admin PUT /cluster/nodes/{drained}/drain", {"force": True})

    def is_drained():
        status = node.ok("admin GET /cluster")
        [entry] = [each for each in status["nodes"] if each["node"] == drained]
        return entry["draining"] and entry["voter-count"] == 0 and status["reconfiguring"] == 0

    wait_until("the node is drained", is_drained)


class Recorder:
    def __init__(self, program, components, scratch):
        self.program, self.components, self.scratch = program, components, scratch

    def stead(self, data_set, *arguments):
        environment = os.environ | SETTINGS | {"STEAD_BACKUP_KEY": data_set.backup_key}
        subprocess.run([self.program, *arguments], env=environment, check=True)

    def back_up(self, data_set, cluster):
        if data_set.backup_key is not None:
            admin = f"http://{cluster.nodes[0].addresses['admin']}"
            self.stead(data_set, "backup", cluster.directory / "backup", "--admin", admin)

    def write(self, data_set, directory):
        """Returns the answers before the nodes ended."""
        settings = SETTINGS | {
            "STEAD_CLUSTER_FORMAT_LEVEL_MAX": str(data_set.format_level_max),
            "STEAD_JOURNAL_CHECKPOINT_AGE": "1h",
        }
        directory.mkdir(parents=True)
        with Cluster(self.program, directory, data_set.nodes, settings, self.scratch) as cluster:
            scenario.write_first_part(cluster.nodes[0], self.components)
            cluster.stop()
            cluster.start()
            node = cluster.nodes[0]
            if data_set.nodes > 1 and not data_set.is_killed:
                drain(cluster)
            self.back_up(data_set, cluster)
            scenario.write_second_part(node)
            answers = {"stored": settled(lambda: scenario.read_stored(node))}
            answers["cluster"] = settled(lambda: read_cluster(node)) if data_set.nodes > 1 else []
            scenario.leave_message_pending(node)
            self.back_up(data_set, cluster)
            if data_set.is_killed:
                cluster.kill()
        return answers | {"settings": SETTINGS, "opened-at-s": round(time.time()) + PAUSE_S}

    def open_copy(self, directory, nodes, answers):
        copy = Path(tempfile.mkdtemp(prefix=directory.name, dir=self.scratch))
        shutil.copytree(directory, copy, dirs_exist_ok=True)
        return Cluster(self.program, copy, nodes, SETTINGS | clock_at(answers["opened-at-s"]), self.scratch)

    def record(self, data_set, directory):
        answers = self.write(data_set, directory)
        self.complete(data_set, directory, answers)
        return answers

    def complete(self, data_set, directory, answers):
        """Opens a copy of the data, and adds what the release does with it."""
        with self.open_copy(directory, data_set.nodes, answers) as cluster:
            node = cluster.nodes[0]
            settled(lambda: scenario.read_stored(node), answers["stored"])
            answers["continued"] = scenario.continue_work(node)
            answers["written"] = settled(lambda: scenario.read_written(node))
            was_pending = scenario.delivered_at_s(node) > answers["opened-at-s"] - PAUSE_S / 2
            # In a cluster, a new leader may have sent the message at once.
            assert was_pending or data_set.nodes > 1, "no message was pending"
        answers["backup-key"] = data_set.backup_key
        (directory / "answers.json").write_text(json.dumps(answers, indent=1) + "\n")


def main(program, components, data, fixtures):
    with tempfile.TemporaryDirectory() as scratch:
        recorder = Recorder(program, components, Path(scratch))
        for data_set in DATA_SETS:
            answers = recorder.record(data_set, data / data_set.name)
            print(f"{data_set.name}: {len(answers['stored'])} answers about stored data")
            if data_set.name == "node-stopped":
                with recorder.open_copy(data / data_set.name, 1, answers) as cluster:
                    steps = routes.record(cluster.nodes[0])
                (fixtures / "routes.jsonl").write_text("".join(json.dumps(step) + "\n" for step in steps))


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    main(*(Path(argument).absolute() for argument in sys.argv[1:]))
