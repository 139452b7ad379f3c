"""The upgrade from the released program and manifests, as docs/operating/kubernetes.md describes it."""

from .. import installation, paths
from ..cluster import Cluster
from ..kubernetes import kubectl
from ..steps import ScenarioError


def run(cluster: Cluster) -> None:
    """The released nodes hand over no replicas. After the upgrade, the new nodes must."""
    if cluster.options.helm:
        raise ScenarioError("the release has no chart; leave out --helm")
    cluster.start_machines(3, access_mode="ReadWriteOncePod")
    cluster.create(lambda variant: installation.with_kustomize(variant, paths.inputs() / "released", "released"))
    if cluster.options.variant == "statefulset":
        kubectl("delete", cluster.workload, "--cascade=orphan")
    installation.with_kustomize(cluster.options.variant)
    kubectl("rollout", "status", cluster.workload)
    cluster.settle()
    kubectl("delete", "pod", "--all")
