"""The definition of an entity type: its state, commands, queries and events."""

from dataclasses import dataclass, field
from typing import Any, Callable, NamedTuple

from ._codec import Codec, Record


class Operation(NamedTuple):
    summary: str
    argument: Codec
    reply: Codec
    call: Callable  # (state, context, argument) -> reply


class EventKind(NamedTuple):
    summary: str
    codec: Codec
    apply: Callable  # (state, event)


class NamedEvent(NamedTuple):
    """An event whose class doesn't determine its name."""

    name: str
    value: Any = None


@dataclass
class Definition:
    summary: str
    state: Record
    commands: dict[str, Operation] = field(default_factory=dict)
    queries: dict[str, Operation] = field(default_factory=dict)
    events: dict[str, EventKind] = field(default_factory=dict)
    event_names: dict[type, str] = field(default_factory=dict)

    def encode_event(self, event) -> tuple[str, bytes]:
        if not isinstance(event, NamedEvent):
            if type(event) not in self.event_names:
                raise TypeError(f"there is no @apply method for {type(event).__name__}")
            event = NamedEvent(self.event_names[type(event)], event)
        return event.name, self.events[event.name].codec.encode(event.value)


def add_new(table: dict, name: str, value) -> None:
    if name in table:
        raise TypeError(f"{name!r} is defined twice")
    table[name] = value
