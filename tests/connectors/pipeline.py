"""Numbered records on their way through a connector, in one direction."""

import contextlib
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from connectors.connector import Connector
from connectors.driver import Direction, Driver
from connectors.proxy import Proxy, Valve
from connectors.records import Guarantee, Record, check_delivery, numbered, numbered_stream
from connectors.stead import Stead
from connectors.waiting import TIMEOUT_S, Failure, pause, require

# The connector's `timeout`. A short one lets it name a silent server soon.
CONNECTOR_TIMEOUT_S = 5


@dataclass(frozen=True)
class Instance:
    """A connector, which reaches Stead only through its proxy."""

    connector: Connector
    proxy: Proxy


class Pipeline:
    def __init__(self, stack: contextlib.ExitStack, stead: Stead, driver: Driver, direction: Direction) -> None:
        self.stack, self.stead, self.driver, self.direction = stack, stead, driver, direction
        self.is_source = direction is Direction.SOURCE
        self.guarantee = driver.guarantees[direction]
        self.stream = numbered_stream("inbound" if self.is_source else "outbound")
        self.sent: list[Record] = []
        stead.deploy_topic(self.stream.name)
        self.system_part = driver.create(direction, self.stream)
        self.instance = self.new_instance()

    def new_instance(self) -> Instance:
        proxy = self.stack.enter_context(Proxy([node.ingress for node in self.stead.nodes]))
        connector = self.stead.connector(
            self.direction,
            self.stream,
            self.system_part,
            self.driver.variables(),
            port=proxy.port,
            timeout_s=CONNECTOR_TIMEOUT_S,
        )
        return Instance(self.stack.enter_context(connector), proxy)

    @property
    def connector(self) -> Connector:
        return self.instance.connector

    @property
    def record_valve(self) -> Valve:
        """The direction in which records pass the proxy."""
        return self.instance.proxy.requests if self.is_source else self.instance.proxy.responses

    def send(self, count: int, padding: int = 0) -> None:
        records = list(numbered(len(self.sent), len(self.sent) + count, padding))
        self.sent += records
        if self.is_source:
            self.driver.produce(self.stream, records)
        else:
            self.stead.publish(self.stream, records)

    def catch(self, count: int, padding: int = 0) -> None:
        """Sends records, and waits until the proxy holds some of them. Opening `record_valve` lets them go on."""
        self.record_valve.shut(len(self.sent))
        self.send(count, padding)
        self.connector.wait_until(f"the {self.direction.value} moves new records", self.record_valve.holder)

    def arrived(self) -> Sequence[Record]:
        return self.stead.read(self.stream) if self.is_source else list(self.driver.read(self.stream))

    def count(self) -> int:
        return self.stead.count(self.stream) if self.is_source else self.driver.count(self.stream)

    def missing(self) -> int:
        """Repetitions don't count. Reading a sink's records is costly, so that waits until all may be there."""
        count = 0 if self.is_source else self.count()
        if self.is_source or (self.guarantee is Guarantee.AT_LEAST_ONCE and count >= len(self.sent)):
            count = len({record.get("serial") for record in self.arrived()})
        return max(len(self.sent) - count, 0)

    def wait_delivered(self) -> None:
        """Waits until all records have arrived, for as long as there is progress."""
        start, fewest, deadline = time.monotonic(), len(self.sent) + 1, 0.0
        while missing := self.missing():
            self.connector.require_running()
            if missing < fewest:
                fewest, deadline = missing, time.monotonic() + TIMEOUT_S
            if time.monotonic() > deadline:
                self.check()
            pause(start)

    def check(self) -> int:
        try:
            return check_delivery(self.sent, self.arrived(), self.guarantee)
        except Failure as failure:
            raise Failure(f"{self.direction.value}: {failure}") from None

    def finish(self) -> str:
        """Stops the connector, checks all records, and describes the result."""
        self.wait_delivered()
        self.stop_connector()
        repetitions = self.check()
        repeated = f" ({repetitions:,} repetitions)" if self.guarantee is Guarantee.AT_LEAST_ONCE else ""
        return f"{len(self.sent):,} records, each {self.guarantee.value}{repeated}, in order"

    def stop_connector(self) -> None:
        self.connector.require_running()
        status = self.connector.stop()
        require(status == 0, f"after SIGTERM, {self.connector.file.stem} has exited with {status}")


@contextlib.contextmanager
def pipelines(stead: Stead, driver: Driver, directions: Sequence[Direction], first: int) -> Iterator[list[Pipeline]]:
    """Running pipelines that have delivered their first records. Those were sent before the start, if possible."""
    with contextlib.ExitStack() as stack:
        started = [Pipeline(stack, stead, driver, direction) for direction in directions]
        for pipeline in started:
            if pipeline.is_source and not driver.reads_history:
                pipeline.connector.start()
                pipeline.connector.wait_ready()
                pipeline.send(first)
            else:
                pipeline.send(first)
                pipeline.connector.start()
        for pipeline in started:
            pipeline.wait_delivered()
        yield started
