"""Stead on the fixture: its start, the operations of scenarios, and the verdict."""

import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from . import installation, kubernetes, machines, paths
from .admin import Admin
from .client import Client, is_answered
from .kubernetes import Json, Pod, kubectl, with_port
from .steps import ScenarioError, log, wait_for
from .watch import Watch

PEER_PORT = 8082
REPLICAS = 3
BALANCE_TOLERANCE = 2


@dataclass(frozen=True)
class Options:
    """The options of the command line."""

    variant: str
    helm: bool
    minutes: float
    seed: int
    flights: int | None


class Cluster:
    """One installation. From `create` on, a client and a watch observe it."""

    def __init__(self, options: Options) -> None:
        self.options = options
        self.workload = f"{options.variant}/stead"
        self.admin = Admin()
        self.watch = Watch(self.admin)
        # Only scenarios that kill machines set these.
        self.may_fail_requests = False
        self.may_stop_partitions = False
        self._client: Client | None = None

    @property
    def client(self) -> Client:
        """The load."""
        if self._client is None:
            raise ScenarioError("the cluster wasn't created")
        return self._client

    def start_machines(self, count: int, access_mode: str = "ReadWriteOnce") -> list[str]:
        """Starts machines, each with a volume if the variant needs one, unless an earlier scenario did."""
        if names := sorted(kubernetes.nodes()):
            if len(names) != count:
                raise ScenarioError(f"this scenario needs {count} machines, and the previous one has {len(names)}")
            return names
        names = machines.start(count)
        if self.options.variant == "statefulset":
            for name in names:
                machines.add_volume(name, access_mode)
        return names

    def create(self, install: Callable[[str], None] | None = None) -> None:
        """Installs Stead, creates the cluster, and starts the load, unless an earlier scenario did."""
        if self._client is not None:
            return
        secret = {"metadata": {"name": "stead"}, "stringData": {"cluster-secret": self.admin.secret}}
        kubernetes.apply({"apiVersion": "v1", "kind": "Secret", **secret})
        install = install or (installation.with_helm if self.options.helm else installation.with_kustomize)
        install(self.options.variant)
        wait_for("the pods", lambda: sum(bool(self.admin.cluster_status(pod)) for pod in kubernetes.pods()) < REPLICAS)
        kubectl("exec", self.workload, "--", "stead", "cluster", "create")
        self.settle()
        self.admin.stead(self.pods()[0], "deploy", paths.inputs() / "recorder.wasm", "--type", "recorder")
        self.wait_for_type("recorder/first/totals")
        self._client = Client(kubernetes.service_address("stead"))
        self.let_client_work()

    def wait_for_type(self, query: str) -> None:
        """`stead deploy` returns when one node has compiled the component. Waits until all pods answer a query."""
        wait_for(query, lambda: [pod.name for pod in self.pods() if not is_answered(pod.address, query)])

    def pods(self) -> list[Pod]:
        """The pods that aren't terminating."""
        return [pod for pod in kubernetes.pods() if not pod.is_terminating]

    def scale(self, replicas: int) -> None:
        """Changes the number of pods, and doesn't wait."""
        kubectl("scale", self.workload, f"--replicas={replicas}")

    def restart(self) -> None:
        """Begins a rollout, and doesn't wait."""
        kubectl("rollout", "restart", self.workload)

    def roll_out(self) -> None:
        """Replaces all pods, and returns as soon as `kubectl rollout status` does."""
        start = time.monotonic()
        self.restart()
        kubectl("rollout", "status", self.workload)
        log(f"RESULT the rollout took {time.monotonic() - start:.0f} s")

    def drain(self, machine: str) -> None:
        """Evicts the pods of a machine, and returns when they are gone."""
        kubectl("drain", machine, "--delete-emptydir-data")

    def let_client_work(self, commands: int = 100) -> None:
        """Waits for more acknowledgements."""
        wanted = self.client.tally().acknowledged + commands
        wait_for("acknowledgements", lambda: self.client.tally().acknowledged < wanted)

    def settle(self) -> None:
        """Waits until Kubernetes has nothing left to do, and all replicas are on its pods."""
        start = time.monotonic()
        wait_for("the cluster to settle", self._unsettled)
        log(f"settled after {time.monotonic() - start:.0f} s")

    def wait_for_balance(self) -> None:
        """Waits until placement has given each node its share of the replicas."""

        def imbalance() -> str | None:
            status = self.admin.cluster_status(self.pods()[0])
            counts = [node["voter-count"] for node in status["nodes"]] if status else []
            return None if counts and max(counts) - min(counts) <= BALANCE_TOLERANCE else f"voters by node: {counts}"

        wait_for("balanced replicas", imbalance)

    def expect_no_stopped_partition(self) -> None:
        """Ends a scenario early, because a stopped partition doesn't recover by itself."""
        if self.watch.stopped_partitions and not self.may_stop_partitions:
            raise ScenarioError("partitions have stopped")

    def expect_one_pod_on_each_machine(self) -> None:
        """Fails if two pods share a machine."""
        counts = Counter(pod.machine for pod in self.pods())
        if max(counts.values()) > 1:
            raise ScenarioError(f"pods share a machine: {dict(counts)}")

    def verdict(self) -> list[str]:
        """Ends the load and the watch, and returns the promises that were broken."""
        self.watch.finish()
        if self._client is None:
            return ["no command was sent"]
        tally, watch = self._client.finish(), self.watch
        log(
            f"RESULT {tally.acknowledged} commands acknowledged, {tally.failed} failed requests, "
            f"{len(tally.violations)} wrong replies, {len(watch.stopped_partitions)} stopped partitions; "
            f"the slowest command took {tally.slowest_seconds:.1f} s"
        )
        broken = tally.violations[:10]
        if tally.failed and not self.may_fail_requests:
            broken.append(f"{tally.failed} requests failed")
        if watch.stopped_partitions and not self.may_stop_partitions:
            broken.append(f"partitions {sorted(watch.stopped_partitions)} stopped")
        if watch.restarted_pods:
            broken.append(f"the containers of {sorted(watch.restarted_pods)} restarted")
        if watch.has_crashed or not watch.statuses_read:
            broken.append("the watch didn't work")
        return broken

    def _unsettled(self) -> str | None:
        self.expect_no_stopped_partition()
        workload = kubernetes.get(f"/apis/apps/v1/namespaces/default/{self.options.variant}s/stead")
        wanted, progress, pods = workload["spec"]["replicas"], workload["status"], kubernetes.pods()
        if progress.get("observedGeneration") != workload["metadata"]["generation"]:
            return "the controller hasn't seen the change"
        if progress.get("updatedReplicas") != wanted or len(pods) != wanted:
            return f"{wanted} pods are wanted: {progress}"
        for pod in pods:
            if pod.is_terminating or not pod.is_ready:
                return f"{pod} isn't ready to stay"
        for pod in pods:
            status = self.admin.cluster_status(pod)
            if obstacle := _misplaced_replicas(status, pods) if status else "no status":
                return f"{pod.name} says: {obstacle}"
        return None


def _misplaced_replicas(status: Json, pods: list[Pod]) -> str | None:
    """Compares the voters with the pods and machines that Kubernetes knows."""
    for figure in ("under-replicated", "leaderless", "reconfiguring", "moves"):
        if status[figure]:
            return f"{figure}: {status[figure]}"
    by_address = {with_port(pod.address, PEER_PORT): pod.machine for pod in pods}
    alive = {node["node"]: node["peer-address"] for node in status["nodes"] if node["liveness"] == "alive"}
    machine_of = {node: by_address[address] for node, address in alive.items() if address in by_address}
    if len(machine_of) != len(pods):
        return f"only {len(machine_of)} pods are members"
    machines_wanted = min(REPLICAS, len(set(by_address.values())))
    for partition in status["partitions"]:
        voters = partition["voters"]
        if len(voters) != min(REPLICAS, len(pods)) or not set(voters) <= machine_of.keys():
            return f"partition {partition['partition']} has the voters {voters}"
        if len({machine_of[voter] for voter in voters}) < machines_wanted:
            return f"partition {partition['partition']} has two voters on one machine"
    return None
