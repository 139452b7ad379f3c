"""Converts between typed values and JSON, and derives JSON Schemas from type hints."""

import dataclasses
import enum
import itertools
import json
import re
import sys
import types
import typing
from dataclasses import MISSING, dataclass
from typing import Annotated, Any, Literal


@dataclass(frozen=True)
class Limits:
    """Inclusive limits of a number, as in `Annotated[int, Limits(1, 999)]`."""

    minimum: float | None = None
    maximum: float | None = None


class Mode(enum.Enum):
    """How missing and unknown fields are treated."""

    ARGUMENT = "A missing field has its default. An unknown field is refused."
    EVENT = "A missing field has its default. An unknown field is ignored."
    SNAPSHOT = "Only a field that allows None may be missing. An unknown field is refused."


_NUMBER = re.compile(r"(-?)(\d+)\.?(\d*)(?:[eE]([+-]?\d{1,9}))?")
# As many digits as 128 bits have. Otherwise a short text could be a huge integer.
_WHOLE_DIGITS_MAX = 39


class Mismatch(ValueError):
    """A value doesn't have the expected type."""

    path = ""

    def __str__(self):
        return f"field {self.path.lstrip('.')}: {self.args[0]}" if self.path else self.args[0]


def _json_name(field):
    return field.metadata.get("json", field.name)


def _plain(value):
    if isinstance(value, enum.Enum):
        return value.value
    if dataclasses.is_dataclass(value):
        return {_json_name(field): getattr(value, field.name) for field in dataclasses.fields(value)}
    raise TypeError(f"{type(value).__name__} has no JSON form")


_ENCODER = json.JSONEncoder(separators=(",", ":"), allow_nan=False, ensure_ascii=False, default=_plain)


def encode(value) -> bytes:
    return _ENCODER.encode(value).encode()


def _refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is not a number")


def _whole_or_float(text: str) -> int | float:
    """JSON Schema counts `1.0` and `1e3` as integers. A float would lose digits."""
    if match := _NUMBER.fullmatch(text):
        sign, whole, fraction, exponent = match.groups("0")
        digits = (whole + fraction).rstrip("0")
        zeros = len(whole) + int(exponent) - len(digits)
        if not digits:
            return 0
        if 0 <= zeros <= _WHOLE_DIGITS_MAX - len(digits.lstrip("0")):
            return int(sign + digits.lstrip("0") + "0" * zeros)
    return float(text)


_DECODER = json.JSONDecoder(parse_constant=_refuse_constant)
_WHOLE_DECODER = json.JSONDecoder(parse_constant=_refuse_constant, parse_float=_whole_or_float)


def _parse(decoder: json.JSONDecoder, body: bytes) -> Any:
    try:
        return decoder.decode(body.decode()) if body else {}
    except (ValueError, RecursionError) as error:
        raise Mismatch(f"it is not JSON: {error}") from None


def _nested(codec, value, mode, key):
    try:
        return codec.convert(value, mode)
    except Mismatch as mismatch:
        mismatch.path = (f"[{key}]" if type(key) is int else f".{key}") + mismatch.path
        raise


class Codec:
    """The codec of `Any`, and the base of all others."""

    content_type = "application/json"
    is_nullable = True

    def convert(self, value, mode):
        """Returns the typed value for parsed JSON."""
        return value

    def schema(self, definitions, is_argument):
        return {}

    def encode(self, value):
        return encode(value)

    def decode(self, body, mode):
        try:
            return self.convert(_parse(_DECODER, body), mode)
        except Mismatch:
            return self.convert(_parse(_WHOLE_DECODER, body), mode)

    def argument_mode(self, host) -> Mode:
        """How the argument of the current request is decoded."""
        return Mode.ARGUMENT

    def document(self, is_argument=False):
        definitions = {}
        schema = self.schema(definitions, is_argument)
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            is_recursive = encode(schema["$ref"]) in encode(definitions)
            schema = definitions[name] if is_recursive else definitions.pop(name)
        return encode(schema | ({"$defs": definitions} if definitions else {})).decode()


