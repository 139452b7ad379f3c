"""A process of `stead-connect`."""

import json
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Self

from connectors.driver import Direction
from connectors.http_client import request
from connectors.process import Process, environment, free_port
from connectors.records import Stream
from connectors.waiting import TIMEOUT_S


class Connector(Process):
    """An instance with its own file and log. It is killed at the end of a `with` block."""

    def __init__(self, program: Path, file: Path, variables: Mapping[str, str] | None) -> None:
        self.program, self.file, self.port = program, file, free_port()
        super().__init__([program, file, "--listen", f"127.0.0.1:{self.port}"], file.with_suffix(".log"), variables)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def check(self) -> tuple[int, str]:
        """The exit status and the output of `--check`."""
        done = subprocess.run(
            [self.program, self.file, "--check"],
            env=environment(self.variables),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT_S,
        )
        return done.returncode, done.stdout

    def wait_ready(self) -> None:
        self.wait_until(f"{self.file.stem} is ready", lambda: request(self.port, "GET", "/readyz")[0] == 200)

    def metrics(self) -> str:
        return request(self.port, "GET", "/metrics")[1].decode()


def stead_part(direction: Direction, stream: Stream, ports: list[int], timeout_s: int | None) -> str:
    """The part of a connector's file that precedes the table of the other system."""
    lines = [f'name = "{stream.name}"']
    if timeout_s:
        lines.append(f'timeout = "{timeout_s}s"')
    lines += ["[stead]", f"url = {json.dumps([f'http://127.0.0.1:{port}' for port in ports])}"]
    if direction is Direction.SOURCE:
        lines += ["[to.stead]", f'topic = "{stream.name}"', f'key = "{{{stream.key}}}"']
    else:
        lines += ["[from.stead]", f'type = "{stream.name}"', f'events = ["{stream.event}"]', 'start = "beginning"']
    return "\n".join(lines) + "\n"
