"""Writes the contract that the imported modules need.

A component imports all functions of its contract, and a node without collections refuses `read-collection`.
"""

import re
import sys
from pathlib import Path

_PACKAGE = Path(__file__).parent
_USE = re.compile(rb"\.\s*collection\s*\(|\w\.collection\b")
_DECLARATION = re.compile(r"^( *///.*\n)* *read-collection:[^;]*;", re.MULTILINE)


def write_contract(path: str) -> None:
    contract = (_PACKAGE / "entity.wit").read_text(encoding="utf-8")
    Path(path).write_text(contract if _uses_collections() else _DECLARATION.sub("", contract), encoding="utf-8")


def _uses_collections() -> bool:
    # A package may put any object into `sys.modules`.
    files = [Path(str(getattr(module, "__file__", ""))) for module in list(sys.modules.values())]
    sources = (file for file in files if file.suffix == ".py" and file.parent != _PACKAGE and file.is_file())
    return any(_USE.search(source.read_bytes()) for source in sources)
