#!/usr/bin/env python3
"""Runs Stead with the settings of small machines, and measures the peak memory of all its processes.

    STEAD_BINARY=PROGRAM python3 tests/small_machines.py [node] [up] [demo]

node: one node with 512 MiB and entities in Rust, C and Go. up: `stead up` with 4 GiB and an entity in each
language. demo: tests/demo.sh with 4 GiB. Fails if a request fails or a peak exceeds the memory.

The peak is the highest sum of the resident memory of nodes, child processes and clients, sampled from /proc. It
leaves out the page cache and the tools that build components.
Needs Linux, and the compilers that `stead doctor` lists.
"""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PROGRAM = Path(os.environ.get("STEAD_BINARY", ROOT / "target/release/stead")).resolve()
PROJECTS = ROOT / "target/small-machines"
# A copy of the program, by which the processes of this run are recognized.
RUN_PROGRAM = PROJECTS.resolve() / f"stead-{os.getpid()}"
MEMORY_FIELDS = ["RssAnon", "RssShmem", "VmSwap", "RssFile"]
# The target directory of the tests' components, where the dependencies of Rust projects are built already.
GUESTS = str(ROOT / "target/guests")
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("STEAD_")}
LANGUAGES = ["rust", "c", "go", "cpp", "ts", "js", "python"]
SAMPLE_INTERVAL_S = 0.1
READY_TIMEOUT_S = 180
COMMAND_TIMEOUT_S = 1800
VIEW = """
create table counts (entity text primary key);
-- on: my-rust/incremented
insert or ignore into counts values (@entity);
-- query: size
select count(*) as size from counts;
"""
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def resident_kib() -> int:
    """The resident memory of this run's processes of Stead. The program's file counts once."""
    private, mapped = 0, [0]
    for pid in filter(str.isdigit, os.listdir("/proc")):
        # The process may have ended, or belong to another user.
        with contextlib.suppress(OSError, KeyError):
            if os.readlink(f"/proc/{pid}/exe") == str(RUN_PROGRAM):
                fields = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
                anonymous, shared, swapped, file = (int(fields[name].split()[0]) for name in MEMORY_FIELDS)
                private += anonymous + shared + swapped
                mapped.append(file)
    return private + max(mapped)


@contextlib.contextmanager
def measured(name: str, total_mib: int) -> Iterator[None]:
    """Samples the processes of Stead that this script starts meanwhile, and checks their peak."""
    samples: list[int] = []
    done = threading.Event()

    def sample() -> None:
        while not done.wait(SAMPLE_INTERVAL_S):
            samples.append(resident_kib())

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield
    finally:
        done.set()
        sampler.join()
    peak_mib = max(samples) // 1024
    print(f"{name}: peak {peak_mib} MiB of {total_mib} MiB ({len(samples)} samples)", flush=True)
    if not 0 < peak_mib <= total_mib:
        sys.exit(f"{name}: the peak does not fit")


