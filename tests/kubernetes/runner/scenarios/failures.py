"""Scenarios in which machines lose their power, so that their pods can't hand anything over."""

import time

from .. import kubernetes, machines
from ..cluster import PEER_PORT, Cluster
from ..kubernetes import Pod, kubectl, with_port
from ..steps import ScenarioError, log, wait_for

# The default, and the metadata partition.
PARTITIONS = 13
# The kernel remembers an unanswered connection for this long, with the pod that the Service chose for it. kube-proxy
# doesn't delete such entries for TCP. So a caller that gets the same source port again is sent to the dead pod.
CONNTRACK_SECONDS = 120


def killed_machine(cluster: Cluster) -> None:
    """Callers must retry, but no partition stops, and nothing is lost. A new pod gets the replicas."""
    cluster.start_machines(4)
    cluster.create()
    cluster.may_fail_requests = True
    (victim,) = _choose_victims(cluster, 1)
    start = time.monotonic()
    machines.kill(victim.machine)
    wait_for("Kubernetes to notice", lambda: victim.address in kubernetes.ready_endpoints("stead"))
    log(f"RESULT the Service had the dead pod for {time.monotonic() - start:.0f} s")
    # By then, each attempt on a connection to the dead pod has ended.
    time.sleep(15)
    before = cluster.client.tally()
    _forget(victim)
    cluster.settle()
    time.sleep(max(0.0, start + CONNTRACK_SECONDS - time.monotonic()))
    after = cluster.client.tally()
    reused = after.failed_on_reused_port - before.failed_on_reused_port
    log(f"RESULT {after.failed - before.failed} requests failed later, {reused} of them on a reused source port")
    if after.failed - before.failed > reused:
        raise ScenarioError("requests failed after the Service had dropped the dead pod")


def recover(cluster: Cluster) -> None:
    """Nodes leave cleanly, and then a majority is killed. The recovery needs only the names of the killed nodes."""
    cluster.start_machines(5)
    cluster.create()
    cluster.roll_out()
    cluster.settle()
    # Without commands in flight, the last replica has all that was acknowledged.
    cluster.client.pause()
    wait_for("the client to pause", lambda: not cluster.client.is_idle())
    wait_for("the replicas to catch up", lambda: _lagging_partitions(cluster))

    cluster.may_stop_partitions = True
    victims = _choose_victims(cluster, 2)
    (survivor,) = set(cluster.pods()) - set(victims)
    for victim in victims:
        machines.kill(victim.machine)
    # This also shows that the watch of all scenarios notices a stopped partition.
    wait_for("all partitions to stop", lambda: len(cluster.watch.stopped_partitions) < PARTITIONS)
    lost = ",".join(with_port(victim.address, PEER_PORT) for victim in victims)
    log(cluster.admin.stead(survivor, "cluster", "recover", "--lost", lost, "--i-accept-data-loss"))
    for victim in victims:
        _forget(victim)
    cluster.settle()
    cluster.client.resume()


def _choose_victims(cluster: Cluster, count: int) -> list[Pod]:
    # kube-proxy ends if the Node machine1 is deleted.
    return [pod for pod in cluster.pods() if pod.machine != "machine1"][:count]


def _forget(victim: Pod) -> None:
    """What Kubernetes does by itself minutes later, when the cloud reports that the machine is gone."""
    kubectl("delete", "node", victim.machine)
    kubectl("delete", "pod", victim.name, "--force", "--ignore-not-found")


def _lagging_partitions(cluster: Cluster) -> list[int] | str:
    statuses = [cluster.admin.cluster_status(pod) for pod in kubernetes.pods()]
    if not all(statuses):
        return "no status"
    partitions = [partition for status in statuses if status for partition in status["partitions"]]
    return [partition["partition"] for partition in partitions if partition["replica-lag"]]
