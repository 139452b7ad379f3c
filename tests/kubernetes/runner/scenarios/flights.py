"""The data set of tests/flights goes through the Service, while one rollout follows the other."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from .. import admin, client, kubernetes, paths
from ..cluster import Cluster
from ..kubernetes import with_port
from ..steps import ScenarioError, log

SECONDS_MAX = 1800
# About three weeks. The whole year by the minute takes most of an hour, when Kubernetes and all pods share two cores.
FLIGHTS_BY_MINUTE = 20_000


def run(cluster: Cluster) -> None:
    """check.py repeats no request, and compares the view with its own sums."""
    cluster.start_machines(3)
    cluster.create()
    for sample, query in (("sensor", "summary"), ("incident", "status")):
        component = paths.inputs() / f"stead_sample_{sample}.wasm"
        manifest = paths.ROOT / f"samples/{sample}/entity.toml"
        cluster.admin.stead(cluster.pods()[0], "deploy", component, "--manifest", manifest)
        cluster.wait_for_type(f"{sample}/first/{query}")
    with ThreadPoolExecutor(1) as background:
        check = background.submit(_check, cluster, _add_admin_service())
        rollouts = 0
        while not check.done():
            cluster.roll_out()
            rollouts += 1
        log(f"RESULT {rollouts} rollouts began meanwhile")
        check.result()


def _add_admin_service() -> str:
    """check.py needs an address of the admin API that outlives the pods."""
    spec = {"selector": {"app.kubernetes.io/name": "stead"}, "ports": [{"port": admin.PORT}]}
    kubernetes.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "stead-admin"}, "spec": spec})
    return kubernetes.service_address("stead-admin")


def _check(cluster: Cluster, admin_address: str) -> None:
    ingress = with_port(kubernetes.service_address("stead"), client.PORT)
    script, limit = paths.ROOT / "tests/flights/check.py", cluster.options.flights
    arguments = [str(paths.inputs() / "flights"), str(cluster.admin.program), *([str(limit)] if limit else [])]
    variables = {"STEAD_INGRESS": f"http://{ingress}", "FLIGHTS_BY_MINUTE": str(FLIGHTS_BY_MINUTE)}
    done = subprocess.run(
        [sys.executable, script, *arguments],
        env={**cluster.admin.environment(admin_address), **variables},
        capture_output=True,
        text=True,
        timeout=SECONDS_MAX,
        check=False,
    )
    for line in done.stdout.splitlines():
        log(f"RESULT {line}")
    if done.returncode != 0:
        raise ScenarioError(f"tests/flights/check.py failed: {done.stderr}")
