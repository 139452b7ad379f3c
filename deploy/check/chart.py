"""Renders the Helm chart, and compares it with the manifests of kustomize."""

import json
import subprocess
from collections.abc import Iterator
from typing import Any

import yaml
from sources import ROOT
from variant import StrictLoader, Variant

CHART = ROOT / "deploy/helm/stead"
HELM = ROOT / "target/kubernetes/helm/bin/helm"
KUBERNETES = "1.30.0"
# What only the chart has: a label that tells releases apart, and an annotation with the settings' checksum.
OWN_FIELDS = {"app.kubernetes.io/instance", "annotations"}

Values = dict[str, Any]

# Values that differ from the defaults, each with a text that the manifests must then have.
CHANGES: list[tuple[Values, str]] = [
    ({"replicas": 5}, '"replicas": 5'),
    ({"image": {"pullSecrets": ["pull"]}}, '"imagePullSecrets": [{"name": "pull"}]'),
    ({"secretName": "keys"}, '"name": "keys"'),
    ({"handoverTimeoutSeconds": 7200}, '"STEAD_CLUSTER_HANDOVER_TIMEOUT": "7200s"'),
    ({"stopTimeoutSeconds": 60}, '"STEAD_NODE_STOP_TIMEOUT": "60s"'),
    ({"settings": {"STEAD_CLUSTER_GRACE": "1m", "STEAD_INGRESS_CONNECTIONS_MAX": 1000000}}, '"1000000"'),
    ({"resources": {"cpu": 4, "memory": "8Gi"}}, '"cpu": "4", "memory": "8Gi"'),
    ({"storage": {"ephemeralSize": "77Gi", "volumeSize": "77Gi", "className": "fast"}}, '"77Gi"'),
    ({"networkPolicy": {"monitoringNamespace": "metrics"}}, '"metrics"'),
    ({"podAnnotations": {"team": "shop"}}, '"team": "shop"'),
    ({"nodeSelector": {"disk": "ssd"}}, '"nodeSelector": {"disk": "ssd"}'),
    ({"tolerations": [{"key": "data", "operator": "Exists"}]}, '"key": "data"'),
    ({"priorityClassName": "high"}, '"priorityClassName": "high"'),
    ({"regions": {"names": ["a", "b", "c", "d"], "roundTripMs": 90, "graceSeconds": 2592000}}, '"2592000s"'),
]
PAIR: Values = {"peer": "https://us:8081", "peerAddressRanges": ["10.1.0.0/16", "fd00::/8"]}
# The same for the values that only the StatefulSet takes.
PAIR_CHANGES: list[tuple[Values, str]] = [
    ({"tlsSecretName": "certificate"}, '"secretName": "certificate"'),
    ({"serviceAnnotations": {"scheme": "internal"}}, '"scheme": "internal"'),
]
ALL_CHANGES: Values = {key: value for values, _ in CHANGES for key, value in values.items()}

# Values that the chart must refuse, each with a part of the error.
WRONG_VALUES: list[tuple[Values, str]] = [
    ({"variant": "daemonset"}, "variant"),
    ({"replicas": 2}, "replicas"),
    ({"replica": 5}, "replica"),
    ({"settings": {"log.format": "text"}}, "log.format"),
    ({"settings": {"STEAD_CLUSTER_HANDOVER": "leaderships"}}, "the chart sets this itself"),
    ({"settings": {"STEAD_CLUSTER_HANDOVER_TIMEOUT": "1h"}}, "the chart sets this itself"),
    ({"settings": {"STEAD_STANDBY_TOKEN": "in a ConfigMap"}}, "the chart sets this itself"),
    ({"regions": {"names": ["a", "b"], "roundTripMs": 9}}, "use a standby pair"),
    ({"regions": {"names": ["a", "b", "c", "d"], "roundTripMs": 9}}, "needs a pod"),
    ({"regions": {"names": ["a", "b", "c"]}}, "together"),
    ({"regions": {"roundTripMs": 9}}, "together"),
    ({"standby": {"follow": True}}, "needs standby.peer"),
    ({"standby": PAIR}, "the variant statefulset"),
    ({"variant": "statefulset", "standby": {"peer": "https://us:8081"}}, "peerAddressRanges"),
    ({"variant": "statefulset", "standby": PAIR | {"peer": "http://us:8081"}}, "https"),
]