class Bytes(Codec):
    """A body that isn't JSON."""

    content_type = "application/octet-stream"

    def encode(self, value):
        return bytes(value)

    def decode(self, body, mode):
        return body

    def document(self, is_argument=False):
        return None


class Nothing(Codec):
    """An empty body."""

    content_type = ""

    def encode(self, value):
        if value is not None:
            raise TypeError("a method that returns a reply needs a return type")
        return b""

    def decode(self, body, mode):
        if mode is Mode.ARGUMENT and body.strip() not in (b"", b"{}", b"null"):
            raise Mismatch("there is no argument, so it must be empty or {}")

    def document(self, is_argument=False):
        return None


class WholeArgument(Codec):
    """A `Body` or an `OpenBody`."""

    def __init__(self, inner: Codec, is_open: bool):
        self.inner, self.is_open = inner, is_open

    def argument_mode(self, host) -> Mode:
        return Mode.EVENT if self.is_open or host.sender().kind == "entity" else Mode.ARGUMENT

    def convert(self, value, mode):
        return self.inner.convert(value, mode)

    def schema(self, definitions, is_argument):
        schema = self.inner.schema(definitions, is_argument)
        if self.is_open:
            for record in definitions.values():
                del record["additionalProperties"]
        return schema


class Scalar(Codec):
    NAMES = {bool: "boolean", int: "integer", float: "number", str: "string", types.NoneType: "null"}

    def __init__(self, cls, limits=Limits()):
        self.cls, self.limits, self.is_nullable = cls, limits, cls is types.NoneType

    def convert(self, value, mode):
        # An int stays one, so that a restored state has the same snapshot.
        if type(value) is not self.cls and not (self.cls is float and type(value) is int):
            raise Mismatch(f"expected the type {self.NAMES[self.cls]}")
        if self.cls is float and not abs(value) <= sys.float_info.max:
            raise Mismatch("expected a finite number")
        if self.cls is str and not value.isascii() and value.encode(errors="ignore").decode() != value:
            raise Mismatch("expected valid Unicode")
        if self.limits.minimum is not None and value < self.limits.minimum:
            raise Mismatch(f"expected at least {self.limits.minimum}")
        if self.limits.maximum is not None and value > self.limits.maximum:
            raise Mismatch(f"expected at most {self.limits.maximum}")
        return value

    def schema(self, definitions, is_argument):
        limits = {name: limit for name, limit in vars(self.limits).items() if limit is not None}
        return {"type": self.NAMES[self.cls]} | limits


class Choice(Codec):
    """A `Literal` or an `Enum`."""

    def __init__(self, members):
        self.members = {getattr(member, "value", member): member for member in members}
        self.is_nullable = None in self.members

    def convert(self, value, mode):
        for plain, member in self.members.items():
            if type(plain) is type(value) and plain == value:
                return member
        raise Mismatch(f"expected one of {list(self.members)}")

    def schema(self, definitions, is_argument):
        return {"enum": list(self.members)}


class Union(Codec):
    """The first alternative that fits is chosen. A dataclass with exactly the given fields is preferred."""

    def __init__(self, alternatives):
        self.alternatives = alternatives
        self.is_nullable = any(codec.is_nullable for codec in alternatives)
        records = [codec for codec in alternatives if isinstance(codec, Record)]
        self.has_several_records = len(records) > 1
        untagged = [dataclasses.fields(codec.cls) for codec in records]
        untagged = [fields for fields in untagged if not any("Literal" in str(field.type) for field in fields)]
        if len({frozenset(map(_json_name, fields)) for fields in untagged}) < len(untagged):
            raise TypeError(f"{[codec.name for codec in records]} have the same JSON; add a field with a Literal type")

    def convert(self, value, mode):
        if value is None and self.is_nullable:
            return None
        mismatches = []
        modes = dict.fromkeys([Mode.SNAPSHOT, mode]) if self.has_several_records else [mode]
        for attempt, codec in itertools.product(modes, self.alternatives):
            try:
                return codec.convert(value, attempt)
            except Mismatch as mismatch:
                mismatches.append(mismatch)
        raise mismatches[-len(self.alternatives)]

    def schema(self, definitions, is_argument):
        return {"anyOf": [codec.schema(definitions, is_argument) for codec in self.alternatives]}


