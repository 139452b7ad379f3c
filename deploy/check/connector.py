"""Rules for the example of a connector. tests/packages/image.sh lets the program read the example's file."""

import tomllib
from collections.abc import Iterator
from typing import Any

import rules
import sources
from mistakes import CONTAINER, POD, change
from variant import Variant

NAME = "stead-connect"


def mounted_files(variant: Variant) -> dict[str, str]:
    """The path and the text of each file from a ConfigMap or a Secret."""
    contents = {("configMap", one["metadata"]["name"]): one["data"] for one in variant.of("ConfigMap")}
    contents |= {("secret", one["metadata"]["name"]): one["stringData"] for one in variant.of("Secret")}
    volumes = {
        volume["name"]: contents[kind, volume[kind][key]]
        for volume in variant.pod["volumes"]
        for kind, key in (("configMap", "name"), ("secret", "secretName"))
        if kind in volume
    }
    return {
        f"{mount['mountPath']}/{name}": text
        for mount in variant.container["volumeMounts"]
        for name, text in volumes[mount["name"]].items()
    }


def settings(variant: Variant) -> dict[str, Any]:
    return tomllib.loads(mounted_files(variant)[variant.container["command"][1]])


def the_password_is_mounted(variant: Variant) -> Iterator[str]:
    path = settings(variant)["from"]["kafka"]["sasl"]["password"]["file"]
    if path not in mounted_files(variant):
        yield f"{path} is not mounted"


def probes_and_prometheus_reach_the_connector(variant: Variant) -> Iterator[str]:
    port, _ = variant.ports["monitoring"]
    if settings(variant)["listen"] != f"[::]:{port}":
        yield f"the connector doesn't listen on [::]:{port}"
    if variant.template["metadata"]["annotations"]["prometheus.io/port"] != str(port):
        yield "Prometheus asks another port"
    code = "".join(file.read_text() for file in (sources.ROOT / "host/connect/src").rglob("*.rs"))
    for probe, path in {"livenessProbe": "/healthz", "readinessProbe": "/readyz"}.items():
        if variant.container[probe]["httpGet"] != {"path": path, "port": "monitoring"} or f'"{path}"' not in code:
            yield f"{probe} doesn't ask the connector for {path}"


def the_connector_is_beside_the_nodes(variant: Variant) -> Iterator[str]:
    services = Variant.load("deployment").of("Service")
    urls = [
        f"http://{service['metadata']['name']}:{port['port']}"
        for service in services
        for port in service["spec"]["ports"]
        if port["targetPort"] == "ingress"
    ]
    if settings(variant)["stead"]["url"] not in urls:
        yield f"the connector doesn't call {urls}"
    labels = variant.template["metadata"]["labels"].items()
    if any(service["spec"]["selector"].items() <= labels for service in services):
        yield "a Service of the nodes selects the connector"
    (policy,) = variant.of("NetworkPolicy")
    for selector in (variant.workload["spec"]["selector"], policy["spec"]["podSelector"]):
        if not selector["matchLabels"].items() <= labels:
            yield f"{selector} doesn't select the connector"


RULES = [
    the_password_is_mounted,
    probes_and_prometheus_reach_the_connector,
    the_connector_is_beside_the_nodes,
    rules.services_and_policies_name_ports_of_the_pod,
    rules.pods_have_no_privileges,
    rules.the_image_is_this_version,
]
LABEL = "app.kubernetes.io/name"
MISTAKES = [
    ("Secret", NAME, change("stringData", to={"password": "a"}), "is not mounted"),
    (None, NAME, change(*CONTAINER, "command", 1, to="/connector.toml"), "is missing"),
    (None, NAME, change(*CONTAINER, "ports", 0, "containerPort", to=8083), "doesn't listen"),
    (None, NAME, change(*CONTAINER, "livenessProbe", "httpGet", "path", to="/readyz"), "livenessProbe"),
    (None, NAME, change("spec", "template", "metadata", "labels", LABEL, to="stead"), "a Service of the nodes"),
    ("NetworkPolicy", NAME, change("spec", "podSelector", "matchLabels", LABEL, to="stead"), "doesn't select"),
    (None, NAME, change(*POD, "automountServiceAccountToken", to=True), "has a token"),
]
