"""A job is one scenario for one system. It has a process, a directory, servers and nodes of its own."""

import contextlib
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from connectors import faults, outage
from connectors.driver import Direction, Driver
from connectors.process import ROOT
from connectors.stead import Stead
from connectors.waiting import require

KEPT_LOGS = ROOT / "target" / "connector-logs"
LOG_TAIL_LINES = 12
TIME_LIMIT_S = 1200


@dataclass(frozen=True)
class Job:
    scenario: str
    # One driver, or for `flights` the source and the sinks.
    drivers: tuple[type[Driver], ...]
    directions: tuple[Direction, ...]
    is_long: bool
    # A part of the names of the checks to run.
    check_filter: str = ""

    @property
    def name(self) -> str:
        return self.scenario if self.scenario == "flights" else f"{self.drivers[0].name} {self.scenario}"

    def main(self) -> None:
        """Prints the results as they come, and exits with 1 after a failure."""
        end_on_signals()
        signal.alarm(TIME_LIMIT_S)
        start = time.monotonic()
        try:
            with workspace(self.name) as directory, contextlib.ExitStack() as stack:
                drivers = [stack.enter_context(running(driver, directory)) for driver in self.drivers]
                if not self.has_work(drivers[0]):
                    print(f"none {self.name}", flush=True)
                    return
                stead = stack.enter_context(Stead(directory, nodes=3 if self.scenario == "faults" else 1))
                for result in self.run(stead, drivers):
                    print(f"     {self.name} ({time.monotonic() - start:.0f} s): {result}", flush=True)
        except (Exception, SystemExit):
            print(f"FAIL {self.name} ({time.monotonic() - start:.0f} s)\n{traceback.format_exc()}", flush=True)
            sys.exit(1)
        print(f"ok   {self.name} ({time.monotonic() - start:.0f} s)", flush=True)

    def has_work(self, driver: Driver) -> bool:
        return bool({"outage": driver.server, "checks": driver.checks()}.get(self.scenario, True))

    def run(self, stead: Stead, drivers: list[Driver]) -> Iterator[str]:
        driver = drivers[0]
        match self.scenario:
            case "faults":
                yield from faults.run(stead, driver, self.directions, self.is_long)
            case "outage":
                yield from outage.run(stead, driver, self.directions, self.is_long)
            case "checks":
                yield from run_checks(stead, driver, self.check_filter)
            case "flights":
                # Only this job pays for importing pandas.
                from connectors import flights

                yield from flights.run(stead, driver, drivers[1:], self.is_long)


def run_checks(stead: Stead, driver: Driver, part_of_name: str) -> Iterator[str]:
    """After a failed check, the others still run."""
    checks = [check for check in driver.checks() if part_of_name in check.__name__]
    require(checks, f"no check of {driver.name} has '{part_of_name}' in its name")
    failed = []
    for check in checks:
        try:
            check(stead)
        except Exception:
            failed.append(check.__name__)
            yield f"{check.__name__} has failed\n{traceback.format_exc()}"
        else:
            yield check.__name__
    require(not failed, f"these checks have failed: {', '.join(failed)}")


def end_on_signals() -> None:
    """Turns signals into an exception, so that `with` blocks kill their processes, which may be frozen."""

    def end(number: int, _: object) -> None:
        for each in (signal.SIGTERM, signal.SIGINT):
            signal.signal(each, signal.SIG_IGN)
        raise SystemExit("the time limit is reached" if number == signal.SIGALRM else "interrupted")

    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGALRM):
        signal.signal(number, end)


@contextlib.contextmanager
def running(driver_class: type[Driver], parent: Path) -> Iterator[Driver]:
    directory = parent / driver_class.name
    directory.mkdir()
    directory.chmod(0o755)
    driver = driver_class(directory)
    try:
        driver.start()
        yield driver
    finally:
        driver.kill()


@contextlib.contextmanager
def workspace(name: str) -> Iterator[Path]:
    """A temporary directory. After a failure, its logs and settings are kept."""
    kept = KEPT_LOGS / name.replace(" ", "-")
    shutil.rmtree(kept, ignore_errors=True)
    with tempfile.TemporaryDirectory(prefix="stead-connectors-", ignore_cleanup_errors=True) as temporary:
        directory = Path(temporary)
        # PostgreSQL runs as another user.
        directory.chmod(0o755)
        try:
            yield directory
        except BaseException as error:
            error.add_note(keep_logs(directory, kept))
            raise


def keep_logs(directory: Path, kept: Path) -> str:
    """Returns the ends of the connectors' logs, for machines whose files nobody can look at."""
    for pattern in ("*.log", "*.toml", "*/*.log", "*/*.toml"):
        for file in filter(Path.is_file, directory.glob(pattern)):
            copy = kept / file.relative_to(directory)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, copy)
    logs = sorted([*kept.glob("source-*.log"), *kept.glob("sink-*.log")], key=lambda log: log.name)
    tails = [[f"-- {log.name}", *log.read_text(errors="replace").splitlines()[-LOG_TAIL_LINES:]] for log in logs]
    return "\n".join([*(line for tail in tails for line in tail), f"The logs are in {kept}"])
