"""Checks of the PostgreSQL source: the first copy, transactions, values, and what would lose changes."""

import json
import signal
from collections.abc import Sequence
from decimal import Decimal

from connectors.connector import Connector
from connectors.driver import Direction
from connectors.http_client import request
from connectors.proxy import Proxy
from connectors.records import Guarantee, Record, Stream, check_delivery, numbered, numbered_stream
from connectors.stead import Stead
from connectors.systems.broker_checks import require_check, require_exit, wait_for_log, with_dead_letters
from connectors.systems.postgres_server import ADMINISTRATOR, PostgresServer
from connectors.waiting import require

# More than one chunk of the connector.
LARGE = 5000


def source(
    server: PostgresServer, stead: Stead, stream: Stream, keys: dict[str, object] | None = None, port: int | None = None
) -> Connector:
    return stead.connector(Direction.SOURCE, stream, server.source_part(stream, keys or {}), port=port)


def new_table(server: PostgresServer, stead: Stead, name: str, definition: str = "") -> Stream:
    """A topic and a table. Without a definition, the table is for numbered records."""
    stream = numbered_stream(name)
    stead.deploy_topic(name)
    if definition:
        server.sql(f"create table {name} {definition}")
    else:
        server.create_source_table(stream)
    return stream


def start_streaming(server: PostgresServer, connector: Connector, stream: Stream) -> None:
    """Starts the connector, and waits until the first copy can't get further rows."""
    connector.start()
    query = "select 1 from pg_stat_replication where application_name = %s and state = 'streaming'"
    with server.connect(ADMINISTRATOR) as observer:
        name = f"stead-connect {stream.name}"
        connector.wait_until("the source streams", lambda: observer.execute(query, [name]).fetchone())


def stop(server: PostgresServer, connector: Connector, stream: Stream) -> None:
    require(connector.stop() == 0, f"the source has failed:\n{connector.output()}")
    query = f"select from pg_replication_slots where slot_name = 'stead_{stream.name}' and active"
    server.wait_until("the slot is free", lambda: not server.sql(query))


def require_records(stead: Stead, connector: Connector, stream: Stream, expected: Sequence[Record]) -> None:
    """Stead must get exactly these records, in the order of each key."""
    connector.wait_until(f"{len(expected)} records are in Stead", lambda: stead.count(stream) >= len(expected))
    found, wanted = (sorted(each, key=lambda record: str(record["key"])) for each in (stead.read(stream), expected))
    require(found == wanted, f"expected {str(wanted)[:2000]}; found {str(found)[:2000]}")


def require_once(stead: Stead, connector: Connector, stream: Stream, sent: Sequence[Record]) -> None:
    connector.wait_until("the last record is in Stead", lambda: sent[-1] in stead.read(stream))
    connector.wait_until("all records are in Stead", lambda: stead.count(stream) >= len(sent))
    check_delivery(sent, stead.read(stream), Guarantee.ONCE)


def require_dead_letters(stead: Stead, connector: Connector, topic: str, reasons: Sequence[str]) -> None:
    letters = numbered_stream(topic)
    connector.wait_until("the dead letters arrive", lambda: stead.count(letters) >= len(reasons))
    texts = [json.dumps(letter) for letter in stead.read(letters)]
    has_all = all(any(reason in text for text in texts) for reason in reasons)
    require(has_all and len(texts) == len(reasons), f"expected {reasons}; found {[text[:500] for text in texts]}")


def kill_in_the_middle(stead: Stead, connector: Connector, proxy: Proxy, stream: Stream, before: int) -> None:
    """Kills the connector when Stead has more than `before` records, and the proxy holds others for ever."""
    connector.wait_until("a part is in Stead", lambda: stead.count(stream) > before and proxy.requests.holder())
    connector.kill()


