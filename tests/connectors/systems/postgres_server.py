"""A PostgreSQL server on loopback, with psql and psycopg as its clients."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import psycopg

from connectors.process import Process, free_port, run
from connectors.records import Record, Stream
from connectors.systems.broker_checks import PASSWORD, table
from connectors.waiting import Failure

# PostgreSQL refuses to run as root.
SYSTEM_USER = "postgres" if os.geteuid() == 0 else None
# The connector's role owns the database and may replicate, but is no superuser.
ADMINISTRATOR, ROLE, DATABASE = "administrator", "stead", "shop"
SQL_TYPES = {int: "bigint", str: "text"}

SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
dynamic_shared_memory_type = mmap
wal_level = logical
max_replication_slots = 40
"""


def program(name: str) -> Path:
    """A program of the newest version that Debian has installed."""
    found = sorted(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))
    if not found:
        raise Failure(f"PostgreSQL's {name} is not installed")
    return found[-1]


def column_list(stream: Stream) -> str:
    return ", ".join(f'"{name}"' for name in stream.fields)


def column_definitions(stream: Stream) -> str:
    return ", ".join(f'"{name}" {SQL_TYPES[kind]}' for name, kind in stream.fields.items())


class PostgresServer(Process):
    def __init__(self, directory: Path) -> None:
        self.port, self.data = free_port(), directory / "data"
        command: list[str | Path] = [program("postgres"), "-D", self.data, "-p", str(self.port)]
        super().__init__(command, directory / "postgres.log", user=SYSTEM_USER)
        self.connection: psycopg.Connection[Any] | None = None

    def start(self) -> None:
        is_new = not self.data.exists()
        if is_new:
            self.create_files()
        super().start()
        self.wait_until("PostgreSQL serves", self.serves)
        if is_new:
            with self.connect(ADMINISTRATOR, "postgres") as connection:
                connection.execute(f"create role {ROLE} login replication password '{PASSWORD}'")
                connection.execute(f"create database {DATABASE} owner {ROLE}")

    def create_files(self) -> None:
        self.data.mkdir(mode=0o700)
        if SYSTEM_USER:
            shutil.chown(self.data, SYSTEM_USER)
        password_file = self.data.with_name("password")
        password_file.write_text(f"{PASSWORD}\n")
        password_file.chmod(0o644)
        options = [f"--username={ADMINISTRATOR}", f"--pwfile={password_file}", "--auth=scram-sha-256", "--no-sync"]
        run([program("initdb"), *options, "--encoding=UTF8", "--locale=C", self.data], user=SYSTEM_USER)
        with open(self.data / "postgresql.conf", "a") as settings:
            settings.write(SETTINGS)

    def serves(self) -> bool:
        try:
            self.connect(ADMINISTRATOR, "postgres").close()
        except psycopg.OperationalError:
            return False
        return True

    def kill(self) -> None:
        """Also removes the server's segment of shared memory, which would outlive the test."""
        was_running = self.is_running()
        super().kill()
        if self.connection:
            self.connection.close()
        lock_file = self.data / "postmaster.pid"
        if was_running and lock_file.exists():
            for line in lock_file.read_text().splitlines()[6:7]:
                subprocess.run(["ipcrm", "--shmem-id", line.split()[-1]], capture_output=True)

    def url(self, user: str = ROLE, database: str = DATABASE) -> str:
        return f"postgresql://{user}@127.0.0.1:{self.port}/{database}"

    def connect(self, user: str = ROLE, database: str = DATABASE) -> psycopg.Connection[Any]:
        return psycopg.connect(self.url(user, database), password=PASSWORD, autocommit=True, prepare_threshold=None)

    def client(self) -> psycopg.Connection[Any]:
        """The connection that lasts until the server is killed."""
        if not self.connection or self.connection.closed:
            self.connection = self.connect()
        return self.connection

    def sql(self, statements: str) -> list[tuple[Any, ...]]:
        """Runs statements as one transaction, and returns the rows of the first."""
        cursor = self.client().execute(statements)
        return cursor.fetchall() if cursor.description is not None else []

    def value(self, query: str) -> Any:
        return self.sql(query)[0][0]

    def administer(self, *statements: str) -> None:
        with self.connect(ADMINISTRATOR) as connection:
            for statement in statements:
                connection.execute(statement)

    def psql(self, script: str) -> str:
        options = ["--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set=ON_ERROR_STOP=1"]
        variables = {"PGPASSWORD": PASSWORD, "PGCLIENTENCODING": "UTF8"}
        return run([program("psql"), *options, self.url()], variables, script)

    def create_source_table(self, stream: Stream) -> None:
        """The first copy has the order of the primary key."""
        self.sql(f"create table {stream.name} ({column_definitions(stream)}, primary key (serial))")

    def create_sink_table(self, stream: Stream) -> None:
        """No field is unique, so a repeated event would become another row."""
        arrival = "arrival bigint generated always as identity primary key"
        self.sql(f"create table {stream.name} ({arrival}, {column_definitions(stream)})")

    def copy(self, stream: Stream, records: Iterable[Record]) -> None:
        """Inserts rows in one transaction. Many rows of a `COPY` share one position in the WAL."""
        with self.client().cursor().copy(f"copy {stream.name} ({column_list(stream)}) from stdin") as copy:
            for record in records:
                copy.write_row([record[name] for name in stream.fields])

    def read(self, stream: Stream) -> list[Record]:
        """The rows of a sink's table."""
        rows = self.psql(f"select to_jsonb(t) - 'arrival' from {stream.name} t order by arrival")
        return [json.loads(row) for row in rows.splitlines()]

    def source_part(self, stream: Stream, keys: dict[str, object]) -> str:
        return table("from.postgres", self.login() | {"table": stream.name} | keys)

    def sink_part(self, stream: Stream, keys: dict[str, object]) -> str:
        values = ", ".join(f":{name}" for name in stream.fields)
        insert = f"insert into {stream.name} ({column_list(stream)}) values ({values});"
        return table("to.postgres", self.login() | {"sql": f"-- on: {stream.name}/{stream.event}\n{insert}"} | keys)

    def login(self) -> dict[str, object]:
        return {"url": self.url(), "password": {"file": self.data.with_name("password")}}
