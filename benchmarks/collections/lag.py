"""The time from sending a write to one node until another node returns the key."""

import random
import statistics
import time

from cluster import INCREMENT, PROBES, key_path
from trial import Trial

# Pekko sends its deltas at this interval. A random pause keeps the probes from falling in step with it.
PAUSE_S_MAX = 0.2
# The pause between two reads is this share of the time so far. So it adds little to a short and to a long lag.
POLL_SHARE = 0.02
PROBE_LIMIT_S = 10


def measure(trial: Trial) -> None:
    """Probes follow each other, without other load."""
    trial.run.require(trial.options.lag)
    phase, lags_ms = trial.run.within(trial.options.lag), list[float]()
    while phase.remaining_s():
        time.sleep(random.uniform(0, PAUSE_S_MAX))
        lags_ms.append(probe(trial, len(lags_ms)) * 1e3)
    trial.results.log(f"{trial.system}: {len(lags_ms)} probes")
    trial.add("three nodes: lag, median in ms", statistics.median(lags_ms))
    trial.add("three nodes: lag, maximum in ms", max(lags_ms))


def probe(trial: Trial, number: int) -> float:
    writer, *others = trial.cluster.nodes
    reader, path = random.choice(others), key_path(PROBES, number)
    deadline = trial.run.within(PROBE_LIMIT_S)

    def has_arrived() -> bool:
        if reader.request("GET", path)[0] == 200:
            return True
        time.sleep(deadline.elapsed_s() * POLL_SHARE)
        return False

    writer.call("POST", path, INCREMENT)
    deadline.wait("a write reaches another node", has_arrived, interval_s=0)
    return deadline.elapsed_s()
