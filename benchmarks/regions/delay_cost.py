"""Compares a cluster with delayed links with the same cluster without delay."""

import statistics
import sys
from collections.abc import Callable, Sequence

from local_cluster import COMMAND, QUERY, REGIONS, LocalCluster, Measurement, nearest_round_trip_ms

# A command may take so much longer than the round trip to the nearest majority.
COMMAND_MARGIN_MS = 10
THROUGHPUT_RATIO_MIN = 0.5
# Up to this ratio, the times of two local reads count as equal.
EQUAL_RATIO_MAX = 1.1
# The clients that saturate a cluster without delay. Many more can lower its throughput.
FEW_CLIENTS = 256
# Each figure is the median of so many slices.
SLICES = 3
# The leaders' region for queries, and the region that is farthest from it.
NEAR, FAR = "eu", "asia"
ONE_CLIENT = ("--clients", "1", "--entities", "100", "--single-address", "--warmup", "500ms")


class Comparison:
    """Both clusters run all the time, and are measured in turn."""

    def __init__(self, delayed: LocalCluster, plain: LocalCluster, slice_s: float, clients: int) -> None:
        self.delayed, self.plain, self.slice_s, self.clients = delayed, plain, slice_s, clients
        self.rows = ["| | with delay | without delay | budget |", "|---|---|---|---|"]
        self.failed = 0

    def measure(self) -> str:
        """Returns a Markdown table."""
        for region in sorted(REGIONS, key=lambda region: region == NEAR):
            self.measure_command(region)
        self.measure_distant_command()
        self.measure_queries()
        self.measure_throughput()
        return "\n".join([*self.rows, "", f"Failed requests: {self.failed:,}."])

    def measure_command(self, region: str) -> None:
        self.prefer(region)
        delayed, plain = self.latencies_ms(region, COMMAND)
        round_trip = nearest_round_trip_ms(region)
        budget = verdict(f"≤ {round_trip} + {COMMAND_MARGIN_MS} ms", delayed <= round_trip + COMMAND_MARGIN_MS)
        self.add(f"a command in `{region}`, which leads", ms(delayed), ms(plain), budget)

    def measure_distant_command(self) -> None:
        self.add(f"a command in `{FAR}`, while `{NEAR}` leads", *map(ms, self.latencies_ms(FAR, COMMAND)))

    def measure_queries(self) -> None:
        self.add(f"a linearizable query in `{NEAR}`, which leads", *map(ms, self.latencies_ms(NEAR, QUERY)))
        self.add(f"a linearizable query in `{FAR}`", *map(ms, self.latencies_ms(FAR, QUERY)))
        for staleness, age in (("1s", "at most 1 s old"), ("any", "of any age")):
            delayed, plain = self.latencies_ms(FAR, (*QUERY, "--max-staleness", staleness))
            budget = verdict(f"equal: {delayed / plain:.2f} ×", delayed / plain <= EQUAL_RATIO_MAX)
            self.add(f"a local read in `{FAR}`, {age}", ms(delayed), ms(plain), budget)

    def measure_throughput(self) -> None:
        self.prefer(None)
        runs = [(self.delayed, self.clients), (self.plain, self.clients), (self.plain, FEW_CLIENTS)]
        before = self.delayed.bytes_between_regions()
        delayed, *plain = self.medians(
            [(cluster, (*COMMAND, "--clients", str(clients), "--warmup", "3s")) for cluster, clients in runs],
            NEAR,
            3 * self.slice_s,
            lambda measurement: measurement.per_second,
        )
        after = self.delayed.bytes_between_regions()
        ratio = delayed / max(plain)
        budget = verdict(f"≥ {THROUGHPUT_RATIO_MIN} × the best: {ratio:.2f} ×", ratio >= THROUGHPUT_RATIO_MIN)
        self.add(f"commands a second, {self.clients:,} clients", f"{delayed:,.0f}", f"{plain[0]:,.0f}", budget)
        self.add(f"commands a second, {FEW_CLIENTS} clients", "", f"{plain[1]:,.0f}")
        uncompressed, sent = (end - start for start, end in zip(before, after, strict=True))
        self.add("bytes between regions meanwhile, uncompressed to sent", f"{uncompressed / sent:.2f} : 1", "")

    def prefer(self, region: str | None) -> None:
        self.delayed.prefer(region)
        self.plain.prefer(region)

    def latencies_ms(self, region: str, request: Sequence[str]) -> list[float]:
        """The p50 of one client in a region, with and without delay."""
        runs = [(cluster, (*request, *ONE_CLIENT)) for cluster in (self.delayed, self.plain)]
        return self.medians(runs, region, self.slice_s, lambda measurement: measurement.p50_ms)

    def medians(
        self,
        runs: Sequence[tuple[LocalCluster, Sequence[str]]],
        region: str,
        seconds: float,
        figure: Callable[[Measurement], float],
    ) -> list[float]:
        """Runs `stead bench` with each cluster and its arguments in turn. Returns a figure for each."""
        rounds = [[cluster.bench(region, seconds, *arguments) for cluster, arguments in runs] for _ in range(SLICES)]
        self.failed += sum(measurement.failed for one in rounds for measurement in one)
        return [statistics.median(map(figure, slices)) for slices in zip(*rounds, strict=True)]

    def add(self, what: str, delayed: str, plain: str, budget: str = "") -> None:
        self.rows.append(f"| {what} | {delayed} | {plain} | {budget} |")
        print(self.rows[-1], file=sys.stderr, flush=True)


def ms(value: float) -> str:
    return f"{value:.1f} ms" if value >= 10 else f"{value:.3f} ms"


def verdict(budget: str, is_met: bool) -> str:
    return f"{budget}, {'met' if is_met else '**missed**'}"
