"""The command line."""

import argparse
import shutil
from dataclasses import dataclass
from pathlib import Path

from pekko_cluster import MAP_KEYS
from results import STEAD

SYSTEMS = {"stead": STEAD, "pekko-durable": "Pekko, LMDB", "pekko-memory": "Pekko, memory"}
# The default of a collection's `keys-max`.
KEYS_MAX = 2_000_000
# Each flag with its default and its meaning.
COUNTS = {
    "connections": (256, "connections of the load generator"),
    "small-keys": (10_000, "keys and entities that the rates are measured with"),
    "slices": (3, "measurements of each rate; the table has their median"),
}
TIMES = {
    "slice": (2, "of one measurement of a rate"),
    "warm-up": (4, "of load before Stead's rates"),
    "jvm-warm-up": (20, "of load before Pekko's rates"),
    "lag": (6, "in which the lag is measured"),
    "start-limit": (45, "until nodes are members, or agree after the load"),
    "fill-limit": (100, "until the first node has all keys"),
    "catch-up-limit": (45, "until a new node has all keys"),
    "total-limit": (570, "of the whole run, after the builds"),
}


@dataclass(frozen=True)
class Options:
    """`--help` describes each field. Times are in seconds."""

    program: Path | None
    systems: list[str]
    keys: list[int]
    build_only: bool
    connections: int
    small_keys: int
    slices: int
    slice: int
    warm_up: int
    jvm_warm_up: int
    lag: int
    start_limit: int
    fill_limit: int
    catch_up_limit: int
    total_limit: int


def parse() -> Options:
    parser = argparse.ArgumentParser(description="Compares Stead's collections with Pekko Distributed Data.")
    parser.add_argument("--program", type=lambda path: Path(path).resolve(), metavar="PATH", help="the program `stead`")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS), help="(default: all)")
    help_text = "the sizes that a new node catches up with (default: 100000 1000000)"
    parser.add_argument("--keys", nargs="*", type=size, default=[100_000, 1_000_000], help=help_text)
    parser.add_argument("--build-only", action="store_true", help="only build the entity and Pekko's program")
    for flags, unit, prefix in ((COUNTS, "COUNT", ""), (TIMES, "SECONDS", "the time ")):
        for name, (default, meaning) in flags.items():
            help_text = f"{prefix}{meaning} (default: {default})"
            parser.add_argument(f"--{name}", type=positive, default=default, metavar=unit, help=help_text)
    options = Options(**vars(parser.parse_args()))

    has_program = options.program and shutil.which(options.program)
    if "stead" in options.systems and not options.build_only and not has_program:
        parser.error("--program must name the program `stead`; `cargo build --release -p stead` builds it")
    tools = ["wrk"] + [tool for name in options.systems for tool in (["cargo"] if name == "stead" else ["java", "mvn"])]
    if missing := sorted({tool for tool in tools if not shutil.which(tool)}):
        parser.error(f"install {' and '.join(missing)} first; see benchmarks/README.md")
    return options


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is not a whole number above 0")
    return int(text)


def size(text: str) -> int:
    if positive(text) % MAP_KEYS or int(text) > KEYS_MAX:
        raise argparse.ArgumentTypeError(f"{text} is not a multiple of {MAP_KEYS} up to {KEYS_MAX}")
    return int(text)
