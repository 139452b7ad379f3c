"""Prints the licenses of the libraries in the program. Most of them demand that a copy accompanies it.

    python3 deploy/packaging/third_party_licenses.py TARGET_TRIPLE [FURTHER_LICENSE_FILE...]
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

LICENSE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice)(?!.*\.(rs|py|sh)$)", re.IGNORECASE)


def cargo(*arguments: str) -> str:
    return subprocess.run(["cargo", *arguments, "--locked"], stdout=subprocess.PIPE, text=True, check=True).stdout


def linked_crates(triple: str) -> list[dict[str, Any]]:
    """Cargo's metadata of the foreign crates in the program."""
    tree = cargo("tree", "--package=stead", f"--target={triple}", "--edges=normal,no-proc-macro", "--prefix=none")
    linked = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    crates = json.loads(cargo("metadata", "--format-version=1", f"--filter-platform={triple}"))["packages"]
    return [crate for crate in crates if crate["source"] and (crate["name"], crate["version"]) in linked]


def main(triple: str, *further_files: str) -> None:
    print("The program contains these libraries, unchanged. crates.io has the source code of each.\n")
    users: defaultdict[str, list[str]] = defaultdict(list)
    for crate in linked_crates(triple):
        print(f"{crate['name']} {crate['version']}: {crate['license']}; {crate['repository'] or 'no repository'}")
        # Libraries in C have their licenses in subdirectories.
        for path in sorted(Path(crate["manifest_path"]).parent.rglob("*")):
            if LICENSE_FILE.match(path.name) and path.is_file():
                users[path.read_text(errors="replace").strip()].append(crate["name"])
    for path in map(Path, further_files):
        users[path.read_text().strip()].append(path.parent.name)
    for text, names in users.items():
        print(f"\n{'=' * 80}\n{', '.join(sorted(set(names)))}\n{'=' * 80}\n\n{text}")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
