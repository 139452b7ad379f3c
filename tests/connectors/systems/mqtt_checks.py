"""Checks of the MQTT connector: sessions, retained and large messages, keep-alive, topics, logins and TLS."""

import contextlib
import time
from collections.abc import Iterator, Sequence

from connectors.connector import Connector
from connectors.driver import Direction
from connectors.process import run
from connectors.proxy import Proxy
from connectors.records import Guarantee, Record, Stream, check_delivery, numbered, numbered_stream
from connectors.stead import Stead
from connectors.systems.broker_checks import (
    AWKWARD_IDS,
    PASSWORD,
    client_tls,
    create_certificates,
    require_check,
    require_exit,
    table,
    wait_for_log,
    with_dead_letters,
)
from connectors.systems.mqtt_server import Mosquitto, Subscriber
from connectors.waiting import require


def prepare(stead: Stead, name: str) -> Stream:
    stead.deploy_topic(name)
    return numbered_stream(name)


def source_part(broker: Mosquitto, stream: Stream, **keys: object) -> str:
    return table("from.mqtt", {"url": broker.url, "topic": f"{stream.name}/#", **keys})


def source(broker: Mosquitto, stead: Stead, stream: Stream, **keys: object) -> Connector:
    return stead.connector(Direction.SOURCE, stream, source_part(broker, stream, **keys), timeout_s=5)


def sink(broker: Mosquitto, stead: Stead, stream: Stream, **keys: object) -> Connector:
    defaults = {"url": broker.url, "topic": f"{stream.name}/{{@id}}", "format": "json"}
    return stead.connector(Direction.SINK, stream, table("to.mqtt", defaults | keys), timeout_s=5)


def produce(broker: Mosquitto, topic: str, start: int, stop: int, *options: str) -> list[Record]:
    records = list(numbered(start, stop))
    broker.publish(topic, records, *options)
    return records


def require_in_stead(stead: Stead, connector: Connector, stream: Stream, records: Sequence[Record]) -> None:
    """Without a failure, no record is repeated."""
    connector.wait_until("Stead has the last record", lambda: records[-1] in stead.read(stream))
    check_delivery(records, stead.read(stream), Guarantee.ONCE)


@contextlib.contextmanager
def running(process: Mosquitto | Subscriber) -> Iterator[None]:
    try:
        process.start()
        yield
    finally:
        process.kill()


def session_outlives_restarts_and_follows_new_topics(broker: Mosquitto, stead: Stead) -> None:
    stream = prepare(stead, "sessions")
    records = produce(broker, "sessions/kept", 0, 1, "--retain")
    with source(broker, stead, stream, topic=["sessions/kept", "sessions/old"], retained=True) as connector:
        connector.start()
        require_in_stead(stead, connector, stream, records)
        require("has no session" in connector.output(), "the log does not name the new session")
        connector.stop()
    records += produce(broker, "sessions/kept", 1, 10)
    produce(broker, "sessions/old", 100, 110)
    records += produce(broker, "sessions/new", 10, 11, "--retain")
    with source(broker, stead, stream, topic=["sessions/kept", "sessions/new"], retained=True) as connector:
        connector.start()
        require_in_stead(stead, connector, stream, records)
        wait_for_log(connector, 'skipping "sessions/old"')
        require_check(connector, True, "grants QoS 1")
        require_in_stead(stead, connector, stream, records + produce(broker, "sessions/new", 11, 12))
        require("has no session" not in connector.output(), "the session was not resumed")
        require("another client" not in connector.output(), "--check has disconnected the running instance")


def lost_session_is_logged_and_renewed(broker: Mosquitto, stead: Stead) -> None:
    stream = prepare(stead, "forgotten")
    produce(broker, "forgotten/a", 100, 101, "--retain")
    with source(broker, stead, stream) as connector:
        connector.start()
        connector.wait_ready()
        broker.kill()
        broker.start()
        connector.wait_until("the log names the loss", lambda: connector.output().count("has no session") == 2)
        connector.wait_ready()
        require_in_stead(stead, connector, stream, produce(broker, "forgotten/a", 0, 10, "-q", "0"))
        wait_for_log(connector, "has QoS 0")


def levels_and_user_properties_can_be_mapped(broker: Mosquitto, stead: Stead) -> None:
    stream, records = prepare(stead, "mapped"), [{"serial": 0, "key": "a.b-east"}]
    broker.create_session("stead-connect-mapped", "mapped/#")
    broker.publish("mapped/a.b/c", records, "-D", "publish", "user-property", "site", "east")
    with source(broker, stead, stream) as connector:
        connector.file.write_text(connector.file.read_text().replace("{key}", "{@topic.1}-{@header.site}"))
        connector.start()
        require_in_stead(stead, connector, stream, records)


def unusable_messages_become_dead_letters_and_are_acknowledged(broker: Mosquitto, stead: Stead) -> None:
    stream = prepare(stead, "oversized")
    file = broker.log.with_name("oversized.bin")
    file.write_bytes(bytes(5 << 20))
    broker.create_session("stead-connect-oversized", "oversized/#")
    run(["mosquitto_pub", *broker.client_options, "-t", "oversized/a", "-f", file])
    run(["mosquitto_pub", *broker.client_options, "-t", "oversized/a", "-l"], stdin="not JSON\n" * 30)
    records = list(numbered(0, 10, padding=50_000))
    broker.publish("oversized/a", records)
    with with_dead_letters(stead, source(broker, stead, stream), "mqttunread") as connector:
        connector.start()
        require_in_stead(stead, connector, stream, records)
        connector.wait_until("the dead letters arrive", lambda: stead.count(numbered_stream("mqttunread")) == 31)
        connector.stop()
        connector.start()
        require_in_stead(stead, connector, stream, records + produce(broker, "oversized/a", 10, 11))
    require(stead.count(numbered_stream("mqttunread")) == 31, "the broker has sent unusable messages again")