class List(Codec):
    is_nullable = False

    def __init__(self, item):
        self.item = item

    def convert(self, value, mode):
        if type(value) is not list:
            raise Mismatch("expected an array")
        return [_nested(self.item, item, mode, index) for index, item in enumerate(value)]

    def schema(self, definitions, is_argument):
        return {"type": "array", "items": self.item.schema(definitions, is_argument)}


class Map(List):
    KEY = Scalar(str)

    def convert(self, value, mode):
        if type(value) is not dict:
            raise Mismatch("expected an object")
        return {self.KEY.convert(key, mode): _nested(self.item, item, mode, key) for key, item in value.items()}

    def schema(self, definitions, is_argument):
        return {"type": "object", "additionalProperties": self.item.schema(definitions, is_argument)}


class Record(Codec):
    """A dataclass."""

    is_nullable = False
    known: dict = {}

    def __init__(self, cls):
        if not all(field.init for field in dataclasses.fields(cls)):
            raise TypeError(f"{cls.__name__} has a field with init=False, so it can't be restored")
        is_taken = any(other.__name__ == cls.__name__ for other in self.known)
        self.cls, self.name = cls, f"{cls.__name__}{len(self.known) if is_taken else ''}"
        self.known[cls] = self  # Before the fields, which may refer to the class.
        hints = typing.get_type_hints(cls, localns={cls.__name__: cls}, include_extras=True)
        self.fields = {_json_name(field): (field, codec_of(hints[field.name])) for field in dataclasses.fields(cls)}

    def convert(self, value, mode):
        if type(value) is not dict:
            raise Mismatch("expected an object")
        if mode is not Mode.EVENT and (unknown := value.keys() - self.fields.keys()):
            raise Mismatch(f"unknown field {min(unknown)[:80]!a}, expected one of {list(self.fields)}")
        members = {}
        for name, (field, codec) in self.fields.items():
            if name in value:
                members[field.name] = _nested(codec, value[name], mode, name)
            elif mode is Mode.SNAPSHOT or _default(field) is MISSING:
                if not codec.is_nullable:
                    raise Mismatch(f"missing field {name!r}")
                members[field.name] = None
        return self.cls(**members)

    def schema(self, definitions, is_argument):
        if self.name not in definitions:
            schema = definitions[self.name] = {"type": "object", "properties": {}, "required": []}
            for name, (field, codec) in self.fields.items():
                default = {} if _default(field) is MISSING else {"default": _default(field)}
                schema["properties"][name] = codec.schema(definitions, is_argument) | default
                if not (is_argument and (default or codec.is_nullable)):
                    schema["required"].append(name)
            if is_argument:
                schema["additionalProperties"] = False
        return {"$ref": f"#/$defs/{self.name}"}


def _default(field):
    return field.default if field.default_factory is MISSING else field.default_factory()


def codec_of(hint) -> Codec:
    origin, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
    if origin is Annotated:
        limits = [note for note in arguments if isinstance(note, Limits)]
        if limits and arguments[0] not in (int, float):
            raise TypeError(f"Limits are for int and float, not for {arguments[0]}")
        return Scalar(arguments[0], limits[-1]) if limits else codec_of(arguments[0])
    if hint is Any:
        return Codec()
    if origin in Scalar.NAMES:
        return Scalar(hint)
    if origin in (typing.Union, types.UnionType):
        return Union([codec_of(alternative) for alternative in arguments])
    if origin is Literal or isinstance(hint, enum.EnumMeta):
        return Choice(arguments or hint)
    if origin is list or (origin is dict and arguments[:1] in ((), (str,))):
        return (List if origin is list else Map)(codec_of(arguments[-1] if arguments else Any))
    if dataclasses.is_dataclass(hint):
        return Record.known.get(hint) or Record(hint)
    raise TypeError(f"{hint} has no JSON form; use bool, int, float, str, list, dict[str, …], enums or dataclasses")


def body_codec(hint) -> Codec:
    """The codec of a whole argument or reply, which may also be empty or bytes."""
    if hint in (None, types.NoneType):
        return Nothing()
    return Bytes() if hint is bytes else codec_of(hint)
