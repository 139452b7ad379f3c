"""The rate, memory and lag of one connector."""

import bisect
import statistics
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from connectors.connector import Connector
from connectors.driver import Direction, Driver
from connectors.records import Stream, numbered
from connectors.stead import Stead
from connectors.waiting import TIMEOUT_S, require

WARM_UP_RECORDS = 100
SEND_RECORDS_MAX = 10_000
# Polling takes processor time from the connector, so only the lag is polled often.
RATE_POLL_S, LAG_POLL_S = 0.1, 0.01
TICK_S, TICK_MAX_S = 0.05, 0.5


@dataclass(frozen=True)
class Backlog:
    per_second: float
    peak_bytes: int


@dataclass(frozen=True)
class Lag:
    per_second: float
    p50_ms: float
    p99_ms: float


class Flow:
    """A connector with its default settings. Nothing else may record events on the node meanwhile."""

    def __init__(self, stead: Stead, driver: Driver, direction: Direction, stream: Stream) -> None:
        self.stead, self.driver, self.stream = stead, driver, stream
        self.is_source = direction is Direction.SOURCE
        stead.deploy_topic(stream.name)
        self.connector: Connector = stead.connector(
            direction, stream, driver.create(direction, stream), driver.variables()
        )
        self.sent, self.events_before = 0, stead.running().events()

    def send(self, count: int) -> None:
        send = self.driver.produce if self.is_source else self.stead.publish
        for start in range(self.sent, self.sent + count, SEND_RECORDS_MAX):
            send(self.stream, list(numbered(start, min(start + SEND_RECORDS_MAX, self.sent + count))))
        self.sent += count

    def arrived(self) -> int:
        return self.stead.running().events() - self.events_before if self.is_source else self.driver.count(self.stream)

    def observe(self, is_complete: Callable[[int], bool], interval_s: float) -> list[tuple[int, float]]:
        """Polls until the number of arrived records is complete. Returns each number with when it was first seen."""
        seen = [(-1, time.monotonic())]
        while True:
            if (count := self.arrived()) > seen[-1][0]:
                seen.append((count, time.monotonic()))
            if is_complete(count):
                return seen
            self.connector.require_running()
            require(time.monotonic() - seen[-1][1] < TIMEOUT_S, f"only {count} of {self.sent} records have arrived")
            time.sleep(interval_s)

    def wait_delivered(self) -> None:
        self.observe(lambda count: count >= self.sent, RATE_POLL_S)

    def warm_up(self) -> None:
        """Afterwards the server keeps a backlog for the connector, and a first copy of a table is over."""
        self.connector.start()
        self.connector.wait_ready()
        for _ in range(2):
            self.send(WARM_UP_RECORDS)
            self.wait_delivered()

    def work_off(self, count: int) -> Backlog:
        """Measures a new process, from its start until it has delivered a backlog."""
        self.connector.stop()
        self.send(count)
        start = time.monotonic()
        self.connector.start()
        self.wait_delivered()
        return Backlog(count / (time.monotonic() - start), self.connector.peak_bytes())

    def measure_lag(self, per_second: float, seconds: float) -> Lag:
        """Sends records in ticks. A tick's lag lasts from the start of its sending until its last record is seen."""
        ticks: list[tuple[int, float]] = []
        first, start, is_sent = self.sent, time.monotonic(), threading.Event()

        def send_ticks() -> float:
            try:
                while (elapsed := time.monotonic() - start) < seconds:
                    due = round(per_second * (elapsed + TICK_S)) - (self.sent - first)
                    # A slow sender has longer ticks. If the longest don't suffice, the reported rate is lower.
                    self.send(max(min(due, round(per_second * TICK_MAX_S)), 1))
                    ticks.append((self.sent, start + elapsed))
                    time.sleep(max(start + (self.sent - first) / per_second - time.monotonic(), 0))
                return (self.sent - first) / (time.monotonic() - start)
            finally:
                is_sent.set()

        def observe() -> list[tuple[int, float]]:
            return self.observe(lambda count: is_sent.is_set() and count >= self.sent, LAG_POLL_S)

        # The driver stays in this thread.
        with ThreadPoolExecutor(1) as pool:
            if self.is_source:
                observer = pool.submit(observe)
                achieved, seen = send_ticks(), observer.result()
            else:
                sender = pool.submit(send_ticks)
                seen, achieved = observe(), sender.result()
        lags_ms = [1000 * (seen[bisect.bisect_left(seen, (count,))][1] - sent_at) for count, sent_at in ticks]
        return Lag(achieved, statistics.median(lags_ms), sorted(lags_ms)[len(lags_ms) * 99 // 100])
