"""The upgrade from the released program and manifests, as docs/operating/kubernetes.md describes it."""

from .. import installation, kubernetes, paths
from ..cluster import Cluster
from ..kubernetes import kubectl
from ..steps import ScenarioError


def run(cluster: Cluster) -> None:
    """The released nodes hand over no replicas. After the upgrade, the new nodes must."""
    if cluster.options.helm:
        raise ScenarioError("the release has no chart; leave out --helm")
    if kubernetes.nodes():
        raise ScenarioError("upgrade needs a new cluster, so it must be the first scenario")
    cluster.start_machines(3, access_mode="ReadWriteOncePod")
    cluster.create(_install_release)
    if cluster.options.variant == "statefulset":
        kubectl("delete", cluster.workload, "--cascade=orphan")
    installation.with_kustomize(cluster.options.variant)
    kubectl("rollout", "status", cluster.workload)
    cluster.settle()
    kubectl("delete", "pod", "--all")


def _install_release(variant: str) -> None:
    manifests = paths.inputs() / "released"
    # With its own limit, the release compiles no component.
    settings = manifests / "common/settings.yaml"
    settings.write_text(settings.read_text().replace("COMPILER_MAX: 768MiB", "COMPILER_MAX: 4GiB"))
    installation.with_kustomize(variant, manifests, "released")
