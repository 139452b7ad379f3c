"""PostgreSQL. psql reads what a sink has written, and psycopg writes for a source."""

import functools
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from psycopg.sql import quote

from connectors.driver import Direction, Driver
from connectors.process import run
from connectors.records import Guarantee, Record, Stream
from connectors.stead import Stead
from connectors.systems import postgres_logins, postgres_sink_checks, postgres_source_checks
from connectors.systems.broker_checks import PASSWORD
from connectors.systems.postgres_server import PostgresServer, column_list, program
from connectors.waiting import require

TRANSACTION_ROWS = 1000


class Postgres(Driver):
    name = "postgres"
    guarantees = {Direction.SOURCE: Guarantee.ONCE, Direction.SINK: Guarantee.ONCE}
    client_names = {Direction.SOURCE: "pg_recvlogical", Direction.SINK: "psql, 1,000 inserts a request"}

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.server = self.postgres = PostgresServer(directory)
        # For each sink's table, the rows that were counted, and the arrival of the last.
        self.counted: dict[str, tuple[int, int]] = {}

    def start(self) -> None:
        self.postgres.start()

    def create(self, direction: Direction, stream: Stream) -> str:
        if direction is Direction.SOURCE:
            self.postgres.create_source_table(stream)
            return self.postgres.source_part(stream, {})
        self.postgres.create_sink_table(stream)
        return self.postgres.sink_part(stream, {})

    def produce(self, stream: Stream, records: Sequence[Record]) -> None:
        self.postgres.copy(stream, records)

    def count(self, stream: Stream) -> int:
        rows, last = self.counted.get(stream.name, (0, 0))
        query = f"select count(*), coalesce(max(arrival), {last}) from {stream.name} where arrival > {last}"
        new_rows, last = self.postgres.sql(query)[0]
        self.counted[stream.name] = (rows + new_rows, last)
        return int(rows + new_rows)

    def read(self, stream: Stream) -> Iterable[Record]:
        return self.postgres.read(stream)

    def client_rate(self, direction: Direction, stream: Stream, records: Sequence[Record]) -> float:
        self.create(direction, stream)
        measure = self.time_receiving if direction is Direction.SOURCE else self.time_inserting
        return len(records) / measure(stream, records)

    def time_receiving(self, stream: Stream, records: Sequence[Record]) -> float:
        name, output = stream.name, self.directory / "received"
        self.postgres.sql(f"create publication {name} for table {name}")
        self.postgres.sql(f"select pg_create_logical_replication_slot('{name}', 'pgoutput')")
        for first in range(0, len(records), TRANSACTION_ROWS):
            self.produce(stream, records[first : first + TRANSACTION_ROWS])
        end = self.postgres.value("select pg_current_wal_flush_lsn()")
        options = [f"--slot={name}", "--start", f"--endpos={end}", "--no-loop", f"--file={output}"]
        options += ["--fsync-interval=0", "--option=proto_version=1", f"--option=publication_names={name}"]
        start = time.monotonic()
        run([program("pg_recvlogical"), f"--dbname={self.postgres.url()}", *options], {"PGPASSWORD": PASSWORD})
        seconds = time.monotonic() - start
        require(records[-1]["text"].encode() in output.read_bytes(), "pg_recvlogical lacks the last record")
        output.unlink()
        is_active = f"select active from pg_replication_slots where slot_name = '{name}'"
        self.postgres.wait_until("the slot is free", lambda: not self.postgres.value(is_active))
        self.postgres.sql(f"select pg_drop_replication_slot('{name}')")
        return seconds

    def time_inserting(self, stream: Stream, records: Sequence[Record]) -> float:
        rows = (", ".join(quote(record[name]) for name in stream.fields) for record in records)
        inserts = [f"insert into {stream.name} ({column_list(stream)}) values ({row})" for row in rows]
        # psql sends statements that are joined by `\;` as one request, which is one transaction.
        groups = (inserts[first : first + TRANSACTION_ROWS] for first in range(0, len(inserts), TRANSACTION_ROWS))
        script = "".join("\\;".join(group) + ";\n" for group in groups)
        start = time.monotonic()
        self.postgres.psql(script)
        return time.monotonic() - start

    def checks(self) -> Sequence[Callable[[Stead], None]]:
        checks = [*postgres_source_checks.CHECKS, *postgres_sink_checks.CHECKS, *postgres_logins.CHECKS]
        return [functools.update_wrapper(functools.partial(check, self.postgres), check) for check in checks]


DRIVERS = [Postgres]
