#!/usr/bin/env python3
"""Measures a cluster over three regions. benchmarks/README.md describes the method.

    python3 benchmarks/regions/main.py --program target/release/stead compare
    python3 benchmarks/regions/main.py --program target/release/stead elections

Figures go to standard error as they come, and a table goes to standard output at the end.
"""

import argparse
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import elections
from delay_cost import Comparison
from local_cluster import BenchmarkError, LocalCluster

ROOT = Path(__file__).resolve().parents[2]


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        component = options.component or build_component()
        with LocalCluster.run(options.program, component, is_delayed=True) as delayed:
            if options.measurement == "elections":
                print(elections.measure(delayed, options.minutes, options.rate))
                return
            with LocalCluster.run(options.program, component, is_delayed=False) as plain:
                print(Comparison(delayed, plain, options.slice_seconds, options.clients).measure())
    except (BenchmarkError, OSError, subprocess.SubprocessError) as error:
        sys.exit(f"error: {error}")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--program", type=existing_file, required=True, help="the program `stead`")
    parser.add_argument("--component", type=existing_file, help="the sample `account`; by default it is built")
    measurements = parser.add_subparsers(dest="measurement", required=True)

    def add(name: str, text: str) -> argparse.ArgumentParser:
        return measurements.add_parser(name, help=text, formatter_class=argparse.ArgumentDefaultsHelpFormatter)

    compare = add("compare", "latencies and throughput, with and without delay")
    compare.add_argument("--slice-seconds", type=positive(float), default=1.5, help="of a latency; throughput has 3 ×")
    compare.add_argument("--clients", type=positive(int), default=3072, help="for the throughput")
    count = add("elections", "the number of elections under load")
    count.add_argument("--minutes", type=positive(float), default=20, help="the duration of the load")
    count.add_argument("--rate", type=positive(int), default=3000, help="commands a second of all regions together")
    return parser.parse_args()


def existing_file(text: str) -> Path:
    if not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"there is no file {text}")
    return Path(text).resolve()


def positive(kind: Callable[[str], float]) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not 0 < kind(text) < float("inf"):
            raise argparse.ArgumentTypeError(f"{text} is not a positive number")
        return kind(text)

    return number


def build_component() -> Path:
    target = ROOT / "target" / "guests"
    command = ["cargo", "build", "--quiet", "--release", "--locked", "--target", "wasm32-wasip2"]
    package = ["--package", "stead-sample-account", "--target-dir", str(target)]
    subprocess.run([*command, *package], cwd=ROOT / "samples", check=True)
    return target / "wasm32-wasip2" / "release" / "stead_sample_account.wasm"


if __name__ == "__main__":
    main()
