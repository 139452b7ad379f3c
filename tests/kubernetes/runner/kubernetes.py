"""The Kubernetes API: kubectl for what an operator does, and plain requests for frequent reads."""

import functools
import json
import re
import ssl
import urllib.request
from dataclasses import dataclass
from typing import Any

from . import paths
from .steps import log, run

Json = dict[str, Any]


@dataclass(frozen=True)
class Pod:
    """A pod of Stead. The address and the machine are empty until it has them."""

    name: str
    address: str
    machine: str
    is_ready: bool
    is_terminating: bool
    restarts: int


def kubectl(*arguments: str) -> str:
    """Logs and runs a command of an operator."""
    log(f"kubectl {' '.join(arguments)}")
    return run("kubectl", *arguments)


def apply(manifest: Json) -> None:
    """Creates or changes an object that the test itself needs."""
    run("kubectl", "apply", "--filename", "-", text=json.dumps(manifest))


def get(path: str) -> Json:
    """Reads from the API. Starting kubectl for that would take processor time from the nodes."""
    server, token, context = _credentials()
    request = urllib.request.Request(server + path, headers={"Authorization": f"Bearer {token}"})
    with urllib.request.urlopen(request, context=context, timeout=60) as response:
        document: Json = json.load(response)
    return document


def pods() -> list[Pod]:
    """The pods whose container may run, now or later."""
    items = get("/api/v1/namespaces/default/pods")["items"]
    return [_pod(item) for item in items if item["status"]["phase"] not in ("Succeeded", "Failed")]


def nodes() -> dict[str, bool]:
    """Whether each Node is ready."""
    return {item["metadata"]["name"]: _is_ready(item) for item in get("/api/v1/nodes")["items"]}


def service_address(name: str) -> str:
    """The cluster IP of a Service."""
    return str(get(f"/api/v1/namespaces/default/services/{name}")["spec"]["clusterIP"])


def with_port(address: str, port: int) -> str:
    """An IP address with a port, as in URLs and in Stead's status."""
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def _pod(item: Json) -> Pod:
    return Pod(
        name=item["metadata"]["name"],
        address=item["status"].get("podIP", ""),
        machine=item["spec"].get("nodeName", ""),
        is_ready=_is_ready(item),
        is_terminating="deletionTimestamp" in item["metadata"],
        restarts=sum(container["restartCount"] for container in item["status"].get("containerStatuses", [])),
    )


def _is_ready(item: Json) -> bool:
    conditions = item["status"].get("conditions", [])
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)


@functools.cache
def _credentials() -> tuple[str, str, ssl.SSLContext]:
    config = (paths.state() / "kubeconfig").read_text()
    server, token = re.findall(r'(?:server|token): "([^"]+)"', config)
    return server, token, ssl.create_default_context(cafile=paths.state() / "certificate.pem")
