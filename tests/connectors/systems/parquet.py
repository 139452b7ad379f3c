"""The Parquet sink, with MinIO and with a directory. pyarrow reads the files."""

import json
import os
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial, update_wrapper
from pathlib import Path

import pyarrow
import pyarrow.fs
import pyarrow.parquet

from connectors.driver import Direction, Driver
from connectors.http_client import request
from connectors.process import ROOT, Process, free_port
from connectors.records import Guarantee, Record, Stream
from connectors.stead import Stead
from connectors.systems import parquet_checks

BUCKET = "lake"
USER, PASSWORD = "stead", "secret-of-the-lake"
REGION = "us-east-1"
TYPES = {int: "integer", str: "string"}
# Small and young files, so that faults meet many commits.
FILE_SIZE, FILE_AGE = "1MiB", "200ms"
CLIENT_ROWS_PER_FILE = 50_000


class DirectoryDriver(Driver):
    name = "parquet-directory"
    guarantees = {Direction.SINK: Guarantee.ONCE}
    client_names = {Direction.SINK: "pyarrow"}

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.root = str(directory / BUCKET)
        self.files: pyarrow.fs.FileSystem = pyarrow.fs.LocalFileSystem()
        # The rows of each file that `count` has seen. A published file never changes.
        self.rows: dict[str, int] = {}

    def start(self) -> None:
        (self.directory / BUCKET).mkdir(exist_ok=True)

    def location(self, stream: Stream) -> str:
        return f"{self.root}/{stream.name}"

    def create(self, direction: Direction, stream: Stream) -> str:
        columns = "".join(f'{name} = "{TYPES[kind]}"\n' for name, kind in stream.fields.items())
        return (
            f'[to.parquet]\nlocation = "{self.location(stream)}"\nfile-size = "{FILE_SIZE}"\nfile-age = "{FILE_AGE}"\n'
            f"[to.parquet.columns]\n{columns}"
        )

    def published(self, stream: Stream) -> list[str]:
        selector = pyarrow.fs.FileSelector(f"{self.root}/{stream.name}/data", allow_not_found=True)
        return sorted(file.path for file in self.files.get_file_info(selector))

    def count(self, stream: Stream) -> int:
        paths = self.published(stream)
        for path in paths:
            if path not in self.rows:
                self.rows[path] = pyarrow.parquet.read_metadata(path, filesystem=self.files).num_rows
        return sum(self.rows[path] for path in paths)

    def read(self, stream: Stream) -> Iterable[Record]:
        """Reads the whole location as the guide does, without regard to manifests."""
        if not self.published(stream):
            return
        table = pyarrow.parquet.read_table(f"{self.root}/{stream.name}", filesystem=self.files)
        for batch in table.drop_columns("time").to_batches():
            for row in batch.to_pylist():
                record, data = {name: row[name] for name in stream.fields}, json.loads(row["data"])
                key = str(record[stream.key])
                expected = (f"{stream.name}/{key}", key, stream.event, record)
                found = (row["entity"], row["id"], row["event"], {name: data.get(name) for name in stream.fields})
                yield record if found == expected else row

    def client_rate(self, direction: Direction, stream: Stream, records: Sequence[Record]) -> float:
        self.files.create_dir(f"{self.root}/{stream.name}")
        # The first conversion loads further modules.
        pyarrow.Table.from_pylist(list(records[:1]))
        start = time.monotonic()
        for first in range(0, len(records), CLIENT_ROWS_PER_FILE):
            rows = [record | {"data": json.dumps(record)} for record in records[first : first + CLIENT_ROWS_PER_FILE]]
            path = f"{self.root}/{stream.name}/{first}.parquet"
            pyarrow.parquet.write_table(pyarrow.Table.from_pylist(rows), path, filesystem=self.files)
            if not self.server:
                with open(path, "rb") as file:
                    os.fsync(file.fileno())
        return len(records) / (time.monotonic() - start)

    def checks(self) -> Sequence[Callable[[Stead], None]]:
        return [parquet_checks.readers_get_exact_values_and_the_rest_are_dead_letters]


class S3Driver(DirectoryDriver):
    name = "parquet-s3"

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.root, self.port = BUCKET, free_port()
        # No client may find another server or other credentials, or ask an instance metadata service for them.
        for name in [name for name in os.environ if name.startswith("AWS_")]:
            del os.environ[name]
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        self.files = pyarrow.fs.S3FileSystem(
            access_key=USER, secret_key=PASSWORD, region=REGION, endpoint_override=f"http://127.0.0.1:{self.port}"
        )
        program = ROOT / "target" / "tools" / "bin" / "minio"
        self.server = Process(
            [program, "--certs-dir", "certs", "server", "--address", f"127.0.0.1:{self.port}", "objects"],
            directory / "minio.log",
            {"CI": "on", "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
            | {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD},
        )

    def start(self) -> None:
        assert self.server
        (self.directory / "objects" / BUCKET).mkdir(parents=True, exist_ok=True)
        self.server.start()
        self.server.wait_until("MinIO is ready", lambda: request(self.port, "GET", "/minio/health/cluster")[0] == 200)

    def variables(self) -> Mapping[str, str]:
        return {
            "AWS_ENDPOINT": f"http://127.0.0.1:{self.port}",
            "AWS_REGION": REGION,
            "AWS_ACCESS_KEY_ID": USER,
            "AWS_SECRET_ACCESS_KEY": PASSWORD,
        }

    def location(self, stream: Stream) -> str:
        return f"s3://{BUCKET}/{stream.name}"

    def checks(self) -> Sequence[Callable[[Stead], None]]:
        return [update_wrapper(partial(check, self), check) for check in parquet_checks.S3_CHECKS]


DRIVERS = [S3Driver, DirectoryDriver]
