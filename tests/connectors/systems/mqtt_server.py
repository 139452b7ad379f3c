"""A process of `mosquitto`, with its own command-line clients."""

import getpass
import json
import os
import shutil
import signal
from collections.abc import Sequence
from pathlib import Path

from connectors.process import Process, free_port, is_listening, run
from connectors.records import Record
from connectors.systems.broker_checks import encode

# Far fewer than there are packet ids, which `mosquitto_pub` assigns at once.
PUBLISH_LINES_MAX = 20_000


class Mosquitto(Process):
    """Writes its sessions and retained messages to disk only in `save`. `kill` loses all that has happened since."""

    def __init__(self, directory: Path, name: str, settings: str = "allow_anonymous true", login: Sequence[str] = ()):
        """`login` has the options with which the clients connect."""
        self.port, self.database = free_port(), directory / f"{name}.db"
        self.url = f"mqtt://127.0.0.1:{self.port}"
        self.client_options = ["-h", "127.0.0.1", "-p", str(self.port), "-V", "5", "-q", "1", *login]
        lines = [
            f"user {getpass.getuser()}",
            "persistence true",
            f"persistence_location {directory}/",
            f"persistence_file {self.database.name}",
            "autosave_interval 0",
            "max_queued_messages 10000000",
            "set_tcp_nodelay true",
            f"listener {self.port} 127.0.0.1",
            settings,
        ]
        file = directory / f"{name}.conf"
        file.write_text("\n".join(lines) + "\n")
        program = shutil.which("mosquitto") or "/usr/sbin/mosquitto"
        super().__init__([program, "-c", file], directory / f"{name}.log")

    def start(self) -> None:
        super().start()
        self.wait_until("mosquitto listens", lambda: is_listening(self.port))

    def save(self) -> None:
        """Returns when the broker has replaced its file."""

        def version() -> object:
            return self.database.exists() and self.database.stat().st_mtime_ns

        assert self.child
        before = version()
        self.child.send_signal(signal.SIGUSR1)
        self.wait_until("mosquitto has saved its state", lambda: version() != before)

    def subscriber_command(self, client_id: str, topic: str) -> list[str]:
        """A subscriber whose session never expires."""
        return ["mosquitto_sub", *self.client_options, "-i", client_id, "-c", "-x", "4294967295", "-t", topic]

    def create_session(self, client_id: str, topic: str) -> None:
        run([*self.subscriber_command(client_id, topic), "-E"])

    def publish(self, topic: str, records: Sequence[Record], *options: str) -> None:
        """Returns when the broker has acknowledged all records."""
        for start in range(0, len(records), PUBLISH_LINES_MAX):
            lines = b"".join(encode(record) + b"\n" for record in records[start : start + PUBLISH_LINES_MAX])
            run(["mosquitto_pub", *self.client_options, "-t", topic, "-l", *options], stdin=lines.decode())


class Subscriber(Process):
    """`mosquitto_sub` in a persistent session. It prints each message to its log."""

    def __init__(self, broker: Mosquitto, name: str) -> None:
        broker.create_session(f"reader-{name}", f"{name}/#")
        command = [*broker.subscriber_command(f"reader-{name}", f"{name}/#"), "-F", r"message\t%t\t%p"]
        super().__init__(command, broker.log.with_name(f"reader-{name}.txt"))
        self.offset = 0
        self.lines: list[bytes] = []

    def end(self) -> None:
        """Kills the client, and removes an unfinished line. The broker sends that message again."""
        self.kill()
        self.count()
        os.truncate(self.log, self.offset)

    def count(self) -> int:
        with open(self.log, "rb") as output:
            output.seek(self.offset)
            for line in output:
                if line.endswith(b"\n"):
                    self.offset += len(line)
                    self.lines += [line] if line.startswith(b"message\t") else []
        return len(self.lines)

    def topics(self) -> set[str]:
        self.count()
        return {line.split(b"\t")[1].decode() for line in self.lines}

    def records(self) -> list[Record]:
        self.count()
        return [json.loads(line.split(b"\t")[2]) for line in self.lines]
