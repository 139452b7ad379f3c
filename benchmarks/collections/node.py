"""The process of a node of any system, and requests to it."""

import contextlib
import http.client
import json
import os
import socket
import subprocess
from pathlib import Path
from typing import Any

from deadline import BenchmarkError

RESPONSE_TIMEOUT_S = 5
LOG_TAIL_LINES = 15


class Node:
    """A process that serves collections at `port`, and its status at `admin_port`, once it is started."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.port, self.admin_port, self.cluster_port = free_ports(3)
        self.process: subprocess.Popen[bytes] | None = None
        self.connections: dict[int, http.client.HTTPConnection] = {}

    def start(self, command: list[str]) -> None:
        self.directory.mkdir()
        with open(self.directory / "log", "wb") as log:
            self.process = subprocess.Popen(command, cwd=self.directory, env=environment(), stdout=log, stderr=log)

    def stop(self) -> None:
        for connection in self.connections.values():
            connection.close()
        if self.process:
            self.process.kill()
            self.process.wait()

    def request(self, method: str, path: str, body: str | None = None, port: int | None = None) -> tuple[int, bytes]:
        """Returns the status and the body. The connection stays open for the next request."""
        if self.process and self.process.poll() is not None:
            raise BenchmarkError(f"{self.directory.name} has exited with the status {self.process.returncode}")
        port = port or self.port
        try:
            return self.exchange(port, method, path, body)
        except (BrokenPipeError, ConnectionResetError):
            # Servers close idle connections.
            return self.exchange(port, method, path, body)

    def exchange(self, port: int, method: str, path: str, body: str | None) -> tuple[int, bytes]:
        if port not in self.connections:
            self.connections[port] = http.client.HTTPConnection("127.0.0.1", port, timeout=RESPONSE_TIMEOUT_S)
        connection = self.connections[port]
        try:
            # As bytes, the body is sent together with the head.
            connection.request(method, path, body and body.encode(), {"content-type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read()
        except OSError:
            connection.close()
            raise

    def call(self, method: str, path: str, body: str | None = None, port: int | None = None) -> Any:
        """Returns the JSON of a response that must be successful."""
        status, response = self.request(method, path, body, port)
        if status >= 300:
            raise BenchmarkError(f"{method} {path} has the status {status}: {response.decode(errors='replace')}")
        return json.loads(response or "null")

    def resident_bytes(self) -> int:
        assert self.process
        return int(Path(f"/proc/{self.process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def log_tail(self) -> str:
        return "\n".join((self.directory / "log").read_text(errors="replace").splitlines()[-LOG_TAIL_LINES:])


def environment() -> dict[str, str]:
    """The environment without Stead's settings, which could lead to another cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("STEAD_")}


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [listener.getsockname()[1] for listener in listeners]
