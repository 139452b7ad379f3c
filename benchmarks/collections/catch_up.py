"""The time until a new node has all keys, and its memory then."""

import random

import handler_read
from cluster import LARGE, key_path
from node import Node
from trial import Trial

MIB = 1 << 20
# The keys that are read from the new node, to check the number that it reports.
CHECKED_KEYS = 100


def measure(trial: Trial, keys: int) -> None:
    """One node gets the keys, and then a second node starts with an empty disk."""
    cluster, options = trial.cluster, trial.options
    first = cluster.create(trial.run.within(options.start_limit))
    empty_bytes = cluster.used_bytes(first)

    fill = trial.run.within(options.fill_limit)
    written = cluster.fill(LARGE, keys, fill)
    if written < keys:
        trial.note(f"only {written:,} of {keys:,} keys were written in {fill.elapsed_s():.0f} s, so no node has joined")
        return
    trial.results.log(f"{trial.system}: {keys:,} keys were written in {fill.elapsed_s():.1f} s")
    handler_read.measure(trial, LARGE, keys)

    new = start_new_node(trial, keys)
    # Memory that is measured halfway would say nothing.
    node = new or first
    if not new:
        cluster.nodes[-1].stop()
        trial.results.log(f"the log of the new node ends with:\n{cluster.nodes[-1].log_tail()}")
        trial.note(f"the memory with {keys:,} keys is that of the first node")
    used_bytes = cluster.used_bytes(node)
    trial.add(f"{keys:,} keys: resident memory in MiB", node.resident_bytes() / MIB)
    trial.add(f"{keys:,} keys: bytes for each key", (used_bytes - empty_bytes) / keys)


def start_new_node(trial: Trial, keys: int) -> Node | None:
    """Returns the node if it catches up in time."""
    trial.run.require(1)
    deadline = trial.run.within(trial.options.catch_up_limit)
    node, count, response_s = trial.cluster.add_node(), 0, 0.0

    def has_all_keys() -> bool:
        nonlocal count, response_s
        if not response_s:
            node.request("GET", "/")
            response_s = deadline.elapsed_s()
        count = trial.cluster.count_keys(node, LARGE)
        return count >= keys and node.request("GET", key_path(LARGE, keys - 1))[0] == 200

    is_complete = deadline.poll(has_all_keys)
    elapsed_s = deadline.elapsed_s()
    if is_complete:
        for _ in range(CHECKED_KEYS):
            node.call("GET", key_path(LARGE, random.randrange(keys)))
    trial.add(f"{keys:,} keys: a new node has all, in s", elapsed_s, None if is_complete else f"{count:,} keys")
    if response_s:
        trial.add(f"{keys:,} keys: of that, until it serves HTTP", response_s)
    return node if is_complete else None
