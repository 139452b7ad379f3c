"""Checks of the PostgreSQL sink: refused events, values, changed tables, and an instance frozen in a transaction."""

from decimal import Decimal

from connectors.connector import Connector
from connectors.driver import Direction
from connectors.records import Guarantee, Record, Stream, check_delivery, numbered, numbered_stream
from connectors.stead import Stead, send_batch
from connectors.systems.broker_checks import require_check, require_exit, wait_for_log, with_dead_letters
from connectors.systems.postgres_server import PostgresServer
from connectors.systems.postgres_source_checks import require_dead_letters
from connectors.waiting import require


def sink(
    server: PostgresServer, stead: Stead, stream: Stream, sql: str = "", timeout_s: int | None = None
) -> Connector:
    part = server.sink_part(stream, {"sql": sql} if sql else {})
    return stead.connector(Direction.SINK, stream, part, timeout_s=timeout_s)


def new_table(server: PostgresServer, stead: Stead, name: str) -> Stream:
    stream = numbered_stream(name)
    stead.deploy_topic(name)
    server.create_sink_table(stream)
    return stream


def require_rows(server: PostgresServer, connector: Connector, stream: Stream, expected: list[Record]) -> None:
    count = f"select count(*) from {stream.name}"
    connector.wait_until(f"{stream.name} has its rows", lambda: server.value(count) >= len(expected))
    check_delivery(expected, server.read(stream), Guarantee.ONCE)


def refused_event_is_undone_and_spares_its_neighbours(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "mixed")
    sql = """
        create table mixed_total (events bigint not null);
        insert into mixed_total values (0);
        alter table mixed add check (text <> 'forbidden');

        -- on: mixed/published
        update mixed_total set events = events + 1;
        insert into mixed (serial, key, text) values (:serial, @id, :text);
    """
    good = list(numbered(0, 60))
    good[7]["text"] = "'); drop table mixed; -- :text $1"
    changes: list[Record] = [{"text": "a\0b"}, {"text": "forbidden"}, {"serial": 1.5}, {"serial": 2**63}]
    bad = [good[30] | change for change in changes]
    stead.publish(stream, [*good[:30], *bad[:2], *good[30:50], *bad[2:], *good[50:]])
    with sink(server, stead, stream, sql) as connector:
        connector.start()
        require_exit(connector, "dead-letter-topic")
        with_dead_letters(stead, connector, "mixedrefused").start()
        require_rows(server, connector, stream, good)
        require_dead_letters(stead, connector, "mixedrefused", ["0x00", "check constraint", "22P02", "out of range"])
    total = server.sql("select events from mixed_total")
    require(total == [(len(good),)], f"the total is {total}")


def parameters_keep_their_values(server: PostgresServer, stead: Stead) -> None:
    stream = numbered_stream("exact")
    stead.deploy_topic(stream.name)
    sql = """
        create table exact (entity text, sequence int, price numeric, tags text[], city text, absent int, age interval);
        -- on: exact/published
        insert into exact values (
            @entity, @sequence, :price, :"the-tags", @data #>> '{address,city}', :absent,
            now() - to_timestamp(@time / 1000.0));
    """
    body = '{"price": 18446744073709551615.10, "the-tags": ["a,\\"b", null], "address": {"city": "Köln"}}'
    send_batch(stead.running().ingress, f'{{"topic": "exact", "key": "k", "body": {body}}}\n'.encode())
    with sink(server, stead, stream, sql) as connector:
        require_check(connector, True, "exact/published")
        require(server.value("select to_regclass('exact') is null"), "--check has left a table")
        connector.start()
        connector.wait_until("the table exists", lambda: server.value("select to_regclass('exact')"))
        query = "select entity, sequence, price, tags, city, absent, age between '-1 min' and '1 h' from exact"
        connector.wait_until("the row arrives", lambda: server.sql(query))
    expected = ("exact/k", 1, Decimal("18446744073709551615.10"), ['a,"b', None], "Köln", None, True)
    require(server.sql(query) == [expected], f"found {server.sql(query)}")


def changed_table_makes_no_dead_letters(server: PostgresServer, stead: Stead) -> None:
    """A widened column takes larger values at once. A missing column ends the connector, which then loses nothing."""
    stream = new_table(server, stead, "altered")
    server.sql("alter table altered alter serial type int")
    sent = [*numbered(0, 1), *numbered(2**40, 2**40 + 2)]
    with with_dead_letters(stead, sink(server, stead, stream), "alteredrefused") as connector:
        connector.start()
        stead.publish(stream, sent[:1])
        require_rows(server, connector, stream, sent[:1])
        server.sql("alter table altered alter serial type bigint")
        stead.publish(stream, sent[1:2])
        require_rows(server, connector, stream, sent[:2])
        server.sql("alter table altered rename text to renamed")
        stead.publish(stream, sent[2:])
        require_exit(connector, 'column "text" of relation "altered" does not exist')
        server.sql("alter table altered rename renamed to text")
        connector.start()
        require_rows(server, connector, stream, sent)
    require(not stead.count(numbered_stream("alteredrefused")), "an event has become a dead letter")


def mistakes_in_the_sql_are_named(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "mistaken")
    mistakes = {
        "insert into mistaken (serial) values (:serial) on conflict (serial) do nothing": "line 2 of the SQL",
        "delete from pg_authid": "permission denied",
        "commit": "must begin with",
    }
    for statement, message in mistakes.items():
        require_check(sink(server, stead, stream, f"-- on: mistaken/published\n{statement}"), False, message)
    stead.publish(stream, numbered(0, 1))
    require_check(sink(server, stead, stream, "-- on: mistaken/published\nselect :txet"), True, "uses :txet")
    with sink(server, stead, stream, "-- on: mistaken/publishd\nselect 1") as connector:
        require_check(connector, False, "publishd")
        connector.start()
        require_exit(connector, "publishd")
    with sink(server, stead, stream, "-- on: mistaken/@deleted\nselect 1") as connector:
        require_check(connector, False, "set `deletions = true`")
        admin = f"http://127.0.0.1:{stead.running().admin}"
        private = f'admin-url = "{admin}"\n[from.stead]\nprivate = true\ndeletions = true'
        connector.file.write_text(connector.file.read_text().replace("[from.stead]", private))
        connector.start()
        wait_for_log(connector, 'no header for "mistaken/published"')


def instance_frozen_in_its_transaction_commits_nothing(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "contested")
    sent = list(numbered(0, 30))
    with sink(server, stead, stream, timeout_s=4) as first, sink(server, stead, stream, timeout_s=4) as second:
        first.start()
        stead.publish(stream, sent[:10])
        require_rows(server, first, stream, sent[:10])
        with server.connect() as blocker:
            blocker.execute("begin; lock table contested in share mode")
            stead.publish(stream, sent[10:20])
            waiting = "select from pg_locks where relation = 'contested'::regclass and not granted"
            first.wait_until("the sink has locked its cursor", lambda: server.sql(waiting))
            first.freeze()
        second.start()
        require_rows(server, second, stream, sent[:20])
        first.thaw()
        stead.publish(stream, sent[20:25])
        require_rows(server, second, stream, sent[:25])
        second.kill()
        stead.publish(stream, sent[25:])
        require_rows(server, first, stream, sent)


CHECKS = [
    refused_event_is_undone_and_spares_its_neighbours,
    parameters_keep_their_values,
    changed_table_makes_no_dead_letters,
    mistakes_in_the_sql_are_named,
    instance_frozen_in_its_transaction_commits_nothing,
]