def interrupted_copy_fits_the_stream(server: PostgresServer, stead: Stead) -> None:
    """The copy has the rows at the slot's position, and the stream has each later change."""
    stream = new_table(server, stead, "staged", "(key text primary key, version int)")
    server.sql("insert into staged values ('a', 1), ('b', 1), ('c', 1)")
    server.administer(
        "create function hold() returns event_trigger language plpgsql "
        "as $$ begin perform pg_advisory_xact_lock(7) where current_query() ~ 'staged'; end $$",
        "create event trigger hold on ddl_command_end when tag in ('CREATE TABLE AS') execute function hold()",
    )

    def start_until_held() -> None:
        server.sql("select pg_advisory_lock(7)")
        connector.start()
        waiting = "select from pg_locks where locktype = 'advisory' and objid = 7 and not granted"
        connector.wait_until("the copy is under way", lambda: server.sql(waiting))

    with source(server, stead, stream) as connector:
        start_until_held()
        server.sql("update staged set version = 2 where key = 'a'; delete from staged where key = 'c'")
        connector.kill()
        server.kill()
        server.start()
        start_until_held()
        server.sql("update staged set version = 3 where key = 'a'; delete from staged where key = 'b'")
        connector.kill()
        connector.start()
        wait_for_log(connector, "another instance")
        connector.kill()
        server.sql("select pg_advisory_unlock(7)")
        copy = "select to_regclass('stead_state.copy_staged')"
        server.wait_until("the server has finished the copy alone", lambda: server.value(copy))
        connector.start()
        copied: list[Record] = [{"key": "a", "version": 2}, {"key": "b", "version": 1}]
        require_records(stead, connector, stream, [*copied, {"key": "a", "version": 3}, {"key": "b"}])
    server.administer("drop event trigger hold")


def instance_frozen_in_its_first_start_stands_by(server: PostgresServer, stead: Stead) -> None:
    """It wakes up with the snapshot of a slot that another instance has replaced."""
    stream = new_table(server, stead, "raced", "(key text primary key)")
    part = server.source_part(stream, {})
    first, second = (stead.connector(Direction.SOURCE, stream, part, timeout_s=4) for _ in range(2))
    with first, second:
        with server.connect() as running:
            running.execute("begin; insert into raced values ('a')")
            first.start()
            waiting = "select from pg_locks where locktype = 'transactionid' and not granted"
            first.wait_until("the new slot waits for the transaction", lambda: server.sql(waiting))
            first.freeze()
        server.sql("insert into raced values ('b')")
        second.start()
        require_records(stead, second, stream, [{"key": key} for key in "ab"])
        first.thaw()
        wait_for_log(first, "is active for PID")
        second.kill()
        server.sql("insert into raced values ('c')")
        require_records(stead, first, stream, [{"key": key} for key in "abc"])


def copy_and_large_transaction_continue_after_a_kill(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "large")
    sent = list(numbered(0, 2 * LARGE + 1))
    ingress = [stead.running().ingress]
    server.copy(stream, sent[:LARGE])
    with Proxy(ingress) as first, Proxy(ingress) as second:
        first.requests.shut(LARGE - 1)
        with source(server, stead, stream, port=first.port) as connector:
            connector.start()
            kill_in_the_middle(stead, connector, first, stream, 0)
        server.copy(stream, sent[LARGE:-1])
        second.requests.shut(2 * LARGE - 1)
        with source(server, stead, stream, port=second.port) as connector:
            connector.start()
            kill_in_the_middle(stead, connector, second, stream, LARGE)
        require(stead.count(stream) < 2 * LARGE, "the transaction was not interrupted")
        server.copy(stream, sent[-1:])
        with source(server, stead, stream) as connector:
            connector.start()
            require_once(stead, connector, stream, sent)
            is_dropped = "select to_regclass('stead_state.copy_large') is null"
            connector.wait_until("the copy's table is dropped", lambda: server.value(is_dropped))


def transaction_that_commits_late_is_not_skipped(server: PostgresServer, stead: Stead) -> None:
    """Its change lies before a position that the connector has confirmed."""
    stream = new_table(server, stead, "overlapping", "(key text primary key)")
    with source(server, stead, stream) as connector, server.connect() as late:
        start_streaming(server, connector, stream)
        late.execute("begin; insert into overlapping values ('late')")
        late.execute("savepoint s; insert into overlapping values ('undone'); rollback to s")
        server.sql("insert into overlapping values ('early')")
        require_records(stead, connector, stream, [{"key": "early"}])
        stop(server, connector, stream)
        late.execute("commit")
        connector.start()
        require_records(stead, connector, stream, [{"key": "early"}, {"key": "late"}])


