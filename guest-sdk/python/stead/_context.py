"""What commands and queries get besides the state."""

import json
import uuid
from dataclasses import dataclass
from typing import Any, Callable, Generic, Literal, NamedTuple, TypeVar

from ._codec import encode
from ._collection import Collection, CollectionReader
from ._effects import HttpRequest, Message, Timer, members

T = TypeVar("T")


class Sender(NamedTuple):
    """Who sent a command. `name` is the address of an entity, or the name of a timer."""

    kind: Literal["client", "entity", "timer", "response"]
    name: str = ""


@dataclass(frozen=True)
class After(Generic[T]):
    """A reply that is computed after the events were applied: `return After(self.total)`."""

    compute: Callable[[], T]


class QueryContext:
    """The entity's `id`, its type and the time."""

    def __init__(self, host, id: str):
        self._host, self.id = host, id

    @property
    def entity_type(self) -> str:
        return self._host.entity_type()

    @property
    def subject(self) -> str | None:
        """The claim `sub` of the client's verified token, if the request has such a token."""
        return self._host.subject() or None

    @property
    def claims(self) -> dict[str, Any]:
        """All claims of that token. Empty without a token."""
        return json.loads(self._host.claims())

    @property
    def now_ms(self) -> int:
        """Milliseconds since 1970. The time doesn't change during a command or query."""
        return self._host.now_ms()

    def collection(self, name: str) -> CollectionReader:
        """A deployed collection, for reading."""
        return CollectionReader(self._host.read_collection, name)


class Context(QueryContext):
    """Collects the events and effects of a command. A rejection drops them."""

    def __init__(self, host, id: str, definition):
        super().__init__(host, id)
        self._definition = definition
        self._events: list[tuple[str, bytes]] = []
        self._effects: list[tuple[str, bytes]] = []
        self._lifecycle = "continues"

    def record(self, event: Any) -> None:
        """Records an event. It is applied after the command has returned."""
        self._events.append(self._definition.encode_event(event))

    def send(self, message: Message) -> None:
        self._effects.append(("message", encode(members(message))))

    def publish(self, topic: str, key: str, value: Any) -> None:
        """Publishes a value. Subscribers get the values with the same key in order."""
        self.send(Message(f"{topic}/{key}", "publish", value))

    def request(self, request: HttpRequest) -> None:
        self._effects.append(("http-request", encode(members(request))))

    def set_timer(self, timer: Timer) -> None:
        """Sets a timer. It replaces the entity's timer with the same name."""
        self._effects.append(("set-timer", encode(members(timer))))

    def cancel_timer(self, name: str) -> None:
        self._effects.append(("cancel-timer", encode({"name": name})))

    def collection(self, name: str) -> Collection:
        """A deployed collection, for reading and updating."""
        return Collection(self._host.read_collection, name, self._effects)

    def delete(self, *, purge_events: bool = False) -> None:
        """Deletes the entity. The next command with its id starts with an empty state."""
        self._lifecycle = "deleted-purging-events" if purge_events else "deleted-keeping-events"

    @property
    def sender(self) -> Sender:
        return self._host.sender()

    def random_bytes(self, length: int) -> bytes:
        """Returns up to 65,536 cryptographically secure bytes."""
        return self._host.random(length)

    def random_uuid(self) -> str:
        return str(uuid.UUID(bytes=self.random_bytes(16), version=4))
