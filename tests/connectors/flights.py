"""The scenario `flights`: the data set `nycflights13` passes through Stead, and pandas computes the reference.

An interrupted import and a Kafka source each bring in all flights. Both copies go out to PostgreSQL and to Parquet.
"""

import contextlib
import csv
import importlib.metadata
import io
import itertools
import json
import time
import zipfile
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import pandas

from connectors.driver import Direction, Driver
from connectors.http_client import get
from connectors.process import Process
from connectors.proxy import Proxy
from connectors.records import Guarantee, Record, Stream, check_delivery
from connectors.stead import Stead, build_guest, program
from connectors.waiting import POLL_INTERVAL_MAX_S, require

FLIGHTS = 336_776
# Each half is larger than a batch, so that the interruption leaves rows on both sides.
FLIGHTS_SHORT = 10_000
TEXTS = ("time_hour", "carrier", "tailnum", "origin", "dest")
NUMBERS = ("serial", "flight", "dep_delay", "arr_delay", "air_time", "distance")
FIELDS: dict[str, type] = {**dict.fromkeys(NUMBERS, int), **dict.fromkeys(TEXTS, str)}
IMPORTED = Stream("imported", FIELDS, key="dest", event="recorded")
STREAMED = Stream("streamed", FIELDS, key="dest")


def run(stead: Stead, source: Driver, sinks: list[Driver], is_long: bool) -> Iterator[str]:
    count = FLIGHTS if is_long else FLIGHTS_SHORT
    reference = Reference(count)
    yield import_with_interruption(stead, count)
    yield f"import: {reference.check(stead.read(IMPORTED))}"
    reference.check_entities(stead)

    stead.deploy_topic(STREAMED.name)
    system_part = source.create(Direction.SOURCE, STREAMED)
    source.produce(STREAMED, reference.records)
    with stead.connector(Direction.SOURCE, STREAMED, system_part, source.variables()) as connector:
        connector.start()
        wait_for_flights(connector, lambda: stead.count(STREAMED), count)
    yield f"through {source.name}: {reference.check(stead.read(STREAMED))}"

    for sink, stream in itertools.product(sinks, (IMPORTED, STREAMED)):
        yield f"{stream.name} to {sink.name}: {reference.check(send_out(stead, sink, stream, count))}"


def archive() -> Path:
    """Importing the package would load all its tables."""
    return Path(str(importlib.metadata.distribution("nycflights13").locate_file("nycflights13/data/flights.csv.zip")))


class Reference:
    """The flights as pandas reads them from the package."""

    def __init__(self, count: int) -> None:
        table = pandas.read_csv(archive(), nrows=count).reset_index(names="serial")[list(FIELDS)]
        require(len(table) == count, f"the data set has {len(table)} flights")
        self.sums = sums(table)
        self.records: list[Record] = json.loads(typed(table).to_json(orient="records"))

    def check(self, found: Iterable[Record]) -> str:
        records = list(found)
        check_delivery(self.records, records, Guarantee.ONCE, key="dest")
        found_sums = sums(pandas.DataFrame(records))
        require(found_sums == self.sums, "the sums differ from those of pandas")
        miles, minutes = (sum(row[f"{name} sum"] for row in found_sums.values()) for name in ("distance", "arr_delay"))
        return (
            f"{len(records):,} flights, each once and in order; the sums of {len(found_sums)} destinations equal "
            f"those of pandas ({miles:,} miles, {minutes:,} minutes late)"
        )

    def check_entities(self, stead: Stead) -> None:
        """The entities have added up the typed values themselves."""
        for dest, row in self.sums.items():
            found = get(stead.running().ingress, f"/entities/{IMPORTED.name}/{dest}/sums")
            expected = {"flights": row["dest count"]} | {name: row[f"{name} sum"] for name in ("distance", "arr_delay")}
            require(found == expected, f"{dest} has {found}, and pandas has {expected}")


def typed(table: pandas.DataFrame) -> pandas.DataFrame:
    return table.astype(dict.fromkeys(NUMBERS, "Int64"))


def sums(table: pandas.DataFrame) -> dict[str, dict[str, int]]:
    """For each destination, the sum of each numeric column, and the number of values in each column."""
    groups = typed(table).groupby("dest")
    columns = [groups[list(NUMBERS)].sum().add_suffix(" sum"), groups[list(FIELDS)].count().add_suffix(" count")]
    return dict(json.loads(pandas.concat(columns, axis="columns").to_json(orient="index")))


def write_csv(file: Path, count: int) -> None:
    """Copies the package's cells, and adds the serial, by which the order is checked."""
    with zipfile.ZipFile(archive()) as zipped, open(file, "w", newline="") as output:
        rows = csv.reader(io.TextIOWrapper(zipped.open("flights.csv"), "utf-8"))
        writer = csv.writer(output)
        writer.writerow(["serial", *next(rows)])
        writer.writerows([serial, *row] for serial, row in enumerate(itertools.islice(rows, count)))


def import_with_interruption(stead: Stead, count: int) -> str:
    stead.deploy(IMPORTED.name, IMPORTED.event, build_guest("flights"))
    file = stead.directory / "flights.csv"
    write_csv(file, count)
    arguments: list[str | Path] = ["import", file, "--to", IMPORTED.name, "--id", "dest", "--command", "record"]
    arguments += ["--null", "NA", "--ignore-unknown", "--rejected", stead.directory / "rejected.csv", "--json"]
    with held_from(stead, count // 2) as (variables, is_held):
        process = Process([program(), *arguments], stead.directory / "import.log", variables)
        try:
            process.start()
            process.wait_until("the import is under way", lambda: is_held() and stead.count(IMPORTED))
        finally:
            process.kill()
        before = stead.count(IMPORTED)
    require(0 < before < count, f"the import was killed after {before} of {count} rows")
    report = json.loads(stead.cli(*arguments))
    skipped, added = report["already-imported"], report["imported"]
    require(before <= skipped and added > 0 and skipped + added == count, f"the second import reports {report}")
    return f"import: killed under way; the second run found {skipped:,} rows imported, and added {added:,}"


@contextlib.contextmanager
def held_from(stead: Stead, serial: int) -> Iterator[tuple[dict[str, str], Callable[[], object]]]:
    """The environment of an import that can't send the rows from this serial on, and whether it has tried that."""
    with Proxy([stead.running().ingress]) as proxy:
        proxy.requests.shut(serial)
        yield stead.variables() | {"STEAD_INGRESS": f"http://127.0.0.1:{proxy.port}"}, proxy.requests.holder


def send_out(stead: Stead, sink: Driver, stream: Stream, count: int) -> Iterable[Record]:
    with stead.connector(Direction.SINK, stream, sink.create(Direction.SINK, stream), sink.variables()) as connector:
        connector.start()
        wait_for_flights(connector, lambda: sink.count(stream), count)
    return sink.read(stream)


def wait_for_flights(connector: Process, arrived: Callable[[], int], count: int) -> None:
    """Waits for as long as there is progress."""
    while (seen := arrived()) < count:
        connector.wait_until(f"more than {seen} flights have arrived", lambda: arrived() > seen)
        time.sleep(POLL_INTERVAL_MAX_S)
