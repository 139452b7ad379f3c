"""Waiting for conditions."""

import time
from collections.abc import Callable
from typing import TypeVar

# Generous, because the gate runs unoptimized programs on a busy machine.
TIMEOUT_S = 180.0
POLL_INTERVAL_MIN_S, POLL_INTERVAL_MAX_S = 0.05, 0.5

T = TypeVar("T")


class Failure(Exception):
    """A test has failed."""


def wait_until(what: str, condition: Callable[[], T | None], timeout_s: float = TIMEOUT_S) -> T:
    """Returns the first true result of the condition. An `OSError`, such as a refused connection, counts as false."""
    start = time.monotonic()
    while True:
        cause = ""
        try:
            if result := condition():
                return result
        except OSError as error:
            cause = f": {error}"
        if time.monotonic() > start + timeout_s:
            raise Failure(f"waited {timeout_s:.0f} s in vain until {what}{cause}")
        pause(start)


def pause(start: float) -> None:
    """Sleeps between two polls. A long wait polls seldom, since polls take processor time from what is awaited."""
    time.sleep(min(max((time.monotonic() - start) / 5, POLL_INTERVAL_MIN_S), POLL_INTERVAL_MAX_S))


def require(condition: object, failure: str) -> None:
    if not condition:
        raise Failure(failure)
