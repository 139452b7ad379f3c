"""Tests of a Kafka server that forgets records or producers."""

import os

from connectors.driver import Direction
from connectors.stead import Stead
from connectors.systems.kafka_driver import KafkaDriver
from connectors.systems.kafka_flow import FAILED, Flow, require_exit
from connectors.waiting import require

QUICK_EXPIRY = {
    "transactional.id.expiration.ms": 500,
    "transaction.remove.expired.transaction.cleanup.interval.ms": 250,
}


def truncated_logs_and_expired_transactional_ids_are_noticed(kafka: KafkaDriver, stead: Stead) -> None:
    """The two cases share a restart of the server, which is slow."""
    source = Flow(kafka, stead, Direction.SOURCE, "truncated", partitions=1)
    segment = kafka.directory / "data" / "truncated-0" / f"{0:020}.log"
    source.send(10)
    kept_bytes = segment.stat().st_size
    source.send(10)
    source.deliver(source.connector())
    require(source.offsets() == {"0": 20}, f"the connector has committed {source.offsets()}")
    kafka.kill()
    # As after a power failure: Kafka acknowledges records that are not on its disk yet.
    os.truncate(segment, kept_bytes)
    kafka.broker.overrides = dict(QUICK_EXPIRY)
    kafka.start()
    kafka.broker.overrides = {}
    check_truncated_log(source)
    check_expired_transactional_id(Flow(kafka, stead, Direction.SINK, "idle"))


def check_truncated_log(flow: Flow) -> None:
    """The log grows past the connector's offset again, so only the leader epoch shows the loss."""
    flow.send(25)
    require_exit(flow.connector(), FAILED, "Kafka has lost records.*end offset is 10")
    # The guide's remedy.
    producers = [word for word in flow.stead.cli("producers").split() if word.startswith(f"{flow.name}/")]
    require(len(producers) == 1, f"the partition has the producers {producers}")
    flow.stead.cli("producers", "--delete", producers[0])
    flow.kafka.call("set_offset", group=flow.kafka_name, topic=flow.name, offset=10)
    flow.deliver(flow.connector())


def check_expired_transactional_id(flow: Flow) -> None:
    """Kafka forgets an idle producer, and with it that it has fenced the first instance."""
    with flow.connector() as first, flow.connector() as second:

        def wait_expired() -> None:
            first.wait_until("the id expires", lambda: flow.kafka_name not in flow.kafka.call("transactional_ids"))

        flow.send(10)
        first.start()
        flow.wait_delivered(first)
        wait_expired()
        flow.send(10)
        flow.wait_delivered(first)
        require("not currently assigned" in first.output(), f"the log lacks the cause: {first.output()}")
        first.freeze()
        flow.send(10)
        flow.deliver(second)
        wait_expired()
        first.thaw()
        flow.send(10)
        flow.wait_delivered(first)


CHECKS = [truncated_logs_and_expired_transactional_ids_are_noticed]
