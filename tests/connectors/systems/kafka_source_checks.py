"""Further tests of the Kafka source."""

import json
import re

from connectors.connector import Connector, stead_part
from connectors.driver import Direction
from connectors.records import numbered
from connectors.stead import Stead
from connectors.systems.kafka_driver import KafkaDriver
from connectors.systems.kafka_flow import FAILED, Flow, require_check, require_exit
from connectors.waiting import require, wait_until

CODECS = ("gzip", "snappy", "lz4", "zstd")


def source_reads_all_codecs_and_only_committed_transactions(kafka: KafkaDriver, stead: Stead) -> None:
    flow = Flow(kafka, stead, Direction.SOURCE, "transactions", partitions=1)
    for codec in CODECS:
        flow.send(20, settings={"compression.type": codec})
    writer = {"transactional.id": "writer"}
    for end in ("commit", "abort", "commit", "abort"):
        kafka.call("begin", settings=writer)
        flow.send(5, arrives=end == "commit", settings=writer)
        kafka.call(end, settings=writer)
    kafka.call("begin", settings=writer)
    flow.send(7, arrives=False, settings=writer)
    with flow.connector() as connector:
        connector.start()
        flow.wait_delivered(connector)
        connector.wait_until("the lag is the open transaction", lambda: lag(connector) == 7)
        kafka.call("abort", settings=writer)
        # Each of the five transactions has a marker.
        connector.wait_until("the offset passes the markers", lambda: flow.offsets() == {"0": flow.serial + 5})
        flow.wait_delivered(connector)


def source_reads_compacted_topics_tombstones_and_headers(kafka: KafkaDriver, stead: Stead) -> None:
    settings = {"cleanup.policy": "compact", "segment.ms": 1, "min.cleanable.dirty.ratio": 0}
    flow = Flow(kafka, stead, Direction.SOURCE, "compacted", 1, settings)

    def write(*records: tuple[str, object]) -> None:
        triples = [[key, value and json.dumps(value), {"trace": f"t-{key}"}] for key, value in records]
        kafka.call("produce", topic=flow.name, records=triples)

    write(("kept", {"v": 1}), ("changed", {"v": 1}), ("deleted", {"v": 1}), ("changed", {"v": 2}), ("deleted", None))
    write(("last", {"v": 1}))
    wait_until("Kafka compacts the topic", lambda: [m.offset for m in kafka.messages(flow.name)] == [0, 3, 4, 5])
    toml = f"""
        name = "compacted"
        stead.url = "http://127.0.0.1:{stead.running().ingress}"
        [to.stead]
        topic = "compacted"
        fields = {{ key = "{{@key}}", operation = "{{@operation}}", trace = "{{@header.trace}}" }}
    """
    with stead.connector_from("source-compacted", toml + kafka.table(Direction.SOURCE, flow.name)) as connector:
        connector.start()
        connector.wait_until("the connector commits the topic's end", lambda: flow.offsets() == {"0": 6})
    found = sorted((record["key"], record["operation"], record["trace"]) for record in stead.read(flow.stream))
    operations = {"changed": "upsert", "deleted": "delete", "kept": "upsert", "last": "upsert"}
    require(found == [(key, operation, f"t-{key}") for key, operation in operations.items()], f"found {found}")


def source_tells_equal_offsets_of_two_topics_apart(kafka: KafkaDriver, stead: Stead) -> None:
    """The records are CloudEvents."""
    flow, topics = Flow(kafka, stead, Direction.SOURCE, "two", partitions=1), ["two", "two.further"]
    kafka.create_topic(topics[1], 1)
    envelope = {"specversion": "1.0", "id": "1", "source": "/test", "type": "test"}
    head = stead_part(Direction.SOURCE, flow.stream, [stead.running().ingress], None)
    table = kafka.table(Direction.SOURCE, topics, 'format = "cloudevents"')
    with stead.connector_from("source-two", head + table) as connector:
        connector.start()
        for topic in topics:
            # The same keys, so that both topics reach the same partitions of Stead.
            records = [record | {"key": "k0"} for record in numbered(len(flow.expected), len(flow.expected) + 10)]
            kafka.call("produce", topic=topic, records=[["", json.dumps(envelope | {"data": r})] for r in records])
            flow.expected += records
            flow.wait_delivered(connector)


