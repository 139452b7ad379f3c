"""Scenarios that replace the pods one after the other."""

from .. import kubernetes
from ..cluster import Cluster
from ..kubernetes import kubectl
from ..steps import ScenarioError, wait_for


def on_three_machines(cluster: Cluster) -> None:
    """No machine is free for the fourth pod. Afterwards, each has one pod again."""
    cluster.start_machines(3)
    cluster.create()
    _roll_out_and_check_machines(cluster)


def with_tainted_node(cluster: Cluster) -> None:
    """A machine that takes no pods must not count as the emptiest one."""
    control_plane = cluster.start_machines(4)[-1]
    kubectl("taint", "node", control_plane, "node-role.kubernetes.io/control-plane:NoSchedule")
    cluster.create()
    _roll_out_and_check_machines(cluster)


def undo(cluster: Cluster) -> None:
    """The rollout is undone while its first old pod terminates."""
    cluster.start_machines(3)
    cluster.create()
    cluster.restart()
    wait_for("a terminating pod", lambda: not any(pod.is_terminating for pod in kubernetes.pods()))
    kubectl("rollout", "undo", cluster.workload)


def _roll_out_and_check_machines(cluster: Cluster) -> None:
    before = {pod.address for pod in cluster.pods()}
    cluster.roll_out()
    cluster.settle()
    if remaining := before & {pod.address for pod in cluster.pods()}:
        raise ScenarioError(f"the rollout didn't replace the pods at {remaining}")
    cluster.expect_one_pod_on_each_machine()
