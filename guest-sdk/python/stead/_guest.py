"""Exports an entity type according to the WIT contract. This module exists only inside a component."""

import importlib
import logging
import random
import re
import sys
import traceback

from componentize_py_types import Err
from wit_world.imports import host, types

from ._active_entity import ActiveEntity
from ._codec import Mismatch, encode
from ._context import Sender
from ._rejection import Rejection

LIFECYCLES = {lifecycle.name.lower().replace("_", "-"): lifecycle for lifecycle in types.Lifecycle}
FRAMES_MAX = 12


class Host:
    now_ms, random, entity_type, begin_apply = host.now, host.random, host.entity_type, host.begin_apply
    subject, claims = host.caller_subject, host.caller_claims

    @staticmethod
    def sender():
        sender = host.command_sender()
        return Sender(type(sender).__name__.removeprefix("Sender_").lower(), getattr(sender, "value", ""))

    @staticmethod
    def read_collection(name, key):
        # `_contract.py` has left the import out.
        if not hasattr(host, "read_collection"):
            raise RuntimeError("the build found no use of collections; call the method of the context by its plain name")
        return host.read_collection(name, key)


class LogHandler(logging.Handler):
    def emit(self, record):
        host.log(host.Level(min(record.levelno // 10, host.Level.ERROR.value)), self.format(record))


def load(module_name):
    """Imports the module with the entity type. The component starts with a copy of the memory after this call."""
    global definition
    # Otherwise, each instance would start with the same seed.
    secure = random.SystemRandom()
    vars(random).update({name: getattr(secure, name) for name in random.__all__ if hasattr(secure, name)})
    members = vars(importlib.import_module(module_name)).values()
    found = [member._stead_definition for member in members if hasattr(member, "_stead_definition")]
    if len(found) != 1:
        raise TypeError(f"{module_name} must have one @entity or Workflow, but has {len(found)}")
    definition = found[0]
    logging.basicConfig(level=logging.DEBUG, format="%(message)s", handlers=[LogHandler()], force=True)
    sys.stdout.reconfigure(line_buffering=True)


def _call(function, *arguments, expected=()):
    """An expected exception becomes the error of the contract's function. Any other exception aborts the call."""
    try:
        return function(*arguments)
    except expected as error:
        if not isinstance(error, Rejection):
            raise Err(str(error)) from None
        details = None if error.details is None else _call(encode, error.details)
        raise Err(types.Rejection(error.status, error.code, error.message, details)) from None
    except Exception as error:
        lines = [f"{type(error).__name__}: {error}"]
        for frame, line in reversed(list(traceback.walk_tb(error.__traceback__))[-FRAMES_MAX:]):
            # The build mounts each directory of the path under a number.
            file = re.sub(r"^/\d+/", "", frame.f_code.co_filename)
            if not file.startswith("stead/"):
                lines.append(f"  at {frame.f_code.co_name} ({file}:{line})")
        host.abort("\n".join(lines))


def _operations(table):
    return [
        types.Operation(name, summary, argument.content_type, argument.document(True), reply.content_type, reply.document())
        for name, (summary, argument, reply, _) in table.items()
    ]


class Guest:
    def describe(self):
        return types.Description(
            summary=definition.summary,
            sdk="python stead-sdk/0.1.0",
            commands=_operations(definition.commands),
            queries=_operations(definition.queries),
            events=[
                types.EventKind(name, kind.summary, "application/json", kind.codec.document())
                for name, kind in definition.events.items()
            ],
            effects=["message", "http-request", "set-timer", "cancel-timer"],
            state_schema=definition.state.document(),
        )


class Entity:
    def __init__(self, id, snapshot=None):
        self.entity = _call(ActiveEntity, definition, Host, id, snapshot, expected=Mismatch)

    @classmethod
    def restore(cls, id, snapshot):
        return cls(id, snapshot)

    def handle(self, command):
        events, reply, lifecycle, effects = _call(self.entity.handle, command.name, command.body, expected=Rejection)
        events, effects = [types.Event(*event) for event in events], [types.Effect(*effect) for effect in effects]
        return types.Outcome(events, reply, LIFECYCLES[lifecycle], effects)

    def apply(self, events):
        _call(self.entity.apply, ((event.name, event.body) for event in events), expected=Mismatch)

    def snapshot(self):
        return _call(self.entity.snapshot)

    def query(self, query):
        return _call(self.entity.query, query.name, query.body, expected=Rejection)
