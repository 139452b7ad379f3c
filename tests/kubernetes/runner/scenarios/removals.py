"""Scenarios in which several pods terminate at the same time."""

from ..cluster import Cluster
from ..kubernetes import kubectl


def smoke(cluster: Cluster) -> None:
    """The scenario of the gate: all pods are deleted, so all data must pass to pods that don't exist yet."""
    cluster.start_machines(3)
    cluster.create()
    kubectl("delete", "pod", "--all")


def delete_all(cluster: Cluster) -> None:
    """All pods are deleted, and their successors too, as soon as the first pods are gone."""
    smoke(cluster)
    kubectl("delete", "pod", "--all")


def scale_down(cluster: Cluster) -> None:
    """Of five pods, two go at once. Some partitions have their majority there."""
    cluster.start_machines(5)
    cluster.create()
    cluster.scale(5)
    cluster.settle()
    cluster.wait_for_balance()
    cluster.scale(3)


def drain_after_rollout(cluster: Cluster) -> None:
    """`kubectl rollout status` returns while the last old pod still runs. No machine is free for the evicted pod."""
    cluster.start_machines(3)
    cluster.create()
    cluster.roll_out()
    machine = cluster.pods()[0].machine
    cluster.drain(machine)
    cluster.let_client_work()
    kubectl("uncordon", machine)
