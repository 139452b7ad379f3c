"""The scenario `outage`: the server is down, and later frozen, while a backlog waits.

The connector must name the cause in its log, keep its memory bounded, and lose nothing.
"""

import re
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from connectors.driver import Direction, Driver
from connectors.pipeline import Pipeline, pipelines
from connectors.stead import Stead
from connectors.waiting import require

MIB = 1 << 20
PADDING_BYTES = 4096
GROWTH_MAX = 64 * MIB


@dataclass(frozen=True)
class Form:
    down_s: int
    slow_s: int
    backlog: int


SHORT = Form(down_s=2, slow_s=2, backlog=200)
# A connector that kept this backlog in memory would exceed `GROWTH_MAX`.
LONG = Form(down_s=60, slow_s=30, backlog=25_000)


def run(stead: Stead, driver: Driver, directions: Sequence[Direction], is_long: bool) -> Iterator[str]:
    form = LONG if is_long else SHORT
    with pipelines(stead, driver, directions, SHORT.backlog) as flows:
        before = {flow: flow.connector.peak_bytes() for flow in flows}
        down = interrupt(flows, form.backlog, driver.kill, driver.start, form.down_s, driver.down_pattern)
        yield from (f"{flow.direction.value}, down for {form.down_s} s: {line}" for flow, line in down.items())
        slow = interrupt(flows, form.backlog, driver.freeze, driver.thaw, form.slow_s, driver.slow_pattern)
        yield from (f"{flow.direction.value}, frozen for {form.slow_s} s: {line}" for flow, line in slow.items())
        after = {flow: flow.connector.peak_bytes() for flow in flows}
        backlog = f"backlogs of {form.backlog * PADDING_BYTES / MIB:.0f} MiB"
        for flow in flows:
            memory = f"peak memory {before[flow] / MIB:.0f} MiB before, {after[flow] / MIB:.0f} MiB after"
            yield f"{flow.direction.value}: {flow.finish()}; {backlog}, {memory}"
        growth = max(after[flow] - before[flow] for flow in flows)
        require(growth <= GROWTH_MAX, f"a connector's peak memory has grown by {growth / MIB:.0f} MiB")


def interrupt(
    flows: list[Pipeline], backlog: int, begin: Callable[[], None], end: Callable[[], None], seconds: int, cause: str
) -> dict[Pipeline, str]:
    """Returns the line with which each connector has named the cause."""
    for flow in flows:
        flow.catch(backlog, PADDING_BYTES)
    known = {flow: len(flow.connector.output()) for flow in flows}
    begin()
    until = time.monotonic() + seconds
    for flow in flows:
        flow.record_valve.open()
    messages = {flow: wait_for_message(flow, known[flow], cause) for flow in flows}
    time.sleep(max(until - time.monotonic(), 0))
    end()
    for flow in flows:
        flow.wait_delivered()
    return messages


def wait_for_message(flow: Pipeline, start: int, pattern: str) -> str:
    def lines() -> list[str]:
        return [line for line in flow.connector.output()[start:].splitlines() if re.search(pattern, line)]

    flow.connector.wait_until(f"the log of the {flow.direction.value} matches {pattern}", lines)
    return lines()[0]
