"""Kafka, with the Java producer and consumer as independent clients."""

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from connectors.driver import Direction, Driver
from connectors.process import ROOT, run
from connectors.records import Guarantee, Record, Stream
from connectors.systems.kafka_server import JAVA, QUIET, JavaClient, Server
from connectors.waiting import Failure

PARTITIONS = 3
RECORDS_PER_CALL = 10_000
# Another instance takes over from a killed or frozen one after three seconds.
QUICK = {"session.timeout.ms": 3000, "heartbeat.interval.ms": 300, "topic.metadata.refresh.interval.ms": 1000}


class Message(NamedTuple):
    partition: int
    offset: int
    key: str
    value: str
    headers: dict[str, str]


class KafkaDriver(Driver):
    name = "kafka"
    guarantees = {Direction.SOURCE: Guarantee.ONCE, Direction.SINK: Guarantee.ONCE}
    client_names = {Direction.SOURCE: "kafka-consumer-perf-test", Direction.SINK: "kafka-producer-perf-test"}

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.server = self.broker = Server(directory)
        self.client: JavaClient | None = None

    @classmethod
    def install(cls) -> None:
        run(["bash", ROOT / "tests" / "connectors" / "kafka_server" / "install.sh"])

    def start(self) -> None:
        self.broker.start()
        self.client = JavaClient(self.broker)
        self.call("ping")

    def kill(self) -> None:
        super().kill()
        if self.client:
            self.client.kill()
            self.client = None

    def call(self, operation: str, **arguments: object) -> Any:
        assert self.client
        return self.client.call(operation, **arguments)

    def create(self, direction: Direction, stream: Stream) -> str:
        self.create_topic(stream.name)
        return self.table(direction, stream.name)

    def create_topic(self, topic: str, partitions: int = PARTITIONS, settings: Mapping[str, object] = {}) -> None:
        self.call("create", topic=topic, partitions=partitions, settings=settings)

    def table(
        self,
        direction: Direction,
        topic: str | Sequence[str],
        more: str = "",
        properties: Mapping[str, object] = {},
        listener: str = "OPEN",
    ) -> str:
        """The connector's table for Kafka, with further lines in `more`."""
        heading = "from.kafka" if direction is Direction.SOURCE else "to.kafka"
        lines = [f"[{heading}]", f'brokers = "{self.broker.address_of(listener)}"', f"topic = {json.dumps(topic)}"]
        lines += [more if "format =" in more else f'format = "json"\n{more}', f"[{heading}.properties]"]
        lines += [f'"{name}" = {json.dumps(value)}' for name, value in {**QUICK, **properties}.items()]
        return "\n".join(lines) + "\n"

    def produce(self, stream: Stream, records: Sequence[Record], **options: object) -> None:
        """The options are `partition`, and the producer's `settings`."""
        for start in range(0, len(records), RECORDS_PER_CALL):
            some = records[start : start + RECORDS_PER_CALL]
            part = [[str(record[stream.key]), json.dumps(record)] for record in some]
            self.call("produce", topic=stream.name, records=part, **options)

    def count(self, stream: Stream) -> int:
        return int(self.call("count", topic=stream.name))

    def read(self, stream: Stream) -> list[Record]:
        return [json.loads(message.value) for message in self.messages(stream.name)]

    def messages(self, topic: str) -> list[Message]:
        """What the Java consumer reads with read_committed."""
        return [Message(*fields) for fields in self.call("consume", topic=topic)]

    def client_rate(self, direction: Direction, stream: Stream, records: Sequence[Record]) -> float:
        self.create_topic(stream.name)
        if direction is Direction.SOURCE:
            self.produce(stream, records)
            names, values = self.run_tool("ConsumerPerformance", stream, len(records)).splitlines()[-2:]
            return float(dict(zip(names.split(", "), values.split(", "), strict=True))["fetch.nMsg.sec"])
        payloads = self.directory / "payloads"
        payloads.write_text("".join(json.dumps(record) + "\n" for record in records[:RECORDS_PER_CALL]))
        options = ["--payload-file", str(payloads), "--throughput", "-1", "--command-property", "acks=all"]
        output = self.run_tool("ProducerPerformance", stream, len(records), *options)
        if rates := re.findall(r"([\d.]+) records/sec", output):
            return float(rates[-1])
        raise Failure(f"kafka-producer-perf-test has printed no rate: {output}")

    def run_tool(self, tool: str, stream: Stream, records: int, *options: str) -> str:
        """Runs one of Kafka's tools, in a JVM with all optimizations."""
        common = ["--bootstrap-server", self.broker.address, "--topic", stream.name, "--num-records", str(records)]
        java = [*JAVA, "-Xmx512m", "-Duser.language=en", QUIET]
        return run([*java, f"org.apache.kafka.tools.{tool}", *common, *options])
