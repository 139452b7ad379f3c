"""What each step of a scenario needs: a log, commands and waits with a limit, and an error."""

import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from . import paths

# Only a fault reaches this limit, also on a busy machine.
WAIT_SECONDS_MAX = 420.0
POLL_INTERVAL = 1.0


class ScenarioError(Exception):
    """The scenario can't go on."""


def log(text: str) -> None:
    """Prints a line with the time in UTC, as in the logs of the nodes."""
    line = f"{time.strftime('%T', time.gmtime())} {text}\n"
    sys.stdout.write(line)
    sys.stdout.flush()
    with (paths.logs() / "scenario.log").open("a") as file:
        file.write(line)


def run(*command: str | Path, text: str = "", environment: Mapping[str, str] | None = None) -> str:
    """Runs a command with `text` as its input, and returns its output. It must succeed."""
    name = " ".join(map(str, command))
    try:
        done = subprocess.run(
            command, input=text, env=environment, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX, check=False
        )
    except subprocess.TimeoutExpired as error:
        raise ScenarioError(f"`{name}` didn't end within {WAIT_SECONDS_MAX:.0f} s") from error
    if done.returncode != 0:
        raise ScenarioError(f"`{name}` ended with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def wait_for(what: str, obstacle: Callable[[], object]) -> None:
    """Waits until `obstacle` returns something false. Its last result explains a time-out."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while found := obstacle():
        if time.monotonic() > deadline:
            raise ScenarioError(f"waited {WAIT_SECONDS_MAX:.0f} s for {what}: {found}")
        time.sleep(POLL_INTERVAL)
