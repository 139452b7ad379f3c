"""MQTT, with mosquitto. The independent clients are `mosquitto_pub` and `mosquitto_sub`."""

import functools
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from connectors.driver import Direction, Driver
from connectors.process import run
from connectors.records import Guarantee, Record, Stream
from connectors.stead import Stead
from connectors.systems import mqtt_checks
from connectors.systems.broker_checks import table
from connectors.systems.mqtt_server import Mosquitto, Subscriber


class Mqtt(Driver):
    """A killed broker goes back to its state after the last `produce`: it forgets acknowledgements and cursors."""

    name = "mqtt"
    guarantees = {Direction.SOURCE: Guarantee.AT_LEAST_ONCE, Direction.SINK: Guarantee.AT_LEAST_ONCE}
    client_names = {Direction.SOURCE: "mosquitto_sub, QoS 1", Direction.SINK: "mosquitto_pub, QoS 1"}

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.server = self.broker = Mosquitto(directory, "mosquitto")
        self.subscribers: dict[str, Subscriber] = {}

    def start(self) -> None:
        self.broker.start()
        for subscriber in self.subscribers.values():
            subscriber.start()

    def kill(self) -> None:
        self.broker.kill()
        for subscriber in self.subscribers.values():
            subscriber.end()

    def create(self, direction: Direction, stream: Stream) -> str:
        if direction is Direction.SOURCE:
            self.broker.create_session(f"stead-connect-{stream.name}", f"{stream.name}/#")
            part = table("from.mqtt", {"url": self.broker.url, "topic": f"{stream.name}/#"})
        else:
            self.subscribers[stream.name] = Subscriber(self.broker, stream.name)
            self.subscribers[stream.name].start()
            part = table("to.mqtt", {"url": self.broker.url, "topic": f"{stream.name}/{{@id}}", "format": "json"})
        self.broker.save()
        return part

    def produce(self, stream: Stream, records: Sequence[Record]) -> None:
        self.broker.publish(f"{stream.name}/records", records)
        self.broker.save()

    def count(self, stream: Stream) -> int:
        return self.subscribers[stream.name].count()

    def read(self, stream: Stream) -> Iterable[Record]:
        return self.subscribers[stream.name].records()

    def client_rate(self, direction: Direction, stream: Stream, records: Sequence[Record]) -> float:
        self.broker.create_session(stream.name, stream.name)
        start = time.monotonic()
        self.broker.publish(stream.name, records)
        if direction is Direction.SOURCE:
            start = time.monotonic()
            run([*self.broker.subscriber_command(stream.name, stream.name), "-C", str(len(records))])
        return len(records) / (time.monotonic() - start)

    def checks(self) -> Sequence[Callable[[Stead], None]]:
        return [functools.update_wrapper(functools.partial(check, self.broker), check) for check in mqtt_checks.CHECKS]


class MqttWithIds(Mqtt):
    name = "mqtt-ids"
    guarantees = {Direction.SOURCE: Guarantee.ONCE}

    def create(self, direction: Direction, stream: Stream) -> str:
        # The key ends the preceding table, `[to.stead]`.
        return 'idempotency-key = "{serial}"\n' + super().create(direction, stream)

    def checks(self) -> Sequence[Callable[[Stead], None]]:
        return []


DRIVERS = [Mqtt, MqttWithIds]
