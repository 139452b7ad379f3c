"""Effects: what the host does once the events of a command are stored. Bodies are JSON values or dataclasses."""

import math
from dataclasses import KW_ONLY, dataclass, field
from typing import Any


@dataclass(frozen=True)
class Message:
    """A command for the entity `to`, such as `account/7`. It takes effect once.

    The sender's command `respond_with` gets a `Response`, which repeats `context`.
    """

    to: str
    command: str
    body: Any = None
    _: KW_ONLY
    respond_with: str | None = None
    context: Any = None


@dataclass(frozen=True)
class HttpRequest:
    """A request to a service outside the cluster. It is repeated for up to `retry_ms`, with the same idempotency key.

    The values of `secret_headers` are names of the node's secrets. `respond_with` and `context` are as in a `Message`.
    """

    method: str
    url: str
    body: Any = None
    _: KW_ONLY
    headers: dict[str, str] | None = None
    secret_headers: dict[str, str] | None = None
    retry_ms: int | None = None
    respond_with: str | None = None
    context: Any = None


@dataclass(frozen=True)
class Timer:
    """A command that the entity gets later: at a time, after a delay, at an interval, or by a cron expression."""

    name: str
    command: str
    body: Any = None
    _: KW_ONLY
    at_ms: int | None = None
    after_ms: int | None = None
    every_ms: int | None = None
    cron: str | None = None


@dataclass(frozen=True)
class ResponseRejection:
    """Why a message or HTTP request was rejected."""

    status: int
    code: str
    message: str
    details: Any = None


@dataclass(frozen=True)
class Response:
    """The response to a `Message` or `HttpRequest`. A command takes it as `response: Body[Response]`.

    The reply to an HTTP request has `status`, `headers` and `body`.
    """

    source: str = field(metadata={"json": "from"})
    command: str
    context: Any = None
    reply: Any = None
    reply_base64: str | None = field(default=None, metadata={"json": "reply-base64"})
    rejection: ResponseRejection | None = None


def members(effect) -> dict:
    """The JSON object that the contract defines for an effect."""
    return {name.replace("_", "-"): _rounded(name, value) for name, value in vars(effect).items() if value is not None}


def _rounded(name, value):
    """The contract has only whole, non-negative milliseconds."""
    return max(0, math.ceil(value)) if name.endswith("_ms") else value
