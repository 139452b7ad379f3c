"""Runs scenarios against real servers, several side by side."""

import argparse
import multiprocessing
import multiprocessing.connection
import sys
import time
from multiprocessing.process import BaseProcess

from connectors import systems
from connectors.driver import Direction
from connectors.jobs import Job, end_on_signals
from connectors.stead import program

# The share of the machine that a job takes, in the order of the starts. `outage` mostly waits.
WEIGHTS = {"flights": 2, "outage": 1, "faults": 2, "checks": 2}
FLIGHT_SYSTEMS = ("kafka", "postgres", "parquet")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/connectors/run.sh", description=__doc__)
    parser.add_argument("systems", nargs="*", metavar="SYSTEM", help=f"{', '.join(systems.MODULES)}; default: all")
    parser.add_argument("--scenario", action="append", choices=WEIGHTS, help="default: all; `flights` needs no SYSTEM")
    parser.add_argument("--direction", choices=[direction.value for direction in Direction], help="default: both")
    parser.add_argument("--check", default="", metavar="TEXT", help="only the checks with this text in their names")
    parser.add_argument("--long", action="store_true", help="100,000 records, a minute down, all flights; no checks")
    parser.add_argument("--jobs", type=int, default=4, help="jobs at once; twice as many outages (default: 4)")
    parser.add_argument("--install", action="store_true", help="only install the servers")
    return parser.parse_args()


def plan(options: argparse.Namespace) -> list[Job]:
    left_out = {"flights": options.systems, "checks": options.long}
    default = ["checks"] if options.check else [name for name in WEIGHTS if not left_out.get(name)]
    jobs = []
    for scenario in options.scenario or default:
        if scenario == "flights":
            drivers = tuple(systems.load([name])[0] for name in FLIGHT_SYSTEMS)
            jobs.append(Job(scenario, drivers, (), options.long))
            continue
        for driver in systems.load(options.systems):
            directions = tuple(each for each in driver.guarantees if options.direction in (None, each.value))
            if directions:
                jobs.append(Job(scenario, (driver,), directions, options.long, options.check))
    # Kafka's jobs take longest, since each starts JVMs.
    return sorted(jobs, key=lambda job: job.drivers[0].name != "kafka")


def run(jobs: list[Job], capacity: int) -> list[str]:
    """Returns the names of the jobs that have failed."""
    waiting, failed = list(jobs), []
    running: dict[BaseProcess, Job] = {}
    try:
        while waiting or running:
            while waiting and sum(WEIGHTS[job.scenario] for job in (waiting[0], *running.values())) <= capacity:
                started = multiprocessing.get_context("spawn").Process(target=waiting[0].main)
                started.start()
                running[started] = waiting.pop(0)
            multiprocessing.connection.wait([process.sentinel for process in running])
            for process in [process for process in running if not process.is_alive()]:
                job = running.pop(process)
                failed += [job.name] if process.exitcode else []
    finally:
        for process in running:
            process.terminate()
    return failed


def main() -> None:
    options = parse()
    jobs = plan(options)
    if not jobs:
        sys.exit("no selected system has this direction")
    for driver in dict.fromkeys(driver for job in jobs for driver in job.drivers):
        driver.install()
    if options.install:
        return
    for path in (program(), program().with_name("stead-connect")):
        if not path.is_file():
            sys.exit(f"there is no {path}; build it, or set STEAD_BINARY")
    end_on_signals()
    start = time.monotonic()
    failed = run(jobs, max(options.jobs, 1) * max(WEIGHTS.values()))
    print(f"{len(jobs) - len(failed)} of {len(jobs)} jobs have passed in {time.monotonic() - start:.0f} s")
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
