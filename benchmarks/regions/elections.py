"""Counts the elections of a cluster under a steady load from all regions."""

import concurrent.futures
import sys
import time

from local_cluster import COMMAND, REGIONS, LocalCluster

POLL_INTERVAL_S = 10
# The clients keep their rate while commands take up to this long.
LATENCY_S_MAX = 1


def measure(cluster: LocalCluster, minutes: float, rate: int) -> str:
    """Returns a Markdown table. Every election, and every transfer of a leadership, begins a term."""
    cluster.prefer(None)
    share = max(1, rate // len(REGIONS))
    load = (*COMMAND, "--single-address", "--rate", str(share), "--clients", str(share * LATENCY_S_MAX))
    first = last = cluster.terms()
    start = time.monotonic()
    pool = concurrent.futures.ThreadPoolExecutor(len(REGIONS))
    loads = {region: pool.submit(cluster.bench, region, minutes * 60, *load) for region in REGIONS}
    pool.shutdown(wait=False)
    is_running = True
    while is_running:
        is_running = bool(concurrent.futures.wait(loads.values(), timeout=POLL_INTERVAL_S).not_done)
        terms = cluster.terms()
        if terms != last:
            print(f"after {time.monotonic() - start:.0f} s, the terms {last} are {terms}", file=sys.stderr, flush=True)
        last = terms
    rows = ["| clients in | commands | a second | failed | p50 | p99 |", "|---|---|---|---|---|---|"]
    for region, future in loads.items():
        result = future.result()
        counts = f"{result.succeeded:,} | {result.per_second:,.0f} | {result.failed:,}"
        rows.append(f"| `{region}` | {counts} | {result.p50_ms:.0f} ms | {result.p99_ms:.0f} ms |")
    elections = sum(last) - sum(first)
    verdict = "**missed**" if elections else "met"
    summary = f"Elections in {minutes:g} minutes, in {len(first)} partitions: {elections}. Budget: none, {verdict}."
    return "\n".join([*rows, "", summary])
