"""Time limits."""

import time
from collections.abc import Callable

POLL_INTERVAL_S = 0.05


class BenchmarkError(Exception):
    """A measurement can't continue. The other measurements can."""


class Deadline:
    """The end of the run, or of one of its phases."""

    def __init__(self, seconds: float) -> None:
        self.start = time.monotonic()
        self.end = self.start + seconds

    def within(self, seconds: float) -> "Deadline":
        """The deadline of a phase that begins now. It is never later than this one."""
        return Deadline(min(seconds, self.remaining_s()))

    def remaining_s(self) -> float:
        return max(0.0, self.end - time.monotonic())

    def elapsed_s(self) -> float:
        return time.monotonic() - self.start

    def require(self, seconds: float) -> None:
        """Fails unless so much time is left."""
        if self.remaining_s() < seconds:
            raise BenchmarkError("the time of the run is used up (--total-limit)")

    def poll(self, condition: Callable[[], bool], interval_s: float = POLL_INTERVAL_S) -> bool:
        """Returns whether the condition comes true in time. A node that doesn't respond is asked again."""
        while self.remaining_s():
            try:
                if condition():
                    return True
            except (ConnectionError, TimeoutError):
                pass
            time.sleep(interval_s)
        return False

    def wait(self, what: str, condition: Callable[[], bool], interval_s: float = POLL_INTERVAL_S) -> None:
        """Fails unless the condition comes true in time."""
        if not self.poll(condition, interval_s):
            raise BenchmarkError(f"waited {self.elapsed_s():.0f} s in vain until {what}")
