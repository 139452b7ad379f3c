"""Builds a component: `python -m stead.build MODULE OUTPUT`."""

import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path


def build(module: str, output: Path) -> int:
    package = Path(__file__).parent
    with tempfile.TemporaryDirectory() as directory:
        contract = str(Path(directory, "entity.wit"))
        # A native import reports errors sooner, and with the real paths. It also shows which modules the component has.
        script = f"import {module}\nfrom stead._contract import write_contract\nwrite_contract({contract!r})"
        if subprocess.call([sys.executable, "-B", "-c", script]):
            return 1
        output.parent.mkdir(parents=True, exist_ok=True)
        # componentize-py looks for the resource in a module with the name of its interface.
        Path(directory, "guest.py").write_text(f"from stead._guest import Entity, Guest, load\nload({module!r})\n")
        paths = dict.fromkeys([directory, ".", str(package.parent), sysconfig.get_path("purelib")])
        return subprocess.call([
            Path(sysconfig.get_path("scripts"), "componentize-py"),
            *("--quiet", "--world", "entity-type", "--wit-path", contract),
            *("componentize", "guest", "--output", output),
            *(f"--python-path={path}" for path in paths),
        ])


if __name__ == "__main__":
    sys.exit(build(sys.argv[1], Path(sys.argv[2])) if len(sys.argv) == 3 else __doc__)
