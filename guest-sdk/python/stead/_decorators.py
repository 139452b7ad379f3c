"""Derives the definition of an entity type from a class."""

import copy
import dataclasses
import inspect
import re
import typing
from typing import Annotated, TypeVar

from ._codec import Bytes, Nothing, WholeArgument, body_codec, codec_of
from ._context import After, Context, QueryContext
from ._definition import Definition, EventKind, Operation, add_new

T = TypeVar("T")

Body = Annotated[T, "body"]
"""Marks the parameter that takes the whole argument: `order: Body[Order]`, or `picture: Body[bytes]`.

Unknown fields are ignored if another entity is the sender, as for the events of a subscription.
"""

OpenBody = Annotated[T, "body", "open"]
"""A `Body` that ignores unknown fields from any sender, and whose schema says so."""


def command(method=None, /, *, name: str | None = None):
    """Marks a command. Its parameters are the fields of its argument, and a `Context`. It must not change the state."""
    return _mark(method, lambda definition, method: _add_operation(definition, definition.commands, method, name))


def query(method=None, /, *, name: str | None = None):
    """Marks a query. Its parameters are the fields of its argument, and a `QueryContext` if it needs one."""
    return _mark(method, lambda definition, method: _add_operation(definition, definition.queries, method, name))


def apply(method=None, /, *, name: str | None = None, aliases: typing.Sequence[str] = ()):
    """Marks the method that applies one kind of event. The type of its parameter is the event's dataclass.

    `ItemAdded` is stored as `item-added`, unless there is a `name`. `aliases` are earlier names.
    """
    return _mark(method, lambda definition, method: _add_event(definition, method, name, aliases))


@typing.dataclass_transform()
def entity(cls: type[T]) -> type[T]:
    """Makes a class an entity type, and a dataclass. Each field needs a default."""
    methods = {name: member for base in reversed(cls.__mro__) for name, member in vars(base).items()}
    methods = {name: member for name, member in methods.items() if hasattr(member, "_stead_add")}
    if both := methods.keys() & inspect.get_annotations(cls).keys():
        raise TypeError(f"{min(both)} is both a field and a method; rename the method, and pass it `name=`")
    definition = Definition(summary(cls), codec_of(dataclasses.dataclass(cls)))
    cls()  # A missing default fails the build, not the first command.
    for method in methods.values():
        method._stead_add(definition, method)
    setattr(cls, "_stead_definition", definition)
    return cls


def summary(documented) -> str:
    """The first paragraph of a docstring. A dataclass without one has its signature instead."""
    text = documented.__doc__ or ""
    return "" if text.startswith(documented.__name__ + "(") else " ".join(text.strip().split("\n\n")[0].split())


def _mark(method, add):
    if method is None:
        return lambda method: _mark(method, add)
    method._stead_add = add
    return method


def _signature(definition, method):
    """The parameters after `self`, and all type hints."""
    cls = definition.state.cls
    hints = typing.get_type_hints(method, localns={cls.__name__: cls}, include_extras=True)
    parameters = list(inspect.signature(method).parameters.values())[1:]
    for parameter in parameters:
        if parameter.name not in hints:
            raise TypeError(f"the parameter {parameter.name} of {method.__qualname__} needs a type hint")
    return parameters, hints


def _add_operation(definition, table, method, name):
    parameters, hints = _signature(definition, method)
    contexts = [parameter.name for parameter in parameters if hints[parameter.name] in (Context, QueryContext)]
    argument, keywords = _argument([parameter for parameter in parameters if parameter.name not in contexts], hints)
    reply = hints.get("return")
    if typing.get_origin(reply) is After:
        (reply,) = typing.get_args(reply)

    def call(state, context, value):
        return method(state, **dict.fromkeys(contexts, context), **keywords(value))

    name = name or method.__name__.strip("_").replace("_", "-")
    add_new(table, name, Operation(summary(method), argument, body_codec(reply), call))


def _argument(parameters, hints):
    """The codec of an argument, and a function that turns an argument into keyword arguments."""
    if not parameters:
        return Nothing(), lambda _: {}
    if any("body" in getattr(hints[parameter.name], "__metadata__", ()) for parameter in parameters):
        if len(parameters) > 1:
            raise TypeError("a Body is the whole argument, so there can be no other fields")
        name = parameters[0].name
        hint = hints[name]
        codec = Bytes() if hint.__origin__ is bytes else WholeArgument(codec_of(hint), "open" in hint.__metadata__)
        return codec, lambda value: {name: value}
    fields = [(parameter.name, hints[parameter.name], _field(parameter)) for parameter in parameters]
    return codec_of(dataclasses.make_dataclass("Argument", fields, kw_only=True)), vars


def _field(parameter):
    if parameter.default is parameter.empty:
        return dataclasses.field()
    return dataclasses.field(default_factory=lambda: copy.deepcopy(parameter.default))


class _EmptyEvent(Nothing):
    """An event without fields has no body."""

    def __init__(self, cls):
        self.cls = cls

    def encode(self, value):
        return b""

    def decode(self, body, mode):
        return self.cls()


def _add_event(definition, method, name, aliases):
    parameters, hints = _signature(definition, method)
    if len(parameters) != 1 or not dataclasses.is_dataclass(cls := hints[parameters[0].name]):
        raise TypeError(f"{method.__qualname__} must take one event, which is a dataclass")
    name = name or re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "-", cls.__name__).lower()
    definition.event_names[cls] = name
    kind = EventKind(summary(cls), codec_of(cls) if dataclasses.fields(cls) else _EmptyEvent(cls), method)
    add_new(definition.events, name, kind)
    for alias in aliases:
        # The host recognizes an alias by this summary.
        add_new(definition.events, alias, kind._replace(summary=f"Alias of {name}."))