def stead(*arguments: object, **variables: str) -> str:
    command = [str(argument) for argument in (RUN_PROGRAM, *arguments)]
    result = subprocess.run(
        command, env=ENVIRONMENT | variables, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, check=False
    )
    if result.returncode:
        sys.exit(f"{' '.join(command)} exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def build(language: str) -> Path:
    """Builds the project of `stead new`. Later runs reuse it."""
    project = PROJECTS / language
    if not project.exists():
        stead("new", f"my-{language}", "--lang", language, "--path", project)
        if language == "rust":
            shutil.copy(ROOT / "samples/Cargo.lock", project)
    stead("build", project, CARGO_TARGET_DIR=GUESTS)
    return project


def free_ports(count: int) -> int:
    """The first of consecutive free ports, below those of outgoing connections."""
    for first in range(20_000, 32_000, count):
        with contextlib.suppress(OSError):
            for port in range(first, first + count):
                socket.create_server(("127.0.0.1", port)).close()
            return first
    sys.exit("there are no free ports")


def wait_until_ready(process: subprocess.Popen[bytes], log: Path, text: str) -> None:
    deadline = time.monotonic() + READY_TIMEOUT_S
    while text not in log.read_text():
        if process.poll() is not None or time.monotonic() > deadline:
            sys.exit(f"not ready:\n{log.read_text()}")
        time.sleep(0.1)


def use(projects: dict[str, Path], port: int, directory: Path) -> None:
    """Deploys each project without its tools, and a view, and calls the entities."""
    addresses = {"STEAD_INGRESS": f"http://127.0.0.1:{port}", "STEAD_ADMIN": f"http://127.0.0.1:{port + 1}"}
    for language, project in projects.items():
        stead("deploy", project, PATH="/nonexistent", CARGO_TARGET_DIR=GUESTS, **addresses)
        for entity in range(50):
            # Retries wait for the nodes that still load the component.
            reply = stead("call", f"my-{language}/{entity}", "increment", '{"by": 2}', "--retry", 60, **addresses)
            if reply.strip() != "2":
                sys.exit(f"my-{language}/{entity} replied {reply!r}")
    (directory / "counts.sql").write_text(VIEW)
    stead("deploy", directory / "counts.sql", **addresses)
    for language in projects:
        load = ["--command", "increment", "--body", '{"by": 1}', "--clients", 32, "--entities", 10_000]
        load += ["--duration", "3s"]
        report = json.loads(stead("bench", f"my-{language}", *load, "--json", **addresses))["bench"]
        failures = report["by-status"] | report["connection-errors"]
        print(f"  {language}: {report['succeeded']} commands succeeded, {sum(failures.values())} failed", flush=True)
        if failures or not report["succeeded"]:
            sys.exit(f"my-{language}: {failures}")
    with HTTP.open(f"http://127.0.0.1:{port}/views/counts/size", timeout=30) as response:
        if json.load(response)[0]["size"] < 50:
            sys.exit("the view lacks entities")


def serve(verb: str, total_mib: int, languages: list[str]) -> None:
    projects = {language: build(language) for language in languages}
    port = free_ports(23)
    flags, ready = {
        "node": ([f"--ingress-listen=127.0.0.1:{port}", f"--admin-listen=127.0.0.1:{port + 1}"], "ready:"),
        "up": ([f"--port={port}"], "Ctrl-C stops"),
    }[verb]
    with tempfile.TemporaryDirectory() as temporary, measured(f"stead {verb}", total_mib):
        directory = Path(temporary)
        log = directory / "output.log"
        command = [RUN_PROGRAM, verb, "--data=data", f"--set=memory.total={total_mib}MiB", *flags]
        with log.open("w") as output:
            process = subprocess.Popen(command, cwd=directory, env=ENVIRONMENT, stdout=output, stderr=output)
        try:
            wait_until_ready(process, log, ready)
            use(projects, port, directory)
        finally:
            process.terminate()
            process.wait(timeout=READY_TIMEOUT_S)
            lines = (line for file in directory.rglob("*.log") for line in file.read_text("latin-1").splitlines())
            for line in sorted(line for line in lines if "memory" in line):
                print(f"  {line}")


def demo() -> None:
    variables = {"STEAD_BINARY": str(RUN_PROGRAM), "STEAD_MEMORY_TOTAL": "4GiB"}
    with measured("the demo", 4096):
        subprocess.run(["bash", ROOT / "tests/demo.sh"], env=ENVIRONMENT | variables, check=True)


def main() -> None:
    scenarios = {
        "node": lambda: serve("node", 512, LANGUAGES[:3]),
        "up": lambda: serve("up", 4096, LANGUAGES),
        "demo": demo,
    }
    if not PROGRAM.is_file() or not set(sys.argv[1:]) <= scenarios.keys():
        sys.exit(__doc__)
    PROJECTS.mkdir(parents=True, exist_ok=True)
    shutil.copy(PROGRAM, RUN_PROGRAM)
    try:
        for name in sys.argv[1:] or scenarios:
            scenarios[name]()
    finally:
        RUN_PROGRAM.unlink()


if __name__ == "__main__":
    main()
