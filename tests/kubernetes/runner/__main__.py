"""Runs scenarios on one cluster, in the fixture's network. run.sh starts it."""

import argparse
import json
import random
import sys

from . import kubernetes, paths
from .cluster import Cluster, Options
from .scenarios import SCENARIOS
from .steps import ScenarioError, log, run


def scenario_names(text: str) -> list[str]:
    """The names in an argument such as `undo+drain`."""
    names = text.split("+")
    for name in names:
        if name not in SCENARIOS:
            raise argparse.ArgumentTypeError(f"there is no scenario {name!r}; choose from {', '.join(SCENARIOS)}")
    return names


def parse_arguments() -> argparse.Namespace:
    """The scenario and the options."""
    parser = argparse.ArgumentParser(prog="tests/kubernetes/run.sh", allow_abbrev=False)
    parser.add_argument("scenarios", type=scenario_names, help=f"{', '.join(SCENARIOS)}; + joins several")
    parser.add_argument("--variant", choices=("deployment", "statefulset"), default="deployment")
    parser.add_argument("--helm", action="store_true", help="install the chart instead of the kustomization")
    parser.add_argument("--minutes", type=float, default=3, help="the duration of `random`")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="the choices of `random`")
    parser.add_argument("--flights", type=int, help="send only this many flights, the first of the year")
    parser.add_argument("--check-arguments", action="store_true", help=argparse.SUPPRESS)
    return parser.parse_args()


def save_evidence(cluster: Cluster) -> None:
    """Adds the events of Kubernetes and each pod's last status to the logs."""
    (paths.logs() / "events.log").write_text(run("kubectl", "events"))
    statuses = {pod.name: cluster.admin.cluster_status(pod) for pod in kubernetes.pods()}
    (paths.logs() / "statuses.json").write_text(json.dumps(statuses, indent=1))


def main() -> int:
    """Returns 1 if the scenario broke a promise."""
    arguments = parse_arguments()
    if arguments.check_arguments:
        return 0
    cluster = Cluster(Options(arguments.variant, arguments.helm, arguments.minutes, arguments.seed, arguments.flights))
    errors = []
    try:
        for name in arguments.scenarios:
            SCENARIOS[name](cluster)
            cluster.settle()
            cluster.let_client_work()
            log(f"{name} has ended, with {cluster.client.tally().failed} failed requests so far")
    except ScenarioError as error:
        errors.append(str(error))
    save_evidence(cluster)
    errors += cluster.verdict()
    for sentence in errors:
        log(f"error: {sentence}")
    return 1 if errors else 0


sys.exit(main())
