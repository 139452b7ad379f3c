"""The Kubernetes API: kubectl for what an operator does, and plain requests for frequent reads."""

import functools
import http.client
import json
import re
import ssl
import threading
from dataclasses import dataclass
from typing import Any

from . import paths
from .steps import ScenarioError, log, run

Json = dict[str, Any]
READ_ATTEMPTS = 2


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
    connection, token = _connection(threading.get_ident())
    for _ in range(READ_ATTEMPTS):
        try:
            connection.request("GET", path, headers={"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            document: Json = json.load(response)
        except (OSError, http.client.HTTPException):
            # The server closes idle connections.
            connection.close()
            continue
        if response.status != http.HTTPStatus.OK:
            raise ScenarioError(f"Kubernetes refused GET {path}: {document}")
        return document
    raise ScenarioError(f"Kubernetes didn't respond to GET {path}")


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


def ready_endpoints(service: str) -> set[str]:
    """The addresses to which a Service sends new connections."""
    query = f"labelSelector=kubernetes.io/service-name={service}"
    slices = get(f"/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?{query}")["items"]
    endpoints = [endpoint for item in slices for endpoint in item["endpoints"] or []]
    return {endpoint["addresses"][0] for endpoint in endpoints if endpoint["conditions"].get("ready")}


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
def _connection(_thread: int) -> tuple[http.client.HTTPSConnection, str]:
    config = (paths.state() / "kubeconfig").read_text()
    server, token = re.findall(r'(?:server: "https://|token: ")([^"]+)"', config)
    context = ssl.create_default_context(cafile=paths.state() / "certificate.pem")
    return http.client.HTTPSConnection(server, context=context, timeout=60), token
