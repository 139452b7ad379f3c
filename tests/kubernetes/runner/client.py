"""Callers that send commands through the Service, and check every acknowledgement.

Each recorder has one caller, which sends a serial only when the previous one is acknowledged. A reply has the number
of serials so far. So the next reply shows if a command was lost or took effect twice.
"""

import http.client
import itertools
import json
import socket
import threading
import time
from dataclasses import dataclass, field

from .kubernetes import Json
from .steps import log

PORT = 8080
CALLERS = 10
# A hundred recorders leave no partition out.
RECORDERS_PER_CALLER = 10
COMMAND_INTERVAL = 0.2
CONNECT_TIMEOUT = 3.0
# Longer than the node's deadline for a request, so that the node's answer arrives.
RESPONSE_TIMEOUT = 12.0
# After the end of the load, a caller repeats a request for this long.
PATIENCE_SECONDS = 30.0
FAILURE_LOG_INTERVAL = 5.0


@dataclass
class Tally:
    """What callers observed. Each attempt without a reply is a failed request, even if a retry succeeds."""

    acknowledged: int = 0
    failed: int = 0
    # The failed requests whose source port was that of an earlier connection without an answer.
    failed_on_reused_port: int = 0
    # Replies that contradict the acknowledgements, and recorders that can't be read.
    violations: list[str] = field(default_factory=list)
    # The longest time from the first attempt of a command to its acknowledgement.
    slowest_seconds: float = 0.0


def is_answered(address: str, query: str) -> bool:
    """Whether a node replies to a query, given as TYPE/ID/NAME."""
    connection = http.client.HTTPConnection(address, PORT, timeout=RESPONSE_TIMEOUT)
    try:
        connection.request("GET", f"/entities/{query}")
        return connection.getresponse().status == http.HTTPStatus.OK
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()


class Caller(threading.Thread):
    """Sends commands to its recorders in turn. At the end it reads them all."""

    def __init__(self, address: str, number: int, unanswered_ports: set[int]) -> None:
        super().__init__(daemon=True)
        self.tally = Tally()
        self.give_up_at: float | None = None
        self.is_paused = False
        self.is_idle = False
        self._next_log_at = 0.0
        self._unanswered_ports = unanswered_ports
        self._keeps_connection = number % 2 == 0
        self._connection = http.client.HTTPConnection(address, PORT)
        self._counts = {f"{number}-{n}": 0 for n in range(RECORDERS_PER_CALLER)}

    def run(self) -> None:
        try:
            self._send_commands()
            for recorder, count in self._counts.items():
                self._check(recorder, count, self._call("GET", f"{recorder}/totals"))
        except Exception as error:
            self.tally.violations.append(f"a caller crashed: {error!r}")
            raise

    def _send_commands(self) -> None:
        for recorder in itertools.cycle(self._counts):
            if self.give_up_at is not None:
                return
            start = time.monotonic()
            self.is_idle = self.is_paused
            if self.is_idle:
                self._connection.close()
            else:
                self._record(recorder)
            seconds = time.monotonic() - start
            self.tally.slowest_seconds = max(self.tally.slowest_seconds, seconds)
            time.sleep(max(0.0, COMMAND_INTERVAL - seconds))

    def _record(self, recorder: str) -> None:
        count = self._counts[recorder] + 1
        reply = self._call("POST", f"{recorder}/record", str(count))
        if reply is not None:
            self.tally.acknowledged += 1
        self._counts[recorder] = count
        self._check(recorder, count, reply)

    def _check(self, recorder: str, count: int, reply: Json | None) -> None:
        expected = {"count": count, "last": str(count) if count else ""}
        if reply != expected:
            self.tally.violations.append(f"recorder/{recorder} replied {reply} instead of {expected}")

    def _call(self, method: str, path: str, serial: str | None = None) -> Json | None:
        """Repeats a request until it succeeds. Returns None if it still fails long after the end of the load."""
        while self.give_up_at is None or time.monotonic() < self.give_up_at:
            try:
                return self._attempt(method, path, serial)
            except (OSError, http.client.HTTPException) as error:
                self._connection.close()
                self.tally.failed += 1
                if time.monotonic() >= self._next_log_at:
                    self._next_log_at = time.monotonic() + FAILURE_LOG_INTERVAL
                    kind = "kept" if self._keeps_connection else "new"
                    log(f"FAILED REQUEST on a {kind} connection: {method} {path}: {error!r}")
                time.sleep(COMMAND_INTERVAL)
        return None

    def _connect(self) -> socket.socket:
        host = self._connection.host
        sock = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.settimeout(CONNECT_TIMEOUT)
        try:
            sock.connect((host, PORT))
        except OSError as error:
            port = sock.getsockname()[1]
            sock.close()
            is_reused = port in self._unanswered_ports
            self.tally.failed_on_reused_port += is_reused
            if isinstance(error, TimeoutError):
                self._unanswered_ports.add(port)
            raise ConnectionError(f"from {'the reused ' if is_reused else ''}port {port}: {error}") from error
        return sock

    def _attempt(self, method: str, path: str, serial: str | None) -> Json:
        connection = self._connection
        if connection.sock is None:
            connection.sock = self._connect()
        connection.sock.settimeout(RESPONSE_TIMEOUT)
        body, headers = None, {}
        if serial is not None:
            body = json.dumps({"serial": serial}).encode()
            headers = {"Content-Type": "application/json", "Idempotency-Key": serial}
        connection.request(method, f"/entities/recorder/{path}", body, headers)
        response = connection.getresponse()
        text = response.read().decode()
        if not self._keeps_connection:
            connection.close()
        if response.status != http.HTTPStatus.OK:
            raise http.client.HTTPException(f"{response.status} {text}")
        reply: Json = json.loads(text)
        return reply


class Client:
    """The callers. Half of them keep their connection, and half open one for each request."""

    def __init__(self, address: str) -> None:
        unanswered_ports: set[int] = set()
        self._callers = [Caller(address, number, unanswered_ports) for number in range(CALLERS)]
        for caller in self._callers:
            caller.start()

    def pause(self) -> None:
        """Lets the callers send no further command."""
        for caller in self._callers:
            caller.is_paused = True

    def is_idle(self) -> bool:
        """Whether all callers have paused."""
        return all(caller.is_idle for caller in self._callers)

    def resume(self) -> None:
        """Ends a pause."""
        for caller in self._callers:
            caller.is_paused = False

    def tally(self) -> Tally:
        """The sum of all callers so far."""
        tallies = [caller.tally for caller in self._callers]
        return Tally(
            acknowledged=sum(tally.acknowledged for tally in tallies),
            failed=sum(tally.failed for tally in tallies),
            failed_on_reused_port=sum(tally.failed_on_reused_port for tally in tallies),
            violations=[violation for tally in tallies for violation in tally.violations],
            slowest_seconds=max(tally.slowest_seconds for tally in tallies),
        )

    def finish(self) -> Tally:
        """Ends the load, and compares each recorder with its acknowledgements."""
        for caller in self._callers:
            caller.give_up_at = time.monotonic() + PATIENCE_SECONDS
        for caller in self._callers:
            caller.join()
        return self.tally()