# The type of a column, a literal, and the value in Stead.
VALUES: list[tuple[str, str, object]] = [
    ("bigint", "9223372036854775807", 9223372036854775807),
    ("numeric", "0.00000000000000006938893903907228", Decimal("0.00000000000000006938893903907228")),
    ("float8", "-216237.00000035969", Decimal("-216237.0000003597")),
    ("float8", "'NaN'", "NaN"),
    ("numeric", "'-Infinity'", "-Infinity"),
    ("timestamptz", "'2024-10-17 13:13:43.117115+02'", "2024-10-17T11:13:43.117115Z"),
    ("timestamp", "'-infinity'", "-infinity"),
    ("date", "'2024-02-01'", "2024-02-01"),
    ("interval", "'1 day 2 hours'", "P1DT2H"),
    ("text", "'007'", "007"),
    ("text", "null", None),
    ("boolean", "true", True),
    ("bytea", r"'\x00ff'", r"\x00ff"),
    ("json", "'{\"a\":\n [1]}'", {"a": [1]}),
    ("int[]", "'{{1,NULL},{3,4}}'", [[1, None], [3, 4]]),
    ("mood[]", "'{\"so, so\"}'", ["so, so"]),
    ("cents", "5", 5),
]


def copy_and_stream_have_the_same_exact_values(server: PostgresServer, stead: Stead) -> None:
    server.sql("create type mood as enum ('so, so'); create domain cents as bigint")
    columns = "".join(f", c{index} {kind}" for index, (kind, _, _) in enumerate(VALUES))
    stream = new_table(server, stead, "typed", f"(key text primary key{columns})")
    literals = ", ".join(literal for _, literal, _ in VALUES)
    server.sql(f"insert into typed values ('copied', {literals})")
    options = "-cdatestyle%3DGerman%20-ctimezone%3DAsia/Tokyo%20-cextra_float_digits%3D-5%20-cbytea_output%3Descape"
    with source(server, stead, stream, {"url": f"{server.url()}?options={options}"}) as connector:
        start_streaming(server, connector, stream)
        server.sql(f"insert into typed values ('streamed', {literals})")
        connector.wait_until("both rows are in Stead", lambda: stead.count(stream) == 2)
    page = request(stead.running().ingress, "GET", "/events/typed?cursor=first")[1]
    found = {event["body"].pop("key"): event["body"] for event in json.loads(page, parse_float=Decimal)["events"]}
    expected = {f"c{index}": value for index, (_, _, value) in enumerate(VALUES)}
    require(found == {"copied": expected, "streamed": expected}, f"found {found}")


def unchanged_large_value_and_truncate_are_never_silent(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "toasted", "(key text primary key, version int, text text)")
    server.sql("alter table toasted alter text set storage external")
    text = "x" * 10_000
    with with_dead_letters(stead, source(server, stead, stream), "toastedrefused") as connector:
        start_streaming(server, connector, stream)
        server.sql(f"insert into toasted values ('a', 1, '{text}'); update toasted set version = 2")
        server.sql("alter table toasted replica identity full; update toasted set version = 3")
        server.sql("alter table toasted alter text set storage extended")
        server.sql(f"insert into toasted values ('huge', 1, repeat('x', {65 << 20}))")
        server.sql("truncate toasted; insert into toasted values ('a', 4, null)")
        versions = [(1, text), (3, text), (4, None)]
        require_records(stead, connector, stream, [{"key": "a", "version": n, "text": t} for n, t in versions])
        reasons = ["unchanged value of `text`", "more than 64 MiB", "was truncated"]
        require_dead_letters(stead, connector, "toastedrefused", reasons)


def partitions_and_changed_keys_arrive(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "parted", "(key text primary key) partition by list (key)")
    server.sql("create table parted_ab partition of parted for values in ('a', 'b')")
    server.sql("create table parted_rest partition of parted default; insert into parted values ('a')")
    with source(server, stead, stream) as connector:
        connector.file.write_text(
            connector.file.read_text().replace(
                'key = "{key}"', 'key = "{@key}"\nfields = { key = "{key}", did = "{@operation}" }'
            )
        )
        start_streaming(server, connector, stream)
        server.sql("update parted set key = 'b'; update parted set key = 'c'")
        server.sql("update parted set key = key")
        expected: list[Record] = [{"key": key, "did": did} for key in "ab" for did in ("insert", "delete")]
        expected += [{"key": "c", "did": "insert"}, {"key": "c", "did": "update"}]
        require_records(stead, connector, stream, expected)


