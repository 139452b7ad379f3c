"""Checks of the NATS connector: limits, recreated streams, subjects, and the duplicate window."""

import json
import shutil
import time
from collections.abc import Sequence

from nats.js import JetStreamContext, api

from connectors.connector import Connector
from connectors.driver import Direction
from connectors.records import Guarantee, Record, Stream, check_delivery, numbered, numbered_stream
from connectors.stead import Stead
from connectors.systems.broker_checks import (
    AWKWARD_IDS,
    encode,
    require_check,
    require_exit,
    table,
    wait_for_log,
    with_dead_letters,
)
from connectors.systems.nats_server import NatsServer
from connectors.waiting import require


def prepare(server: NatsServer, stead: Stead, name: str, **settings: object) -> Stream:
    stead.deploy_topic(name)
    server.add_stream(name, **settings)
    return numbered_stream(name)


def source(server: NatsServer, stead: Stead, stream: Stream, **keys: object) -> Connector:
    part = table("from.nats", {"url": server.url, "stream": stream.name, **keys})
    return stead.connector(Direction.SOURCE, stream, part, timeout_s=5)


def sink(server: NatsServer, stead: Stead, stream: Stream, **keys: object) -> Connector:
    defaults = {"url": server.url, "stream": stream.name, "subject": f"{stream.name}.{{@id}}", "format": "json"}
    return stead.connector(Direction.SINK, stream, table("to.nats", defaults | keys), timeout_s=5)


def produce(server: NatsServer, subject: str, start: int, stop: int) -> list[Record]:
    records = list(numbered(start, stop))
    server.publish((subject, encode(record)) for record in records)
    return records


def require_in_stead(stead: Stead, connector: Connector, stream: Stream, records: Sequence[Record]) -> None:
    connector.wait_until("Stead has the records", lambda: stead.count(stream) >= len(records))
    check_delivery(records, stead.read(stream), Guarantee.ONCE)


def require_in_nats(server: NatsServer, connector: Connector, stream: Stream, records: Sequence[Record]) -> None:
    connector.wait_until("NATS has the records", lambda: server.state(stream.name).messages >= len(records))
    check_delivery(records, [json.loads(message.data) for message in server.messages(stream.name)], Guarantee.ONCE)


def wait_for_position(server: NatsServer, connector: Connector, stream: Stream, sequence: int) -> None:
    def position() -> object:
        subject = f"$KV.stead-connect.source.{stream.name}"
        message = server.call(lambda jetstream: jetstream.get_last_msg("KV_stead-connect", subject))
        return json.loads(message.data or b"{}").get("sequence")

    connector.wait_until(f"the position is {sequence}", lambda: position() == sequence)


def delete_position(server: NatsServer, stream: Stream) -> None:
    async def delete(jetstream: JetStreamContext) -> None:
        await (await jetstream.key_value("stead-connect")).delete(f"source.{stream.name}")

    server.call(delete)


def limits_that_pass_the_position_are_an_error(server: NatsServer, stead: Stead) -> None:
    stream = prepare(server, stead, "limited", max_msgs=10)
    produce(server, "limited.a", 0, 5)
    kept = produce(server, "limited.a", 5, 15)
    with source(server, stead, stream) as connector:
        connector.start()
        require_in_stead(stead, connector, stream, kept)
        wait_for_position(server, connector, stream, 15)
        connector.freeze()
        # The pull request expires, so that the server sends nothing ahead.
        time.sleep(2)
        later = produce(server, "limited.a", 15, 40)
        connector.thaw()
        require_exit(connector, "has removed the messages 16 to 30")
        require(stead.count(stream) == len(kept), "the source has gone on after the gap")
        delete_position(server, stream)
        connector.start()
        require_in_stead(stead, connector, stream, kept + later[-10:])


def other_subjects_cause_no_gap(server: NatsServer, stead: Stead) -> None:
    stream = prepare(server, stead, "busy", max_msgs=10)
    produce(server, "busy.quiet", 0, 2)
    with source(server, stead, stream, subject="busy.quiet", start="now") as connector:
        connector.start()
        connector.wait_ready()
        for sequence in (10, 18):
            produce(server, "busy.loud", 100, 108)
            wait_for_position(server, connector, stream, sequence)
        require_in_stead(stead, connector, stream, produce(server, "busy.quiet", 2, 4))


def only_a_recreated_stream_is_read_again(server: NatsServer, stead: Stead) -> None:
    stream = prepare(server, stead, "recreated")
    records = produce(server, "recreated.a", 0, 10)
    with source(server, stead, stream) as connector:
        connector.start()
        require_in_stead(stead, connector, stream, records)
        wait_for_position(server, connector, stream, 10)
        # After an edit between two restarts, some servers report another time of creation.
        for description in ("first", "second"):
            server.kill()
            server.start()
            server.edit_stream("recreated", description=description)
        records += produce(server, "recreated.a", 10, 20)
        wait_for_position(server, connector, stream, 20)
        require_in_stead(stead, connector, stream, records)
        connector.stop()
        server.call(lambda jetstream: jetstream.delete_stream("recreated"))
        server.add_stream("recreated")
        records += produce(server, "recreated.a", 20, 50)
        connector.start()
        require_in_stead(stead, connector, stream, records)