class RenderError(Exception):
    """Helm refused the chart or the values."""


def render(release: str, values: Values) -> Variant:
    """The manifests that `helm install` would create."""
    command = [str(HELM), "template", release, str(CHART), "--kube-version", KUBERNETES, "--values", "-"]
    done = subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, timeout=120, check=False)
    if done.returncode:
        raise RenderError(done.stderr)
    manifests = [document for document in yaml.load_all(done.stdout, Loader=StrictLoader) if document]
    return Variant(f"the chart's {values.get('variant')} as {release}", manifests)


def examples(variant: str) -> list[Variant]:
    """The variant with the default values, and with all of them changed."""
    pair = {"standby": PAIR} if variant == "statefulset" else {}
    return [render("stead", {"variant": variant}), render("shop", {"variant": variant, **ALL_CHANGES, **pair})]


def differences(kustomized: Variant, values: Values) -> Iterator[str]:
    """With these values, the chart must equal the kustomization."""
    wanted, found = _by_name(kustomized), _by_name(render("stead", values))
    for path in _differing_paths(wanted, found, kustomized.name):
        yield f"the chart and the kustomization differ in {path}"


def values_without_effect() -> Iterator[str]:
    """Each value must reach the manifests of both variants."""
    for variant in ("deployment", "statefulset"):
        text = json.dumps(render("shop", {"variant": variant, **ALL_CHANGES}).manifests)
        yield from (f"the chart's {variant} ignores {values}" for values, part in CHANGES if part not in text)
    for values, part in PAIR_CHANGES:
        if part not in json.dumps(render("shop", {"variant": "statefulset", "standby": PAIR | values}).manifests):
            yield f"the chart's standby pair ignores {values}"
    if render("stead", {"networkPolicy": {"enabled": False}}).of("NetworkPolicy"):
        yield "the chart ignores networkPolicy.enabled"
    default = render("stead", {}).template
    if render("stead", {"settings": {"STEAD_LOG_FORMAT": "text"}}).template == default:
        yield "a changed setting of the chart causes no rollout"
    # With `helm upgrade --reuse-values`, the values that an earlier chart lacked are absent.
    if render("stead", {"regions": None, "standby": None}).template != default:
        yield "the chart needs values that an earlier chart lacked"
    if render("stead", {"replicas": 5}).template != default:
        yield "scaling with the chart causes a rollout"


def wrong_values_accepted() -> Iterator[str]:
    """Each wrong value must give an error that names it."""
    for values, words in WRONG_VALUES:
        try:
            render("stead", values)
        except RenderError as error:
            if words not in str(error):
                yield f"the chart refuses {values} without saying {words!r}: {error}"
        else:
            yield f"the chart accepts {values}"


def _by_name(variant: Variant) -> Values:
    return {f"{manifest['kind']} {manifest['metadata']['name']}": manifest for manifest in variant.manifests}


def _differing_paths(wanted: object, found: object, path: str) -> Iterator[str]:
    if isinstance(wanted, dict) and isinstance(found, dict):
        for key in sorted(wanted.keys() | (found.keys() - OWN_FIELDS)):
            yield from _differing_paths(wanted.get(key), found.get(key), f"{path}/{key}")
    elif isinstance(wanted, list) and isinstance(found, list) and len(wanted) == len(found):
        for index, parts in enumerate(zip(wanted, found, strict=True)):
            yield from _differing_paths(*parts, f"{path}/{index}")
    elif wanted != found:
        yield f"{path}: {found!r} instead of {wanted!r}"
