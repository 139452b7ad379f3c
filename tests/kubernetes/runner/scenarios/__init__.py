"""The scenarios by name. After each, the cluster must settle and still acknowledge commands."""

from collections.abc import Callable

from ..cluster import Cluster
from . import failures, flights, random_operations, removals, rollouts, upgrade

SCENARIOS: dict[str, Callable[[Cluster], None]] = {
    "smoke": removals.smoke,
    "rollout": rollouts.on_three_machines,
    "tainted-node": rollouts.with_tainted_node,
    "undo": rollouts.undo,
    "drain": removals.drain_after_rollout,
    "scale-down": removals.scale_down,
    "delete-all": removals.delete_all,
    "random": random_operations.run,
    "killed-machine": failures.killed_machine,
    "recover": failures.recover,
    "upgrade": upgrade.run,
    "flights": flights.run,
}