def template_needs_its_column_and_new_columns_arrive(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "widened", "(id text primary key)")
    server.sql("insert into widened values ('a')")
    with source(server, stead, stream) as connector:
        require_check(connector, False, "uses {key}")
        connector.start()
        require_exit(connector, "uses {key}")
        server.sql("alter table widened rename id to key")
        start_streaming(server, connector, stream)
        server.sql("alter table widened add n int; update widened set n = 1")
        require_records(stead, connector, stream, [{"key": "a"}, {"key": "a", "n": 1}])


def table_without_identity_stays_writable(server: PostgresServer, stead: Stead) -> None:
    """PostgreSQL refuses the application's updates of such a table if a publication has them."""
    stream = new_table(server, stead, "keyless", "(key text)")
    with source(server, stead, stream) as connector:
        connector.start()
        require_exit(connector, "no primary key")
    with source(server, stead, stream, {"operations": ["insert"]}) as connector:
        require_check(connector, True, "the first start creates the slot")
        require(not server.sql("select from pg_publication where pubname ~ 'keyless'"), "a publication is left")
        start_streaming(server, connector, stream)
        server.sql("insert into keyless values ('a'); update keyless set key = 'b'; insert into keyless values ('c')")
        require_records(stead, connector, stream, [{"key": "a"}, {"key": "c"}])


def lost_slot_or_publication_ends_the_connector(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "gaps", "(key text primary key)")
    drop_slot = "select pg_drop_replication_slot('stead_gaps')"
    with source(server, stead, stream) as connector:
        start_streaming(server, connector, stream)
        server.sql("insert into gaps values ('a')")
        require_records(stead, connector, stream, [{"key": "a"}])
        stop(server, connector, stream)
        server.sql(drop_slot)
        server.sql("insert into gaps values ('b')")
        require_check(connector, False, "does not exist any more")
        server.sql("select pg_create_logical_replication_slot('stead_gaps', 'pgoutput')")
        connector.start()
        require_exit(connector, "created again")
        # As the message says. The rows of the new copy must not count as duplicates.
        server.sql(drop_slot)
        server.sql("delete from stead_state.sources where connector = 'gaps'")
        connector.start()
        require_records(stead, connector, stream, [{"key": key} for key in "aab"])
        server.sql("insert into gaps values ('c'); alter publication stead_gaps drop table gaps")
        require_exit(connector, "does not have the table")
        server.administer("alter system set max_slot_wal_keep_size = 0", "select pg_reload_conf()")
        server.administer(*["select pg_switch_wal()", "checkpoint"] * 3)
        server.administer("alter system reset max_slot_wal_keep_size", "select pg_reload_conf()")
        require_check(connector, False, "was invalidated")


def idle_source_frees_the_wal_and_lets_the_server_stop(server: PostgresServer, stead: Stead) -> None:
    stream = new_table(server, stead, "idle", "(key text primary key)")
    with source(server, stead, stream) as connector:
        start_streaming(server, connector, stream)
        with server.connect(ADMINISTRATOR, "postgres") as elsewhere:
            elsewhere.execute("create table busy as select generate_series(1, 10000)")
        end = server.value("select pg_current_wal_flush_lsn()")
        query = f"select confirmed_flush_lsn >= '{end}' from pg_replication_slots where slot_name = 'stead_idle'"
        connector.wait_until("the slot has passed another database's WAL", lambda: server.value(query))
        assert server.child
        server.child.send_signal(signal.SIGINT)
        require(server.wait() == 0, "the fast shutdown has failed")
        server.kill()
        server.start()
        server.sql("insert into idle values ('a')")
        require_records(stead, connector, stream, [{"key": "a"}])


CHECKS = [
    interrupted_copy_fits_the_stream,
    instance_frozen_in_its_first_start_stands_by,
    copy_and_large_transaction_continue_after_a_kill,
    transaction_that_commits_late_is_not_skipped,
    copy_and_stream_have_the_same_exact_values,
    unchanged_large_value_and_truncate_are_never_silent,
    partitions_and_changed_keys_arrive,
    template_needs_its_column_and_new_columns_arrive,
    table_without_identity_stays_writable,
    lost_slot_or_publication_ends_the_connector,
    idle_source_frees_the_wal_and_lets_the_server_stop,
]
