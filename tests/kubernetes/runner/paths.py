"""The directories that run.sh and the fixture provide."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


def state() -> Path:
    """The files of the control plane and of all machines."""
    return Path(os.environ["STATE"])


def logs() -> Path:
    """The only part of the state that stays after a scenario."""
    return state() / "logs"


def inputs() -> Path:
    """The program, the components and the data sets."""
    return Path(os.environ["INPUTS"])
