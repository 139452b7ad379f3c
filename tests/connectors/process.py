"""The processes of servers, nodes and connectors."""

import contextlib
import os
import random
import signal
import socket
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import psutil

from connectors.waiting import TIMEOUT_S, Failure, wait_until

ROOT = Path(__file__).resolve().parents[2]
# Below the ports of outgoing connections, which could otherwise take the port of a server while it is down.
PORTS = range(12_000, 18_000)

Command = Sequence[str | Path]

_reservations: list[socket.socket] = []


class Process:
    """A program with all its descendants. It can be started again, and appends its output to `log`."""

    def __init__(
        self, command: Command, log: Path, variables: Mapping[str, str] | None = None, user: str | None = None
    ) -> None:
        self.command, self.log, self.variables, self.user = command, log, variables, user
        self.child: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        with open(self.log, "ab") as output:
            self.child = subprocess.Popen(
                self.command,
                cwd=self.log.parent,
                env=environment(self.variables),
                user=self.user,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )

    def is_running(self) -> bool:
        return self.child is not None and self.child.poll() is None

    def require_running(self) -> None:
        if not self.is_running():
            raise Failure(f"the process of {self.log.name} has exited:\n{self.output()[-2000:]}")

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        """Like `waiting.wait_until`, but fails at once if the process exits."""

        def holds() -> object:
            self.require_running()
            return condition()

        wait_until(what, holds)

    def wait(self) -> int:
        """Waits for the exit, and returns its status."""
        assert self.child
        return self.child.wait(TIMEOUT_S)

    def stop(self) -> int:
        """Sends SIGTERM, and returns the exit status."""
        assert self.child
        self.child.terminate()
        return self.wait()

    def kill(self) -> None:
        """Sends SIGKILL, and waits until all processes are gone. Does nothing if the program doesn't run."""
        family = self.freeze()
        send(family, signal.SIGKILL)
        if self.child:
            self.child.wait()
        wait_until("the killed processes are gone", lambda: not any(map(is_alive, family)))

    def freeze(self) -> list[psutil.Process]:
        """Sends SIGSTOP, and returns the processes. The parent is first, so that it starts no further child."""
        send(self.family()[:1], signal.SIGSTOP)
        family = self.family()
        send(family, signal.SIGSTOP)
        return family

    def thaw(self) -> None:
        send(self.family(), signal.SIGCONT)

    def family(self) -> list[psutil.Process]:
        if not self.child or not self.is_running():
            return []
        parent = psutil.Process(self.child.pid)
        return [parent, *parent.children(recursive=True)]

    def peak_bytes(self) -> int:
        """The highest resident memory of the first process since its start."""
        self.require_running()
        assert self.child
        status = Path(f"/proc/{self.child.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) * 1024

    def output(self) -> str:
        return self.log.read_text(errors="replace")


def send(processes: list[psutil.Process], number: signal.Signals) -> None:
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.send_signal(number)


def is_alive(process: psutil.Process) -> bool:
    try:
        return bool(process.is_running() and process.status() != psutil.STATUS_ZOMBIE)
    except psutil.NoSuchProcess:
        return False


def run(command: Command, variables: Mapping[str, str] | None = None, stdin: str = "", user: str | None = None) -> str:
    """Runs a command that must succeed, and returns its standard output."""
    done = subprocess.run(
        command, env=environment(variables), user=user, input=stdin, capture_output=True, text=True, timeout=600
    )
    if done.returncode:
        words = " ".join(map(str, command))
        raise Failure(f"`{words}` has exited with {done.returncode}:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def environment(variables: Mapping[str, str] | None = None) -> dict[str, str]:
    """The environment without Stead's settings, which could lead to another cluster, and with these variables."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("STEAD_")}
    return inherited | dict(variables or {})


def free_port() -> int:
    """A port of 127.0.0.1 that no other test of connectors gets while this process lives."""
    for port in random.SystemRandom().sample(PORTS, 200):
        reservation = socket.socket(socket.AF_UNIX)
        try:
            reservation.bind(f"\0stead-connectors-port-{port}")
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            reservation.close()
            continue
        _reservations.append(reservation)
        return port
    raise Failure(f"found no free port in {PORTS}")


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