def instances_share_partitions_also_new_ones(kafka: KafkaDriver, stead: Stead) -> None:
    flow = Flow(kafka, stead, Direction.SOURCE, "shared", partitions=2)

    def send_until(members: list[int]) -> None:
        def is_balanced() -> bool:
            flow.send(10)
            return flow.members() == members

        first.wait_until(f"the members have {members} partitions", is_balanced)

    with flow.connector() as first, flow.connector() as second:
        flow.send(10)
        first.start()
        flow.wait_delivered(first)
        second.start()
        send_until([1, 1])
        require(second.stop() == 0, "the second instance has not stopped cleanly")
        send_until([2])
        flow.wait_delivered(first)
        kafka.call("grow", topic=flow.name, partitions=3)
        flow.send(10, partition=2)
        flow.wait_delivered(first)


def source_rejoins_after_back_pressure_beyond_max_poll_interval(kafka: KafkaDriver, stead: Stead) -> None:
    flow = Flow(kafka, stead, Direction.SOURCE, "pressed")
    with flow.connector(properties={"session.timeout.ms": 1500, "max.poll.interval.ms": 1500}) as connector:
        flow.send(10)
        connector.start()
        flow.wait_delivered(connector)
        stead.running().freeze()
        try:
            # More than the connector reads ahead.
            flow.send(120, padding=100_000)
            connector.wait_until("the connector leaves the group", lambda: not flow.members())
        finally:
            stead.running().thaw()
        flow.wait_delivered(connector)
        connector.wait_until("all offsets are committed", lambda: sum(flow.offsets().values()) == flow.serial)


def recreated_topic_is_read_from_its_beginning(kafka: KafkaDriver, stead: Stead) -> None:
    """The new topic is longer than the old one, so the old offset is valid in it. Its offsets are no duplicates."""
    flow = Flow(kafka, stead, Direction.SOURCE, "recreated", partitions=1)
    flow.send(10)
    with flow.connector() as connector:
        connector.start()
        connector.wait_until("the records are committed", lambda: flow.offsets() == {"0": 10})
        connector.freeze()
        kafka.call("delete", topic=flow.name)
        kafka.create_topic(flow.name, 1)
        # A new producer, since the first one has sequence numbers of the old topic.
        flow.send(25, settings={"client.id": "second"})
        connector.thaw()
        flow.wait_delivered(connector)


def offset_outside_of_the_log_is_an_error(kafka: KafkaDriver, stead: Stead) -> None:
    flow = Flow(kafka, stead, Direction.SOURCE, "expired", partitions=1)
    flow.send(10)
    require_check(flow.connector(), 0, "has 10 offsets to read")
    with flow.connector() as connector:
        connector.start()
        connector.wait_until("the records are committed", lambda: flow.offsets() == {"0": 10})
        connector.stop()
    flow.send(5, arrives=False)
    flow.send(5)
    kafka.call("expire", topic=flow.name, offset=15)
    require_check(flow.connector(), FAILED, "deleted the offsets 10 to 14 of expired/0")
    require_exit(flow.connector(), FAILED, "deleted the offsets 10 to 14 of expired/0")
    kafka.call("set_offset", group=flow.kafka_name, topic=flow.name, offset=30)
    require_exit(flow.connector(), FAILED, "expired/0 ends at offset 20, before 30")
    kafka.call("set_offset", group=flow.kafka_name, topic=flow.name, offset=15)
    flow.deliver(flow.connector())


def lag(connector: Connector) -> float | None:
    found = re.search(r"^stead_connect_lag_records\S* (\S+)$", connector.metrics(), re.MULTILINE)
    return float(found[1]) if found else None


CHECKS = [
    source_reads_all_codecs_and_only_committed_transactions,
    source_reads_compacted_topics_tombstones_and_headers,
    source_tells_equal_offsets_of_two_topics_apart,
    instances_share_partitions_also_new_ones,
    source_rejoins_after_back_pressure_beyond_max_poll_interval,
    recreated_topic_is_read_from_its_beginning,
    offset_outside_of_the_log_is_an_error,
]
