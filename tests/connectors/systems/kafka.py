"""Kafka's driver with its further tests."""

import types
from collections.abc import Callable, Sequence

from connectors.stead import Stead
from connectors.systems import kafka_security_checks, kafka_sink_checks, kafka_source_checks
from connectors.systems.kafka_driver import KafkaDriver


class Kafka(KafkaDriver):
    def checks(self) -> Sequence[Callable[[Stead], None]]:
        checks = [*kafka_source_checks.CHECKS, *kafka_sink_checks.CHECKS, *kafka_security_checks.CHECKS]
        return [types.MethodType(check, self) for check in checks]


DRIVERS = [Kafka]
