"""Kafka's driver with its further tests."""

import types
from collections.abc import Callable, Sequence

from connectors.stead import Stead
from connectors.systems import kafka_restart_checks, kafka_security_checks, kafka_sink_checks, kafka_source_checks
from connectors.systems.kafka_driver import KafkaDriver


class Kafka(KafkaDriver):
    def checks(self) -> Sequence[Callable[[Stead], None]]:
        modules = (kafka_source_checks, kafka_sink_checks, kafka_restart_checks, kafka_security_checks)
        return [types.MethodType(check, self) for module in modules for check in module.CHECKS]


DRIVERS = [Kafka]
