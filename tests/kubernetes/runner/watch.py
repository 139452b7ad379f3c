"""Watches the pods during a scenario: stopped partitions, crashed containers, and the logs."""

import contextlib
import os
import threading

from . import kubernetes, paths
from .admin import Admin
from .kubernetes import Pod
from .steps import log

INTERVAL = 1.0


class Watch(threading.Thread):
    """Asks every pod for the cluster's status, once a second."""

    def __init__(self, admin: Admin) -> None:
        super().__init__(daemon=True)
        # Partitions of which any pod reported that they have no quorum.
        self.stopped_partitions: set[int] = set()
        self.restarted_pods: set[str] = set()
        self.statuses_read = 0
        self.has_crashed = False
        self._admin = admin
        self._states: dict[str, str] = {}
        self._is_finished = threading.Event()
        (paths.logs() / "pods").mkdir()
        self.start()

    def run(self) -> None:
        try:
            while not self._is_finished.wait(INTERVAL):
                _keep_logs()
                pods = kubernetes.pods()
                self._log_changes(pods)
                for pod in pods:
                    self._check(pod)
        except Exception:
            self.has_crashed = True
            raise

    def finish(self) -> None:
        """Ends the watch."""
        self._is_finished.set()
        self.join()

    def _check(self, pod: Pod) -> None:
        if pod.restarts:
            self.restarted_pods.add(pod.name)
        status = self._admin.cluster_status(pod)
        if status is None:
            return
        self.statuses_read += 1
        for loss in status["quorum-losses"]:
            if loss["partition"] not in self.stopped_partitions:
                self.stopped_partitions.add(loss["partition"])
                log(f"STOPPED PARTITION, says {pod.name}: {loss}")

    def _log_changes(self, pods: list[Pod]) -> None:
        states = {pod.name: _describe(pod) for pod in pods}
        for name in sorted(states.keys() | self._states.keys()):
            if states.get(name) != self._states.get(name):
                log(f"    {name}: {states.get(name, 'gone')}")
        self._states = states


def _describe(pod: Pod) -> str:
    state = ("ready" if pod.is_ready else "not ready") + (", terminating" if pod.is_terminating else "")
    return f"{state} ({pod.machine} {pod.address})" if pod.address else "pending"


def _keep_logs() -> None:
    """The kubelet deletes the log of a pod with the pod. A hard link keeps it, with all later lines."""
    # A directory may vanish during the search.
    with contextlib.suppress(FileNotFoundError):
        for file in paths.state().glob("machine*/log/pods/*/stead/*.log"):
            _, pod, uid = file.parents[1].name.split("_")
            with contextlib.suppress(FileExistsError):
                os.link(file, paths.logs() / "pods" / f"{pod}-{uid[:4]}-{file.stat().st_ino}.log")
