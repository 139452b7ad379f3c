"""What the scenarios and benchmarks need of a system."""

import abc
import enum
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from connectors.process import Process
from connectors.records import Guarantee, Record, Stream

if TYPE_CHECKING:
    from connectors.stead import Stead


class Direction(enum.Enum):
    SOURCE = "source"
    SINK = "sink"


class Driver(abc.ABC):
    """A real server on loopback, and a client that shares no code with the connector.

    A driver serves several streams at once, each in one direction. Scenarios call `produce`, `count` and `read` from
    one thread, and only while the server runs, but also after it was killed and started again.
    """

    # The module's name, or for a variant `MODULE-VARIANT`, such as `mqtt-ids`.
    name: ClassVar[str]
    # The directions that the system has, each with its row of the table of guarantees.
    guarantees: ClassVar[Mapping[Direction, Guarantee]]
    # Whether a source reads what was produced before its first start.
    reads_history: ClassVar[bool] = True
    # Regular expressions for the cause in the connector's log, while the server is down and while it is frozen.
    down_pattern: ClassVar[str] = r"(?i)refused"
    slow_pattern: ClassVar[str] = r"(?i)timed out|timeout|no (response|answer)|not (respond|answer)"
    # The client that `client_rate` measures.
    client_names: ClassVar[Mapping[Direction, str]]

    def __init__(self, directory: Path) -> None:
        """Chooses ports, and starts nothing. `directory` is empty, and all users may enter it.

        Its files `*.log` and `*.toml` are kept after a failure.
        """
        self.directory = directory
        self.server: Process | None = None

    @classmethod  # noqa: B027
    def install(cls) -> None:
        """Fetches what tests/tools.sh doesn't install, into target/. Is quick if that has been done."""

    @abc.abstractmethod
    def start(self) -> None:
        """Starts `self.server`, and waits until it serves. After `kill`, it has the same ports and data."""

    def kill(self) -> None:
        """Kills the server, also a frozen one. Every scenario ends with this call, even if `start` has failed."""
        if self.server:
            self.server.kill()

    def freeze(self) -> None:
        if self.server:
            self.server.freeze()

    def thaw(self) -> None:
        if self.server:
            self.server.thaw()

    def variables(self) -> Mapping[str, str]:
        """The connector's environment variables, such as passwords."""
        return {}

    @abc.abstractmethod
    def create(self, direction: Direction, stream: Stream) -> str:
        """Creates the stream in the server, and returns the system's part of the connector's TOML.

        That part is the table for the system, and follows the part for Stead. A source must publish each record as it
        is, and a sink must store each event's body. Time-outs for taking over from a frozen instance should be short.
        """

    def produce(self, stream: Stream, records: Sequence[Record]) -> None:
        """Writes records for a source, in order for each key. Returns when they would survive `kill`."""
        raise NotImplementedError

    @abc.abstractmethod
    def count(self, stream: Stream) -> int:
        """How many records `read` would return. It is polled, also to measure the lag, so it must be cheap."""

    @abc.abstractmethod
    def read(self, stream: Stream) -> Iterable[Record]:
        """All that a sink has committed, with any repetitions, in the stored order of each key."""

    @abc.abstractmethod
    def client_rate(self, direction: Direction, stream: Stream, records: Sequence[Record]) -> float:
        """The records a second that the server's own client reads (`SOURCE`) or writes durably (`SINK`).

        The stream doesn't exist yet.
        """

    def checks(self) -> Sequence[Callable[["Stead"], None]]:
        """Further tests, such as logins and TLS. They run in turn, with the started server and a single node."""
        return []
