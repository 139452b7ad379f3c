"""Mistakes that the checks must find. A mistake that isn't found shows a broken check."""

import copy
from collections.abc import Callable
from typing import Any

from variant import Variant

EMPTY_DIR = {"emptyDir": {"sizeLimit": "1Gi"}, "name": "data"}


def change(*path, to):
    """A mistake that replaces one value. `None` deletes it."""

    def make(manifest):
        for part in path[:-1]:
            manifest = manifest[part]
        if to is None:
            del manifest[path[-1]]
        else:
            manifest[path[-1]] = to

    return make


def without_variable(name: str) -> Callable[[dict[str, Any]], None]:
    """A mistake that deletes an environment variable of the container."""

    def make(manifest: dict[str, Any]) -> None:
        (container,) = manifest["spec"]["template"]["spec"]["containers"]
        container["env"] = [variable for variable in container["env"] if variable["name"] != name]

    return make


CLAIM = ("spec", "volumeClaimTemplates", 0, "spec")
POD = ("spec", "template", "spec")
CONTAINER = (*POD, "containers", 0)

# The manifest's kind and name, the mistake, and a part of the expected error. The kind None means
# the Deployment or the StatefulSet.
MISTAKES = [
    (None, "stead", change(*CONTAINER, "livenessProb", to={}), "livenessProb"),
    (None, "stead", change(*POD, "terminationGracePeriod", to=60), "terminationGracePeriod"),
    (None, "stead", change(*POD, "terminationGracePeriodSeconds", to="60"), "is not of type"),
    ("Service", "stead-peers", change("spec", "publishNotReadyAdresses", to=True), "publishNotReadyAdresses"),
    ("PodDisruptionBudget", "stead", change("spec", "maxUnavailabel", to=1), "maxUnavailabel"),
    ("ConfigMap", "stead", change("data", "STEAD_MEMORY_GUESTS_MAX", to=1), "is not of type"),
    ("NetworkPolicy", "stead", change("kind", to="NetworkPolice"), "schema"),
    (None, "stead", change("spec", "template", "metadata", "labels", to={"app": "stead"}), "selects"),
    ("Service", "stead", change("spec", "selector", to={"app": "stead"}), "Service stead selects"),
    ("PodDisruptionBudget", "stead", change("spec", "selector", "matchLabels", to={}), "budget selects"),
    ("ConfigMap", "stead", change("data", "STEAD_NODE_STOP_TIME", to="15s"), "is no setting"),
    ("ConfigMap", "stead", change("metadata", "name", to="other"), "takes its settings from"),
    ("ConfigMap", "stead", change("data", "STEAD_ADMIN_LISTEN", to="127.0.0.1:8081"), "don't reach"),
    ("ConfigMap", "stead", change("data", "STEAD_CLUSTER_LISTEN", to="0.0.0.0:9"), "listens on"),
    (None, "stead", change(*CONTAINER, "ports", 4, "protocol", to="TCP"), "has no port for"),
    ("Service", "stead", change("spec", "ports", 0, "targetPort", to="http"), "has no port for"),
    ("NetworkPolicy", "stead", change("spec", "ingress", 1, "ports", 0, "port", to="peer"), "has no port for"),
    ("NetworkPolicy", "stead", change("spec", "ingress", 1, "from", to=None), "lets everyone reach"),
    ("Service", "stead-peers", change("spec", "publishNotReadyAddresses", to=False), "hides nodes"),
    ("Service", "stead-peers", change("spec", "ports", 1, "port", to=8083), "not the headless Service"),
    ("ConfigMap", "stead", change("data", "STEAD_CLUSTER_SEEDS", to="stead:8082"), "not the headless Service"),
    ("ConfigMap", "stead", change("data", "STEAD_CLUSTER_ENABLED", to="false"), "don't form a cluster"),
    ("ConfigMap", "stead", change("data", "STEAD_CLUSTER_EXPECTED_NODES", to="1"), "number of replicas"),
    ("ConfigMap", "stead", change("data", "STEAD_CLUSTER_BOOTSTRAP", to="create"), "a second cluster"),
    (None, "stead", change(*CONTAINER, "env", 1, to={"name": "STEAD_LOG_FILTER", "value": "info"}), "own address"),
    (None, "stead", change(*CONTAINER, "livenessProbe", to=None), "'livenessProbe' is missing"),
    (None, "stead", change(*CONTAINER, "livenessProbe", "httpGet", "path", to="/readyz"), "livenessProbe asks"),
    (None, "stead", change(*CONTAINER, "readinessProbe", "httpGet", "port", to="ingress"), "asks port"),
    (None, "stead", change(*POD, "terminationGracePeriodSeconds", to=30), "a stop may take"),
    ("ConfigMap", "stead", change("data", "STEAD_NODE_STOP_TIMEOUT", to="1m"), "a stop may take"),
    ("PodDisruptionBudget", "stead", change("spec", "maxUnavailable", to=2), "more than one pod go"),
    (None, "stead", change("spec", "replicas", to=2), "survive no failure"),
    ("Deployment", "stead", change("spec", "strategy", "rollingUpdate", "maxUnavailable", to=1), "before the new one"),
    ("Deployment", "stead", change(*CONTAINER, "readinessProbe", "initialDelaySeconds", to=65), "from a delay"),
    (None, "stead", change(*CONTAINER, "readinessProbe", "periodSeconds", to=10), "a node that has exited"),
    (None, "stead", without_variable("STEAD_CLUSTER_HANDOVER"), "pods that end together"),
    (None, "stead", without_variable("STEAD_CLUSTER_MACHINE"), "not the pod's machine"),
    ("ConfigMap", "stead", change("data", "STEAD_CLUSTER_HANDOVER_TIMEOUT", to="10m"), "a stop may take"),
    ("ConfigMap", "stead", change("data", "STEAD_MONITORING_LISTEN", to="0.0.0.0:8083"), "in an IPv6 cluster"),
    (None, "stead", change(*POD, "topologySpreadConstraints", 0, "nodeTaintsPolicy", to=None), "tainted machines"),
    ("Deployment", "stead", change(*POD, "topologySpreadConstraints", 0, "matchLabelKeys", to=None), "about to delete"),
    ("StatefulSet", "stead", change(*CLAIM, "accessModes", to=["ReadWriteOncePod"]), "applies fsGroup"),
    ("Deployment", "stead", change("spec", "progressDeadlineSeconds", to=50), "a rollout fails before"),
    ("StatefulSet", "stead", change("spec", "podManagementPolicy", to="OrderedReady"), "the first pod waits"),
    ("StatefulSet", "stead", change("spec", "serviceName", to="stead"), "serviceName"),
    ("StatefulSet", "stead", change("spec", "updateStrategy", "type", to="OnDelete"), "one pod at a time"),
    (None, "stead", change(*POD, "topologySpreadConstraints", 0, "minDomains", to=1), "share a machine"),
    (None, "stead", change(*POD, "topologySpreadConstraints", 1, to=None), "not spread over zones"),
    (None, "stead", change(*POD, "securityContext", "runAsNonRoot", to=False), "may run as root"),
    (None, "stead", change(*POD, "securityContext", "runAsUser", to=1000), "not the image's"),
    (None, "stead", change(*CONTAINER, "securityContext", "readOnlyRootFilesystem", to=False), "is writable"),
    (None, "stead", change(*CONTAINER, "securityContext", "capabilities", to={}), "has privileges"),
    (None, "stead", change(*POD, "automountServiceAccountToken", to=True), "has a token"),
    (None, "stead", change(*CONTAINER, "volumeMounts", 0, "mountPath", to="/var"), "node.data"),
    (None, "stead", change(*CONTAINER, "volumeMounts", 0, "name", to="disk"), "there is no volume"),
    ("Deployment", "stead", change(*POD, "volumes", 0, to=EMPTY_DIR), "size limit of emptyDir"),
    (None, "stead", change(*CONTAINER, "resources", "limits", "memory", to="256Mi"), "all languages need"),
    (None, "stead", without_variable("STEAD_MEMORY_TOTAL"), "not the pod's memory limit"),
    (None, "stead", change(*CONTAINER, "resources", "requests", "memory", to="1Gi"), "first to be evicted"),
    (None, "stead", change(*CONTAINER, "resources", "limits", "cpu", to="1"), "but not limited"),
    (None, "stead", change(*CONTAINER, "resources", "limits", "ephemeral-storage", to="1Gi"), "evicts pods with"),
    (None, "stead", change(*CONTAINER, "image", to="stead:latest"), "the image is"),
]
REGION_MISTAKES = [
    (None, "stead", without_variable("STEAD_CLUSTER_REGION"), "not the pod's region"),
    (None, "stead", change(*POD, "topologySpreadConstraints", 2, to=None), "fewer than three regions"),
    (None, "stead", change(*POD, "topologySpreadConstraints", 2, "minDomains", to=2), "fewer than three regions"),
    ("ConfigMap", "stead", change("data", "STEAD_CLUSTER_ROUND_TRIP", to=None), "for one data centre"),
    ("Service", "stead-us", change("spec", "selector", "topology.kubernetes.io/region", to="su"), "Services are for"),
]
STANDBY_MISTAKES = [
    (None, "stead", without_variable("STEAD_STANDBY_TOKEN"), "STEAD_STANDBY_TOKEN doesn't come"),
    (None, "stead", change(*CONTAINER, "volumeMounts", 1, to=None), "is in no mounted Secret"),
    (None, "stead", change(*POD, "volumes", to=None), "is in no mounted Secret"),
    ("ConfigMap", "stead", change("data", "STEAD_STANDBY_PEER", to="http://us:8081"), "needs https"),
    ("ConfigMap", "stead", change("data", "STEAD_CLIENT_ADMIN", to=None), "needs https"),
    ("NetworkPolicy", "stead", change("spec", "ingress", 3, to=None), "other addresses than the load balancer"),
    ("Service", "stead-admin", change("spec", "loadBalancerSourceRanges", to=None), "everyone reaches the admin API"),
    ("Service", "stead-admin", change("spec", "externalTrafficPolicy", to="Cluster"), "hides the source"),
]


def with_each(variant: Variant, mistakes: list):
    """The variant with each possible mistake, the wrong manifest, and a part of the expected
    error."""
    for kind, name, make, words in mistakes:
        mistaken = Variant(variant.name, copy.deepcopy(variant.manifests))
        kinds = [kind] if kind else ["Deployment", "StatefulSet"]
        for manifest in mistaken.of(*kinds):
            if manifest["metadata"]["name"] == name:
                make(manifest)
                yield mistaken, manifest, words
