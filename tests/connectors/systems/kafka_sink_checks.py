"""Further tests of the Kafka sink."""

import collections
import json

from connectors.driver import Direction
from connectors.records import Stream
from connectors.stead import Stead
from connectors.systems.kafka_driver import KafkaDriver
from connectors.systems.kafka_flow import USAGE, Flow, require_check, require_exit
from connectors.waiting import require

RECORD_BYTES_MAX = 2000


def sink_partitions_like_java_and_refuses_oversized_records(kafka: KafkaDriver, stead: Stead) -> None:
    """The other records fit one by one, but not in one batch."""
    flow = Flow(kafka, stead, Direction.SINK, "limited", 7, {"max.message.bytes": RECORD_BYTES_MAX})
    refused = Stream("oversized", {})
    stead.deploy_topic(refused.name)
    stead.publish(flow.stream, [{"serial": -1, "key": "k0", "text": "x" * RECORD_BYTES_MAX}])
    flow.send(200)
    flow.deliver(flow.connector(top=f'dead-letter-topic = "{refused.name}"'))
    letters = json.dumps(stead.read(refused))
    require(stead.count(refused) == 1 and f"max.message.bytes is {RECORD_BYTES_MAX}" in letters, letters)

    messages = kafka.messages(flow.name)
    kafka.create_topic("java", 7)
    partitions = kafka.call("produce", topic="java", records=[[message.key, ""] for message in messages])
    require(partitions == [message.partition for message in messages], "Java's producer chooses other partitions")
    sequences = collections.Counter({"k0": 1})
    for message in messages:
        key = json.loads(message.value)["key"]
        sequences[key] += 1
        event_id = f"{flow.name}/{key}/{sequences[key]}"
        headers = {"content-type": "application/json", "stead-event-id": event_id, "stead-event-name": "published"}
        require((message.key, message.headers) == (key, headers), f"unexpected key or headers: {message}")


def cursor_is_right_after_aborted_and_open_transactions(kafka: KafkaDriver, stead: Stead) -> None:
    flow, topic = Flow(kafka, stead, Direction.SINK, "resumed"), "stead-resumed-cursor"
    flow.send(10)
    flow.deliver(flow.connector())
    policy = kafka.call("setting", topic=topic, name="cleanup.policy")
    require(policy == "compact", f"the cursor's topic has the policy {policy}")

    def begin(transactional_id: str, records: list[list[str]]) -> dict[str, str]:
        settings = {"transactional.id": transactional_id}
        kafka.call("begin", settings=settings)
        kafka.call("produce", topic=topic, records=records, settings=settings)
        return settings

    # As an instance that has aborted many cursors, and was then killed in a transaction.
    kafka.call("abort", settings=begin(flow.kafka_name, [[flow.name, "aborted"]] * 40))
    begin(flow.kafka_name, [[flow.name, "open"]])
    flow.send(10)
    with flow.connector() as connector:
        connector.start()
        flow.wait_delivered(connector)
        # From here on, the transaction of another connector hides this connector's cursors.
        other = begin("other", [["other", "of another connector"]])
        flow.send(10)
        flow.wait_delivered(connector)
    flow.send(10)
    with flow.connector(top='timeout = "3s"') as connector:
        connector.start()
        connector.wait_until("the log names the open transaction", lambda: "hides the cursor" in connector.output())
        kafka.call("commit", settings=other)
        flow.wait_delivered(connector)


def sink_writes_compressed_cloud_events_with_its_own_key(kafka: KafkaDriver, stead: Stead) -> None:
    flow = Flow(kafka, stead, Direction.SINK, "wrapped")
    flow.send(10)
    require_check(flow.connector('key = "{absent}"'), USAGE, "10 of 10 events don't fit `key`")
    more = 'format = "cloudevents"\nkey = "{@event}-{serial}"'
    with flow.connector(more, {"compression.type": "zstd"}) as connector:
        connector.start()
        connector.wait_until("the events arrive", lambda: kafka.count(flow.stream) >= flow.serial)
    messages = kafka.messages(flow.name)
    found = {message.key: json.loads(message.value)["data"] for message in messages}
    require(found == {f"published-{record['serial']}": record for record in flow.expected}, f"found {messages}")
    types = {message.headers["content-type"] for message in messages}
    require(types == {"application/cloudevents+json"}, f"the content types are {types}")


def cursor_topic_with_retention_is_refused(kafka: KafkaDriver, stead: Stead) -> None:
    flow = Flow(kafka, stead, Direction.SINK, "forgetful")
    require_check(flow.connector(), 0, "will create the topic stead-forgetful-cursor")
    kafka.create_topic("stead-forgetful-cursor", 1, {"cleanup.policy": "compact,delete"})
    require_check(flow.connector(), USAGE, "would delete the cursor")
    require_exit(flow.connector(), USAGE, "would delete the cursor")


CHECKS = [
    sink_partitions_like_java_and_refuses_oversized_records,
    cursor_is_right_after_aborted_and_open_transactions,
    sink_writes_compressed_cloud_events_with_its_own_key,
    cursor_topic_with_retention_is_refused,
]
