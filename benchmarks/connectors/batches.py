"""The rate of batches, beside that of single commands."""

import json
import statistics
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from connectors.records import Record, Stream
from connectors.stead import Stead, build_guest, json_lines, send_batch
from connectors.waiting import require

CONNECTIONS = 4
BATCH_LINES = 2_000
ENTITIES = 10_000
SLICES = 3
SINGLE_SECONDS = 3
BUDGET = 4
SINGLE = "single commands, 256 clients"


def compare_with_single_commands(stead: Stead, commands: int) -> list[list[str]]:
    """The rows of a table. The three kinds of load take turns."""
    stead.deploy("recorder", "recorded", build_guest("recorder"))
    rates: dict[str, list[float]] = {SINGLE: [], "batches": [], "batches with a producer": []}
    for number in range(SLICES):
        lines = [
            {"entity": f"recorder/bench-{serial % ENTITIES}", "command": "record", "body": {"serial": str(serial)}}
            for serial in range(commands)
        ]
        rates[SINGLE].append(single_rate(stead))
        rates["batches"].append(batch_rate(stead, lines, None))
        rates["batches with a producer"].append(batch_rate(stead, lines, f"slice-{number}"))
    single = statistics.median(rates[SINGLE])
    rows = []
    for name, slices in rates.items():
        median = statistics.median(slices)
        verdict = "" if name == SINGLE else "met" if median >= BUDGET * single else "**missed**"
        spread = f"{min(slices):,.0f} to {max(slices):,.0f}"
        rows.append([name, f"{median:,.0f}", spread, f"{median / single:.1f} ×", verdict])
    return rows


def single_rate(stead: Stead) -> float:
    load = ("--command", "record", "--body", '{"serial": "{{number}}"}', "--entities", str(ENTITIES))
    report = json.loads(stead.cli("bench", "recorder", *load, "--duration", f"{SINGLE_SECONDS}s", "--json"))["bench"]
    require(not report["by-status"] and not report["connection-errors"], f"single commands have failed: {report}")
    return float(report["per-second"])


def publication_rate(stead: Stead, stream: Stream, records: Sequence[Record]) -> float:
    """The rate of batches that do what a source does."""
    stead.deploy_topic(stream.name)
    lines = [{"topic": stream.name, "key": record[stream.key], "body": record} for record in records]
    return batch_rate(stead, lines, stream.name)


def batch_rate(stead: Stead, lines: list[dict[str, Any]], producer: str | None) -> float:
    """Prepares all bodies first, so that the load generator only copies bytes."""
    shares = [bodies(lines[each::CONNECTIONS], producer and f"{producer}/{each}") for each in range(CONNECTIONS)]
    node = stead.running()

    def send(share: list[bytes]) -> None:
        for body in share:
            send_batch(node.ingress, body)

    before, start = node.events(), time.monotonic()
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        list(pool.map(send, shares))
    seconds = time.monotonic() - start
    require(node.events() - before >= len(lines), "the node has recorded fewer events than the batches had lines")
    return len(lines) / seconds


def bodies(lines: list[dict[str, Any]], producer: str | None) -> list[bytes]:
    if producer:
        lines = [line | {"producer": producer, "producer-sequence": number} for number, line in enumerate(lines)]
    return [json_lines(lines[start : start + BATCH_LINES]) for start in range(0, len(lines), BATCH_LINES)]
