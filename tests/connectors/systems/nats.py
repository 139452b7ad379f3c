"""NATS JetStream. The independent client is nats-py."""

import functools
import json
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from connectors.driver import Direction, Driver
from connectors.records import Guarantee, Record, Stream
from connectors.stead import Stead
from connectors.systems import nats_checks, nats_logins
from connectors.systems.broker_checks import encode, table
from connectors.systems.nats_server import NatsServer

# Longer than any scenario's outage, also on a busy machine.
DUPLICATE_WINDOW_S = 600


class Nats(Driver):
    name = "nats"
    guarantees = {Direction.SOURCE: Guarantee.ONCE, Direction.SINK: Guarantee.ONCE}
    client_names = {Direction.SOURCE: "nats-py, ordered consumer", Direction.SINK: "nats-py, publish_async"}

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.server = self.nats = NatsServer(directory, "nats")

    def start(self) -> None:
        self.nats.start()

    def create(self, direction: Direction, stream: Stream) -> str:
        self.nats.add_stream(stream.name, duplicate_window=DUPLICATE_WINDOW_S)
        keys = {"url": self.nats.url, "stream": stream.name}
        if direction is Direction.SOURCE:
            return table("from.nats", keys)
        return table("to.nats", keys | {"subject": f"{stream.name}.{{@id}}", "format": "json"})

    def produce(self, stream: Stream, records: Sequence[Record]) -> None:
        self.nats.publish((f"{stream.name}.{record[stream.key]}", encode(record)) for record in records)

    def count(self, stream: Stream) -> int:
        return int(self.nats.state(stream.name).messages)

    def read(self, stream: Stream) -> Iterable[Record]:
        return [json.loads(message.data) for message in self.nats.messages(stream.name)]

    def client_rate(self, direction: Direction, stream: Stream, records: Sequence[Record]) -> float:
        self.nats.add_stream(stream.name)
        messages = [(f"{stream.name}.{record[stream.key]}", encode(record)) for record in records]
        start = time.monotonic()
        self.nats.publish(messages)
        if direction is Direction.SOURCE:
            start = time.monotonic()
            self.nats.messages(stream.name)
        return len(records) / (time.monotonic() - start)

    def checks(self) -> Sequence[Callable[[Stead], None]]:
        checks = [*nats_checks.CHECKS, *nats_logins.CHECKS]
        return [functools.update_wrapper(functools.partial(check, self.nats), check) for check in checks]


DRIVERS = [Nats]
