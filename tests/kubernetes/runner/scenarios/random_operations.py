"""Graceful operations in a random order. None waits for the previous one to take effect."""

import random
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor

from .. import kubernetes
from ..cluster import Cluster
from ..kubernetes import kubectl
from ..steps import log, wait_for

MACHINES = 5
# A machine with two cores has room for two pods. Old pods can hand over only to pods that are scheduled, so an
# operation waits while more than this many exist.
PODS_MAX = 7
PAUSE_SECONDS = (1.0, 25.0)


class Operator:
    """Chooses and begins operations."""

    def __init__(self, cluster: Cluster, machines: list[str], background: ThreadPoolExecutor) -> None:
        self._cluster = cluster
        self._machines = machines
        self._background = background
        self._choices = random.Random(cluster.options.seed)
        self._drain: Future[None] | None = None
        self._has_history = False
        self.counts: Counter[str] = Counter()

    def operate(self) -> None:
        """Begins one operation, and pauses."""
        operations: dict[str, Callable[[], None]] = {
            "rollout": self._restart,
            "undo": self._undo,
            "scale": lambda: self._cluster.scale(self._choices.randint(3, MACHINES)),
            "delete one": lambda: self._delete(1),
            "delete two": lambda: self._delete(2),
            "delete all": self._delete_all,
            "drain": self._begin_drain,
        }
        if not self._has_history:
            del operations["undo"]
        name = self._choices.choice(list(operations))
        self.counts[name] += 1
        operations[name]()
        time.sleep(self._choices.uniform(*PAUSE_SECONDS))

    def finish_drain(self) -> None:
        """Waits for the drain in the background, if there is one."""
        if self._drain is not None:
            self._drain.result()

    def _restart(self) -> None:
        self._cluster.restart()
        self._has_history = True

    def _undo(self) -> None:
        kubectl("rollout", "undo", self._cluster.workload)

    def _delete(self, count: int) -> None:
        names = [pod.name for pod in self._cluster.pods() or kubernetes.pods()]
        # The number of draws doesn't depend on the pods, so that a seed repeats the operations.
        random.Random(self._choices.random()).shuffle(names)
        kubectl("delete", "pod", "--wait=false", "--ignore-not-found", *names[:count])

    def _delete_all(self) -> None:
        kubectl("delete", "pod", "--all", "--wait=false")

    def _begin_drain(self) -> None:
        self.finish_drain()
        self._drain = self._background.submit(self._drain_and_uncordon, self._choices.choice(self._machines))

    def _drain_and_uncordon(self, machine: str) -> None:
        self._cluster.drain(machine)
        kubectl("uncordon", machine)


def run(cluster: Cluster) -> None:
    """Operates for `--minutes`."""
    log(f"--seed={cluster.options.seed}")
    machines = cluster.start_machines(MACHINES)
    cluster.create()
    end = time.monotonic() + 60 * cluster.options.minutes
    overlapping = 0
    with ThreadPoolExecutor(1) as background:
        operator = Operator(cluster, machines, background)
        while time.monotonic() < end:
            wait_for("room for new pods", lambda: len(kubernetes.pods()) > PODS_MAX)
            cluster.expect_no_stopped_partition()
            overlapping += any(pod.is_terminating or not pod.is_ready for pod in kubernetes.pods())
            operator.operate()
        operator.finish_drain()
    counts = operator.counts
    log(f"RESULT {counts.total()} operations, {overlapping} of them while pods came or went: {dict(counts)}")
