"""Tests an entity natively, without a node and without WebAssembly."""

import json
import random
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

from ._active_entity import ActiveEntity
from ._codec import Mode, encode
from ._context import Sender


@dataclass
class Outcome:
    """What a command has produced. An effect is its kind and its JSON."""

    events: list
    reply: Any
    effects: list[tuple[str, Any]]
    is_deleted: bool


class Given:
    """An entity with some events. After each request, a replay and a restored snapshot must lead to the same state.

    A rejection is raised. A test can set `now_ms`, `sender` and `claims`. It can set what the entity reads in
    `collections`, as in `{"likes": {"tea": 3}}`. Updates are among the effects, and don't change these values.
    """

    def __init__(self, entity_type, *events, id: str = "1"):
        self.now_ms, self.sender, self.claims = 1_700_000_000_000, Sender("client"), {}
        self.collections: dict[str, dict[str, Any]] = {}
        self._is_deciding = False
        self._definition, self._id = entity_type._stead_definition, id
        self._host = SimpleNamespace(
            now_ms=lambda: self.now_ms,
            sender=lambda: self.sender,
            subject=lambda: self.claims.get("sub"),
            claims=lambda: json.dumps(self.claims),
            entity_type=lambda: "test",
            random=random.Random(1).randbytes,
            read_collection=self._read_collection,
            begin_apply=self._begin_apply,
        )
        self._journal = [self._definition.encode_event(event) for event in events]
        self._entity = self._replay()

    @property
    def state(self):
        return self._entity.state

    def when(self, command: str, body: Any = None, /, **fields) -> Outcome:
        self._is_deciding = True
        try:
            events, reply, lifecycle, effects = self._entity.handle(command, _argument(body, fields))
            self._journal += events
        except Exception:
            # The applied events are not recorded. A node reloads the entity, too.
            if not self._is_deciding:
                self._entity = self._replay()
            raise
        finally:
            self._check_determinism()
        if is_deleted := lifecycle != "continues":
            self._journal = []
            self._entity = self._replay()
        return Outcome(
            [self._definition.events[name].codec.decode(body, Mode.EVENT) for name, body in events],
            self._definition.commands[command].reply.decode(reply, Mode.EVENT),
            [(kind, json.loads(body)) for kind, body in effects],
            is_deleted,
        )

    def query(self, query: str, body: Any = None, /, **fields) -> Any:
        self._is_deciding = True
        try:
            reply = self._entity.query(query, _argument(body, fields))
        finally:
            self._check_determinism()
        return self._definition.queries[query].reply.decode(reply, Mode.EVENT)

    def _read_collection(self, name: str, key: str) -> str | None:
        if not self._is_deciding:
            raise RuntimeError("a collection can't be read while events are applied, or in an After reply")
        values = self.collections.get(name, {})
        return encode(values[key]).decode() if key in values else None

    def _begin_apply(self) -> None:
        self._is_deciding = False

    def _replay(self):
        self._begin_apply()
        entity = ActiveEntity(self._definition, self._host, self._id)
        entity.apply(self._journal)
        return entity

    def _check_determinism(self):
        restored = ActiveEntity(self._definition, self._host, self._id, self._entity.snapshot())
        for after, copy in [("a replay", self._replay()), ("restoring its snapshot", restored)]:
            if vars(copy.state) != vars(self.state):
                raise AssertionError(f"the state is {vars(self.state)}, but {vars(copy.state)} after {after}")


def _argument(body, fields):
    return body if isinstance(body, bytes) else encode(fields if body is None else body)
