"""Numbered records between a Kafka topic and a Stead topic of the same name, for the further tests."""

import re
from collections.abc import Mapping

from connectors.connector import Connector, stead_part
from connectors.driver import Direction
from connectors.records import Guarantee, Record, check_delivery, numbered, numbered_stream
from connectors.stead import Stead
from connectors.systems.kafka_driver import PARTITIONS, KafkaDriver
from connectors.waiting import require

FAILED, USAGE, UNREACHABLE, NOT_FOUND, UNAUTHORIZED = 1, 2, 4, 5, 11


class Flow:
    def __init__(
        self,
        kafka: KafkaDriver,
        stead: Stead,
        direction: Direction,
        name: str,
        partitions: int = PARTITIONS,
        settings: Mapping[str, object] = {},
    ) -> None:
        self.kafka, self.stead, self.direction, self.name = kafka, stead, direction, name
        self.stream = numbered_stream(name)
        # The consumer group, or the transactional id.
        self.kafka_name = f"stead-{name}"
        self.expected: list[Record] = []
        self.serial = 0
        stead.deploy_topic(name)
        kafka.create_topic(name, partitions, settings)

    def connector(
        self,
        more: str = "",
        properties: Mapping[str, object] = {},
        *,
        listener: str = "OPEN",
        top: str = "",
        variables: Mapping[str, str] | None = None,
    ) -> Connector:
        """`top` has further lines for the top of the file, and `more` for Kafka's table."""
        stead = stead_part(self.direction, self.stream, [self.stead.running().ingress], None)
        table = self.kafka.table(self.direction, self.name, more, properties, listener)
        toml = "\n".join([top, stead, table])
        return self.stead.connector_from(f"{self.direction.value}-{self.name}", toml, variables)

    def send(self, count: int, *, arrives: bool = True, padding: int = 0, **options: object) -> None:
        records = list(numbered(self.serial, self.serial + count, padding))
        self.serial += count
        self.expected += records if arrives else []
        if self.direction is Direction.SOURCE:
            self.kafka.produce(self.stream, records, **options)
        else:
            self.stead.publish(self.stream, records)

    def wait_delivered(self, connector: Connector) -> None:
        """Waits for all records, and fails unless they have arrived once and in order."""
        reader = self.stead if self.direction is Direction.SOURCE else self.kafka
        serials = {record["serial"] for record in self.expected}

        def has_arrived() -> bool:
            return serials <= {record["serial"] for record in reader.read(self.stream)}

        connector.wait_until(f"the records of {self.name} arrive", has_arrived)
        check_delivery(self.expected, reader.read(self.stream), Guarantee.ONCE)

    def deliver(self, connector: Connector) -> None:
        """Runs a connector until all records have arrived."""
        with connector:
            connector.start()
            self.wait_delivered(connector)
            require(connector.stop() == 0, f"{self.name} has not stopped cleanly")

    def offsets(self) -> dict[str, int]:
        """The committed offset of each partition."""
        return dict(self.kafka.call("offsets", group=self.kafka_name))

    def members(self) -> list[int]:
        """How many partitions each member of the consumer group has."""
        return sorted(self.kafka.call("members", group=self.kafka_name))


def require_check(connector: Connector, status: int, pattern: str) -> str:
    """Runs `--check`, and returns its output."""
    found, output = connector.check()
    is_expected = found == status and re.search(pattern, output)
    require(is_expected, f"--check should exit with {status} and print {pattern}, but has {found}:\n{output}")
    return output


def require_exit(connector: Connector, status: int, pattern: str) -> None:
    """Starts a connector that must end by itself."""
    with connector:
        connector.start()
        found, output = connector.wait(), connector.output()
    is_expected = found == status and re.search(pattern, output)
    require(is_expected, f"the connector should exit with {status} and log {pattern}, but has {found}:\n{output}")