def reused_sequences_are_no_duplicates(server: NatsServer, stead: Stead) -> None:
    """After a power failure, a stream lacks its newest messages. The bucket may lack the newest position too."""
    stream = prepare(server, stead, "rewound")
    backup = server.store.with_name("backup")

    def restore(pattern: str) -> None:
        server.kill()
        (directory,) = backup.glob(pattern)
        shutil.rmtree(server.store / directory.relative_to(backup))
        shutil.copytree(directory, server.store / directory.relative_to(backup))
        server.start()

    records = produce(server, "rewound.a", 0, 10)
    with source(server, stead, stream) as connector:
        connector.start()
        require_in_stead(stead, connector, stream, records)
        wait_for_position(server, connector, stream, 10)
        server.stop()
        shutil.copytree(server.store, backup)
        server.start()
        records += produce(server, "rewound.a", 10, 20)
        wait_for_position(server, connector, stream, 20)
        restore("jetstream")
        records += produce(server, "rewound.a", 20, 25)
        wait_for_position(server, connector, stream, 15)
        check_delivery(records, stead.read(stream), Guarantee.ONCE)
        restore("jetstream/*/streams/rewound")
        records += produce(server, "rewound.a", 25, 35)
        require_exit(connector, "has lost messages up to 15")
        delete_position(server, stream)
        connector.start()
        require_in_stead(stead, connector, stream, records)


def deleted_consumer_is_replaced_and_none_is_left(server: NatsServer, stead: Stead) -> None:
    stream = prepare(server, stead, "consumed")
    records = produce(server, "consumed.a", 0, 10)
    with source(server, stead, stream) as connector:
        connector.start()
        require_in_stead(stead, connector, stream, records)
        (consumer,) = server.call(lambda jetstream: jetstream.consumers_info("consumed"))
        server.call(lambda jetstream: jetstream.delete_consumer("consumed", consumer.name))
        require_in_stead(stead, connector, stream, records + produce(server, "consumed.a", 10, 20))
        connector.stop()
    require(server.state("consumed").consumer_count == 0, "the source has left a consumer")


def check_names_unusable_settings(server: NatsServer, stead: Stead) -> None:
    stream = prepare(server, stead, "checked")
    server.add_stream("queue", retention=api.RetentionPolicy.WORK_QUEUE)
    server.add_stream("interest", retention=api.RetentionPolicy.INTEREST)
    require_check(source(server, stead, stream, bucket="unmade"), True, "starts after the sequence 0")
    require_check(sink(server, stead, stream, bucket="unmade"), True, "within 2m")
    streams = server.call(lambda jetstream: jetstream.streams_info())
    require(all(info.config.name != "KV_unmade" for info in streams), "--check has created a bucket")
    for keys, text in [
        ({"stream": "queue"}, "WorkQueue retention"),
        ({"stream": "interest"}, "Interest retention"),
        ({"stream": "missing"}, 'has no stream "missing"'),
        ({"subject": "other.>"}, "has the subjects checked.>"),
        ({"bucket": "a$"}, "`bucket` must consist of"),
        ({"subjetc": "a"}, "subjetc"),
    ]:
        part = table("from.nats", {"url": server.url, "stream": "checked", **keys})
        require_check(stead.connector(Direction.SOURCE, stream, part), False, text)
    require_check(sink(server, stead, stream, subject="other.{@id}"), False, "has the subjects checked.>")
    require_check(sink(server, stead, stream, subject="checked.*"), False, "wildcard")


def ids_stay_one_token_and_large_events_become_dead_letters(server: NatsServer, stead: Stead) -> None:
    stream = prepare(server, stead, "escaped", max_msg_size=1000)
    records = [{"serial": serial, "key": key} for serial, key in enumerate(AWKWARD_IDS)]
    stead.publish(stream, [{"serial": 100, "key": "*", "text": "x" * 1000}, *records])
    with with_dead_letters(stead, sink(server, stead, stream), "natsrefused") as connector:
        connector.start()
        require_in_nats(server, connector, stream, records)
        connector.wait_until("the dead letter arrives", lambda: stead.count(numbered_stream("natsrefused")) == 1)
    subjects = {message.subject for message in server.messages("escaped")}
    require(subjects == {f"escaped.{token}" for token, _ in AWKWARD_IDS.values()}, f"the subjects are {subjects}")


def refused_message_is_not_overtaken(server: NatsServer, stead: Stead) -> None:
    """The stream has room for the later, small events of the key, but not for the large one before them."""
    stream = prepare(server, stead, "full", max_bytes=3000, discard=api.DiscardPolicy.NEW)
    records = [{"serial": serial, "key": "a", "text": "x" * size} for serial, size in enumerate([1500, 1500, 1, 1])]
    stead.publish(stream, records)
    with sink(server, stead, stream) as connector:
        connector.start()
        wait_for_log(connector, "maximum bytes exceeded")
        server.edit_stream("full", max_bytes=30_000, discard=api.DiscardPolicy.NEW)
        require_in_nats(server, connector, stream, records)


def instance_that_wakes_after_the_window_repeats_nothing(server: NatsServer, stead: Stead) -> None:
    stream = prepare(server, stead, "window", duplicate_window=0.5)
    records = list(numbered(0, 20))
    stead.publish(stream, records[:10])
    with sink(server, stead, stream) as first, sink(server, stead, stream) as second:
        first.start()
        require_in_nats(server, first, stream, records[:10])
        time.sleep(1)
        first.freeze()
        stead.publish(stream, records[10:])
        second.start()
        require_in_nats(server, second, stream, records)
        time.sleep(2)
        first.thaw()
        wait_for_log(first, "another instance")
        require_in_nats(server, second, stream, records)


CHECKS = [
    limits_that_pass_the_position_are_an_error,
    other_subjects_cause_no_gap,
    only_a_recreated_stream_is_read_again,
    reused_sequences_are_no_duplicates,
    deleted_consumer_is_replaced_and_none_is_left,
    check_names_unusable_settings,
    ids_stay_one_token_and_large_events_become_dead_letters,
    refused_message_is_not_overtaken,
    instance_that_wakes_after_the_window_repeats_nothing,
]
