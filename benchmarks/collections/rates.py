"""Local reads and writes a second, on one node and then on three."""

import random
import statistics

import handler_read
import lag
import wrk
from cluster import SMALL, key_path, reads, writes
from deadline import BenchmarkError
from results import rounded
from stead_cluster import ENTITY_TYPE, SteadCluster
from trial import Trial

# The keys that are compared to see whether the nodes agree.
COMPARED_KEYS = 100


def measure(trial: Trial) -> None:
    """The first node gets all requests. It runs throughout, so a JVM has to warm up only once."""
    cluster, options = trial.cluster, trial.options
    cluster.create(trial.run.within(options.start_limit))
    keys = cluster.fill(SMALL, options.small_keys, trial.run.within(options.fill_limit))
    if keys < options.small_keys:
        raise BenchmarkError(f"only {keys:,} of {options.small_keys:,} keys were written in time (--fill-limit)")
    warm_up_s = options.warm_up if isinstance(cluster, SteadCluster) else options.jvm_warm_up
    measure_loads(trial, "one node", warm_up_s)
    handler_read.measure(trial, SMALL, options.small_keys)

    cluster.add_node()
    cluster.add_node()
    trial.run.within(options.start_limit).wait("three nodes are members (--start-limit)", cluster.is_settled, 0.25)
    wait_for_agreement(trial)
    measure_loads(trial, "three nodes", warm_up_s // 2)
    wait_for_agreement(trial)
    lag.measure(trial)


def measure_loads(trial: Trial, nodes: str, warm_up_s: int) -> None:
    """The loads take turns, so a change of the machine's speed concerns all of them."""
    options, node = trial.options, trial.cluster.nodes[0]
    loads = {"writes": writes(SMALL, options.small_keys), "reads": reads(SMALL, options.small_keys)}
    if isinstance(trial.cluster, SteadCluster):
        path = f"/entities/{ENTITY_TYPE}/k{{}}/increment"
        loads["commands"] = wrk.Load("POST", path, options.small_keys, '{"by":1}')
    trial.run.require(warm_up_s + len(loads) * options.slices * options.slice)
    for load in loads.values():
        wrk.measure(node, load, options.connections, max(1, warm_up_s // len(loads)))

    slices: dict[str, list[wrk.Throughput]] = {name: [] for name in loads}
    for _ in range(options.slices):
        for name, load in loads.items():
            slices[name].append(wrk.measure(node, load, options.connections, options.slice))
    rates = {name: statistics.median(part.per_second for part in parts) for name, parts in slices.items()}
    for name, parts in slices.items():
        trial.results.log(f"{trial.system}: slices of {name}: {', '.join(rounded(part.per_second) for part in parts)}")
        if failures := sum(part.failures for part in parts):
            trial.note(f"{nodes}: {failures:,} {name} have failed, and are not counted")

    trial.add(f"{nodes}: writes a second", rates["writes"])
    trial.add(f"{nodes}: reads a second", rates["reads"])
    if commands := rates.get("commands"):
        ratio = rates["writes"] / commands
        what = f"{nodes}: writes, beside {rounded(commands)} entity commands a second"
        trial.results.add_budget(what, f"{rounded(ratio)} ×", "≥ 1 ×", ratio >= 1)


def wait_for_agreement(trial: Trial) -> None:
    """Shows that the writes are replicated, and keeps their backlog out of the next measurement."""
    keys = trial.options.small_keys
    paths = [key_path(SMALL, number) for number in random.sample(range(keys), min(keys, COMPARED_KEYS))]

    def agree() -> bool:
        return all(len({node.request("GET", path) for node in trial.cluster.nodes}) == 1 for path in paths)

    trial.run.within(trial.options.start_limit).wait("the nodes agree (--start-limit)", agree, 0.25)