def connection_stays_alive_while_stead_is_slow(broker: Mosquitto, stead: Stead) -> None:
    stream = prepare(stead, "patient")
    broker.create_session("stead-connect-patient", "patient/#")
    records = produce(broker, "patient/a", 0, 10)
    part = source_part(broker, stream, **{"keep-alive": "3s"})
    with (
        Proxy([node.ingress for node in stead.nodes]) as proxy,
        stead.connector(Direction.SOURCE, stream, part, port=proxy.port, timeout_s=60) as connector,
    ):
        proxy.requests.shut(0)
        connector.start()
        connector.wait_until("the proxy holds the records", proxy.requests.holder)
        # The broker waits for 4.5 s, and looks every 5 s.
        time.sleep(11)
        proxy.open()
        require_in_stead(stead, connector, stream, records)
        require("stead-connect-patient has exceeded timeout" not in broker.output(), "the broker has disconnected")


def ids_stay_one_level_and_the_cursor_is_kept(plain: Mosquitto, stead: Stead) -> None:
    stream = prepare(stead, "escaped")
    records = [{"serial": serial, "key": key} for serial, key in enumerate(AWKWARD_IDS)]
    stead.publish(stream, [{"serial": 100, "key": "+", "text": "x" * 1000}, *records])
    broker = Mosquitto(plain.log.parent, "small", "allow_anonymous true\nmax_packet_size 1000")
    with running(broker), with_dead_letters(stead, sink(broker, stead, stream), "mqttrefused") as connector:
        subscriber = Subscriber(broker, "escaped")
        with running(subscriber):
            connector.start()
            connector.wait_until("the events arrive", lambda: subscriber.count() >= len(records))
            connector.wait_until("the cursor is stored", lambda: "continues at" in connector.check()[1])
            connector.stop()
            records.append({"serial": 101, "key": "+"})
            stead.publish(stream, records[-1:])
            connector.start()
            connector.wait_until("the last event arrives", lambda: records[-1] in subscriber.records())
    check_delivery(records, subscriber.records(), Guarantee.ONCE)
    topics = subscriber.topics()
    require(topics == {f"escaped/{level}" for _, level in AWKWARD_IDS.values()}, f"the topics are {topics}")
    require(stead.count(numbered_stream("mqttrefused")) == 1, "the large event is no dead letter")


def logins_permissions_and_tls(plain: Mosquitto, stead: Stead) -> None:
    directory, stream = plain.log.parent, prepare(stead, "guarded")
    create_certificates(directory)
    (directory / "passwords").write_text("".join(f"{user}:{PASSWORD}\n" for user in ("ann", "bob")))
    run(["mosquitto_passwd", "-U", directory / "passwords"])
    (directory / "acl").write_text("user ann\ntopic #\nuser bob\ntopic stead-connect/#\n")
    files = {"cafile": "ca.pem", "certfile": "server.pem", "keyfile": "server.key"}
    files |= {"password_file": "passwords", "acl_file": "acl"}
    settings = "".join(f"{key} {directory / name}\n" for key, name in files.items()) + "require_certificate true"
    tls = client_tls(directory)
    options = ["--cafile", tls["ca-file"], "--cert", tls["cert-file"], "--key", tls["key-file"], "--insecure"]
    broker = Mosquitto(directory, "guarded", settings, [*map(str, options), "-u", "ann", "-P", PASSWORD])
    ann = {"url": broker.url.replace("mqtt:", "mqtts:"), "tls": tls, "user": "ann", "password": PASSWORD}
    with running(broker):
        for key, value, text in [
            ("password", PASSWORD + "x", "NotAuthorized"),
            ("tls", client_tls(directory, "other-ca"), "UnknownIssuer"),
            ("topic", "a/#/b", "is no topic filter"),
            ("topic", "$share/group/a", "shared subscription"),
        ]:
            require_check(source(broker, stead, stream, **{**ann, key: value}), False, text)
        broker.create_session("stead-connect-guarded", "guarded/#")
        records = produce(broker, "guarded/a", 0, 10)
        with source(broker, stead, stream, **ann) as connector:
            connector.start()
            require_in_stead(stead, connector, stream, records)
        with sink(broker, stead, stream, **ann | {"user": "bob"}) as connector:
            connector.start()
            require_exit(connector, "NotAuthorized")
        # The refused events must still lie after the cursor.
        subscriber = Subscriber(broker, "guarded")
        with running(subscriber), sink(broker, stead, stream, **ann) as connector:
            connector.start()
            connector.wait_until("the events arrive", lambda: subscriber.count() >= len(records))
        check_delivery(records, subscriber.records(), Guarantee.ONCE)


CHECKS = [
    session_outlives_restarts_and_follows_new_topics,
    lost_session_is_logged_and_renewed,
    levels_and_user_properties_can_be_mapped,
    unusable_messages_become_dead_letters_and_are_acknowledged,
    connection_stays_alive_while_stead_is_slow,
    ids_stay_one_level_and_the_cursor_is_kept,
    logins_permissions_and_tls,
]
