#!/usr/bin/env python3
"""Compares Stead's collections with Pekko Distributed Data. benchmarks/README.md describes the method.

    python3 benchmarks/collections/main.py --program target/release/stead

Figures go to standard error as they come, and the tables go to standard output at the end.
"""

import functools
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import catch_up
import pekko_cluster
import rates
import stead_cluster
from cluster import Cluster
from deadline import Deadline
from options import SYSTEMS, Options, parse
from results import Results
from trial import Trial

ClusterFactory = Callable[[Path], Cluster]


def main() -> int:
    options = parse()
    factories, build_failures = build(options)
    if options.build_only:
        return 1 if build_failures else 0

    # The cheap measurements of all systems come first, in case the time runs out.
    measurements: dict[str, Callable[[Trial], None]] = {"rates and lag": rates.measure}
    measurements |= {f"{keys:,} keys": functools.partial(catch_up.measure, keys=keys) for keys in sorted(options.keys)}
    run = Deadline(options.total_limit)
    results = Results([*factories, *build_failures], run)
    for system in build_failures:
        results.note(system, "the build has failed")
    is_complete = not build_failures
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        for name, measure in measurements.items():
            for system, factory in factories.items():
                with tempfile.TemporaryDirectory(prefix="stead-benchmark-") as directory:
                    trial = Trial(system, factory(Path(directory)), options, run, results)
                    is_complete &= attempt(name, measure, trial)
    except KeyboardInterrupt:
        is_complete = False
        results.note("All systems", "the run was interrupted")
    print(results.markdown())
    return 0 if is_complete else 1


def build(options: Options) -> tuple[dict[str, ClusterFactory], list[str]]:
    """Returns the systems that can run, and the others. The build tools print their own errors."""
    factories: dict[str, ClusterFactory] = {}
    failures, build_pekko = [], functools.cache(pekko_cluster.build)
    for name in dict.fromkeys(options.systems):
        try:
            if name == "stead":
                program, guest = options.program or Path("stead"), stead_cluster.build_guest()
                factories[SYSTEMS[name]] = functools.partial(stead_cluster.SteadCluster, program=program, guest=guest)
            else:
                factories[SYSTEMS[name]] = functools.partial(
                    pekko_cluster.PekkoCluster, class_path=build_pekko(), is_durable=name == "pekko-durable"
                )
        except subprocess.CalledProcessError:
            failures.append(SYSTEMS[name])
    return factories, failures


def attempt(name: str, measure: Callable[[Trial], None], trial: Trial) -> bool:
    """Runs a measurement, and stops its nodes. Any failure becomes a note, so that the other measurements run."""
    trial.results.log(f"{trial.system}: measuring {name}")
    try:
        trial.run.require(1)
        measure(trial)
    except Exception as error:
        trial.note(f"the measurement of {name} has stopped: {str(error) or type(error).__name__}")
        for node in trial.cluster.nodes:
            trial.results.log(f"the log of {node.directory.name} ends with:\n{node.log_tail()}")
        return False
    finally:
        trial.cluster.stop()
    return True


if __name__ == "__main__":
    sys.exit(main())
