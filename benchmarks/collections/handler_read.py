"""The time of a read in a Rust handler: a query with many reads, minus the same query without any."""

import random
import statistics
import time

from deadline import BenchmarkError
from node import Node
from results import rounded
from stead_cluster import ENTITY_TYPE, SteadCluster
from trial import Trial

READS = 2_000
PAIRS = 50
LIMIT_S = 3
BUDGET_US = 2


def measure(trial: Trial, collection: str, keys: int) -> None:
    """Pekko has no counterpart. A failure doesn't end the trial."""
    if not isinstance(trial.cluster, SteadCluster):
        return
    node, phase, times_us = trial.cluster.nodes[0], trial.run.within(LIMIT_S), list[float]()
    what = f"a read in a Rust handler, of {keys:,} keys"
    try:
        trial.run.require(LIMIT_S)
        query_s(node, collection, keys, READS)
        while not times_us or (len(times_us) < PAIRS and phase.remaining_s()):
            difference_s = query_s(node, collection, keys, READS) - query_s(node, collection, keys, 0)
            times_us.append(difference_s * 1e6 / READS)
    except BenchmarkError as error:
        trial.note(f"{what}: {error}")
        return
    median_us = statistics.median(times_us)
    trial.results.add_budget(what, f"{rounded(median_us)} µs", f"≤ {BUDGET_US} µs", median_us <= BUDGET_US)


def query_s(node: Node, collection: str, keys: int, reads: int) -> float:
    arguments = f"collection={collection}&keys={keys}&first={random.randrange(keys)}&reads={reads}"
    start = time.perf_counter()
    found = node.call("GET", f"/entities/{ENTITY_TYPE}/reader/read?{arguments}")
    elapsed_s = time.perf_counter() - start
    if found != reads:
        raise BenchmarkError(f"the handler has found {found} of {reads} keys")
    return elapsed_s
