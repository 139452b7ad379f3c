"""Collections: keys whose values are CRDTs. Every node has a copy, and can write it."""

import math
from collections.abc import Callable
from typing import Any, TypeVar, overload

from ._codec import Mismatch, Mode, codec_of, encode

T = TypeVar("T")
D = TypeVar("D")

Read = Callable[[str, str], str | None]


class CollectionReader:
    """This node's copy of a collection. It can't be read while events are applied, or in an `After` reply."""

    def __init__(self, read: Read, name: str) -> None:
        self._read, self.name = read, _checked_text("the name of a collection", name)

    @overload
    def get(self, key: str, *, type: type[T]) -> T | None: ...

    @overload
    def get(self, key: str, default: D, *, type: type[T]) -> T | D: ...

    @overload
    def get(self, key: str, default: Any = None, *, type: Any = Any) -> Any: ...

    def get(self, key: str, default: Any = None, *, type: Any = Any) -> Any:
        """Returns the value of a key, or `default` if the key doesn't exist.

        The value is plain JSON, unless there is a `type` such as `list[Visitor]`. A value of another type is an error.
        """
        text = self._read(self.name, _checked_text("a key", key))
        if text is None:
            return default
        try:
            return codec_of(type).decode(text.encode(), Mode.EVENT)
        except Mismatch as mismatch:
            raise TypeError(f"the value of {self.name}/{key}: {mismatch}") from None


class Collection(CollectionReader):
    """A collection that a command can update. `get` doesn't see the updates of the same command.

    An update takes effect once, after the events are stored. `field` is the field, if the collection's keys are maps.
    `ttl_ms` says how long the value or member exists after the update.
    """

    def __init__(self, read: Read, name: str, effects: list[tuple[str, bytes]]) -> None:
        super().__init__(read, name)
        self._effects = effects

    def increment(self, key: str, amount: int, *, field: str | None = None, ttl_ms: float | None = None) -> None:
        """Adds to a counter. The amount has 64 bits, and may be negative."""
        if isinstance(amount, bool) or not isinstance(amount, int) or not -(2**63) <= amount < 2**63:
            raise ValueError(f"the amount is {amount!r}, but must be an int of 64 bits")
        self._update(key, field, "increment", amount, ttl_ms)

    def set(self, key: str, value: Any, *, field: str | None = None, ttl_ms: float | None = None) -> None:
        """Sets a flag or a register."""
        self._update(key, field, "set", value, ttl_ms)

    def add(self, key: str, member: Any, *, field: str | None = None, ttl_ms: float | None = None) -> None:
        """Adds a member to a set."""
        self._update(key, field, "add", member, ttl_ms)

    def remove(self, key: str, member: Any, *, field: str | None = None) -> None:
        """Removes a member from a set."""
        self._update(key, field, "remove", member)

    def delete(self, key: str, *, field: str | None = None) -> None:
        """Deletes a key, or one field of a map."""
        self._update(key, field, "delete", True)

    def _update(self, key: str, field: str | None, action: str, value: Any, ttl_ms: float | None = None) -> None:
        update: dict[str, Any] = {"collection": self.name, "key": _checked_text("a key", key)}
        if field is not None:
            update["field"] = _checked_text("a field", field)
        update[action] = value
        if ttl_ms is not None:
            if not 0 < ttl_ms < math.inf:
                raise ValueError(f"ttl_ms is {ttl_ms}, but must be positive")
            update["ttl-ms"] = math.ceil(ttl_ms)
        self._effects.append(("update-collection", encode(update)))


def _checked_text(what: str, value: object) -> str:
    if not isinstance(value, str):
        raise TypeError(f"{what} must be a str, but is {value!r}")
    return value
