"""Prints the licenses of the libraries in the programs. Most of them demand that a copy accompanies the programs."""

import argparse
import json
import re
import subprocess
from collections import defaultdict
from pathlib import Path
from typing import Any

LICENSE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice)(?!.*\.(rs|py|sh)$)", re.IGNORECASE)
# Directories of OpenSSL and zlib whose code is in no program.
UNLINKED_DIRECTORIES = {"perl", "contrib"}


def cargo(*arguments: str) -> str:
    return subprocess.run(["cargo", *arguments, "--locked"], stdout=subprocess.PIPE, text=True, check=True).stdout


def linked_crates(triple: str, programs: list[str]) -> list[dict[str, Any]]:
    """Cargo's metadata of the foreign crates in the programs."""
    features = ["--features=stead-connect/vendored"] if "stead-connect" in programs else []
    packages = [f"--package={program}" for program in programs]
    tree = cargo("tree", *packages, *features, f"--target={triple}", "--edges=normal,no-proc-macro", "--prefix=none")
    linked = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    crates = json.loads(cargo("metadata", "--format-version=1", *features, f"--filter-platform={triple}"))["packages"]
    # openssl-src has the code of OpenSSL, but counts as a dependency of the build.
    return [
        crate
        for crate in crates
        if crate["source"] and ((crate["name"], crate["version"]) in linked or crate["name"] == "openssl-src")
    ]


def license_files(directory: Path) -> list[Path]:
    """Libraries in C have their licenses in subdirectories."""
    files = [path for path in sorted(directory.rglob("*")) if LICENSE_FILE.match(path.name) and path.is_file()]
    return [path for path in files if UNLINKED_DIRECTORIES.isdisjoint(path.relative_to(directory).parts)]


def main(triple: str, programs: list[str], further_files: list[Path]) -> None:
    print("The programs contain these libraries, unchanged. crates.io has the source code of each.\n")
    users: defaultdict[str, list[str]] = defaultdict(list)
    for crate in linked_crates(triple, programs):
        print(f"{crate['name']} {crate['version']}: {crate['license']}; {crate['repository'] or 'no repository'}")
        for path in license_files(Path(crate["manifest_path"]).parent):
            users[path.read_text(errors="replace").strip()].append(crate["name"])
    for path in further_files:
        users[path.read_text().strip()].append(path.parent.name)
    for text, names in users.items():
        print(f"\n{'=' * 80}\n{', '.join(sorted(set(names)))}\n{'=' * 80}\n\n{text}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("triple", help="Rust's name of the platform")
    parser.add_argument("--program", action="append", required=True, help="stead or stead-connect")
    parser.add_argument("--license", type=Path, action="append", default=[], help="a further file to print")
    arguments = parser.parse_args()
    main(arguments.triple, arguments.program, arguments.license)
