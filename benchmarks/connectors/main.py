"""Measures batches and connectors on one node, one after the other, and prints Markdown tables."""

import argparse
import sys
import traceback
from collections.abc import Callable

import batches
from flow import Flow

from connectors import systems
from connectors.driver import Direction, Driver
from connectors.jobs import end_on_signals, running, workspace
from connectors.records import numbered, numbered_stream
from connectors.stead import Stead

MIB = 1 << 20
BATCH_COLUMNS = ["load", "commands a second", "slices", "of single commands", f"budget: {batches.BUDGET} ×"]
RATE_COLUMNS = ["connector", "records a second", "batches", "of batches", "own client", "its rate", "of that"]
MEMORY_COLUMNS = ["connector", "peak memory", "with ten times the records", "ratio"]
LAG_COLUMNS = ["connector", "half of its rate", "records sent a second", "lag p50", "lag p99"]

Rows = list[list[str]]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="benchmarks/connectors/run.sh", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"batches, {', '.join(systems.MODULES)}; default: all")
    parser.add_argument("--direction", choices=[direction.value for direction in Direction], help="default: both")
    parser.add_argument("--records", type=int, default=30_000, help="the smaller backlog (default: 30,000)")
    parser.add_argument("--commands", type=int, default=200_000, help="a slice of batches (default: 200,000)")
    parser.add_argument("--lag-seconds", type=float, default=5, help="the time of the lag's load (default: 5)")
    return parser.parse_args()


class Benchmark:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.batch_rows: Rows = []
        self.rate_rows: Rows = []
        self.memory_rows: Rows = []
        self.lag_rows: Rows = []

    def measure_batches(self) -> None:
        with workspace("benchmark batches") as directory, Stead(directory, partitions=None) as stead:
            for row in batches.compare_with_single_commands(stead, self.options.commands):
                report(self.batch_rows, row)

    def measure_system(self, driver_class: type[Driver], direction: Direction) -> None:
        driver_class.install()
        with (
            workspace(f"benchmark {driver_class.name} {direction.value}") as directory,
            running(driver_class, directory) as driver,
            Stead(directory, partitions=None) as stead,
        ):
            self.measure_connector(stead, driver, direction)

    def measure_connector(self, stead: Stead, driver: Driver, direction: Direction) -> None:
        name, count = f"{driver.name} {direction.value}", self.options.records
        records = list(numbered(0, 3 * count))
        batch = batches.publication_rate(stead, numbered_stream(f"batch{direction.value}"), records)
        client = driver.client_rate(direction, numbered_stream(f"client{direction.value}"), records)
        flow = Flow(stead, driver, direction, numbered_stream(direction.value))
        with flow.connector:
            flow.warm_up()
            small, large = flow.work_off(count), flow.work_off(10 * count)
            rate = large.per_second
            beside_client = [driver.client_names[direction], f"{client:,.0f}", f"{rate / client:.2f} ×"]
            report(self.rate_rows, [name, f"{rate:,.0f}", f"{batch:,.0f}", f"{rate / batch:.2f} ×", *beside_client])
            memory = [f"{backlog.peak_bytes / MIB:.1f} MiB" for backlog in (small, large)]
            report(self.memory_rows, [name, *memory, f"{large.peak_bytes / small.peak_bytes:.2f} ×"])
            lag = flow.measure_lag(rate / 2, self.options.lag_seconds)
        lags = [f"{ms:,.0f} ms" for ms in (lag.p50_ms, lag.p99_ms)]
        report(self.lag_rows, [name, f"{rate / 2:,.0f}", f"{lag.per_second:,.0f}", *lags])

    def print_tables(self) -> None:
        tables = [(BATCH_COLUMNS, self.batch_rows), (RATE_COLUMNS, self.rate_rows)]
        tables += [(MEMORY_COLUMNS, self.memory_rows), (LAG_COLUMNS, self.lag_rows)]
        for columns, rows in tables:
            if rows:
                print(line(columns), "|" + "---|" * len(columns), *map(line, rows), "", sep="\n")


def line(cells: list[str]) -> str:
    return f"| {' | '.join(cells)} |"


def report(rows: Rows, row: list[str]) -> None:
    rows.append(row)
    print(line(row), file=sys.stderr, flush=True)


def succeeds(measure: Callable[..., None], *arguments: object) -> bool:
    """After a failed measurement, the others still run."""
    try:
        measure(*arguments)
    except Exception:
        traceback.print_exc()
        return False
    return True


def main() -> None:
    options = parse()
    names = options.names or ["batches", *systems.MODULES]
    drivers = [driver for name in names if name != "batches" for driver in systems.load([name])]
    benchmark = Benchmark(options)
    end_on_signals()
    try:
        results = [succeeds(benchmark.measure_batches)] if "batches" in names else []
        for driver in drivers:
            directions = [each for each in driver.guarantees if options.direction in (None, each.value)]
            results += [succeeds(benchmark.measure_system, driver, direction) for direction in directions]
    finally:
        benchmark.print_tables()
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
