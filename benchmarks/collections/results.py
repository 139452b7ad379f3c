"""Prints each figure when it is measured, and all figures as Markdown at the end."""

import math
import sys
from dataclasses import dataclass

from deadline import Deadline

STEAD = "Stead"


@dataclass(frozen=True)
class Figure:
    """A measured value. With `progress`, the phase has not finished, and the value is the time until then."""

    value: float
    progress: str | None = None

    def __str__(self) -> str:
        return f"> {rounded(self.value)} ({self.progress})" if self.progress else rounded(self.value)


class Results:
    """The table of all systems, the table of Stead's budgets, and notes about what went wrong."""

    def __init__(self, systems: list[str], run: Deadline) -> None:
        self.systems, self.run = systems, run
        self.rows: dict[str, dict[str, Figure]] = {}
        self.budgets: list[list[str]] = []
        self.notes: list[str] = []

    def add(self, system: str, row: str, value: float, progress: str | None = None) -> None:
        self.rows.setdefault(row, {})[system] = figure = Figure(value, progress)
        self.log(f"{system}: {row}: {figure}")

    def add_budget(self, what: str, measured: str, budget: str, is_met: bool) -> None:
        self.budgets.append([what, measured, budget, "met" if is_met else "**missed**"])
        self.log(f"{STEAD}: {what}: {measured}")

    def note(self, system: str, text: str) -> None:
        self.notes.append(f"{system}: {text}")
        self.log(self.notes[-1])

    def log(self, text: str) -> None:
        print(f"{self.run.elapsed_s():4.0f} s  {text}", file=sys.stderr, flush=True)

    def markdown(self) -> str:
        peers = [system for system in self.systems if system != STEAD and STEAD in self.systems]
        rows = [
            [row, *(str(figures.get(system, "not measured")) for system in self.systems)]
            + [ratio(figures.get(STEAD), figures.get(peer)) for peer in peers]
            for row, figures in self.rows.items()
        ]
        parts = [
            table(["", *self.systems, *(f"{STEAD} / {peer}" for peer in peers)], rows),
            table(["what", "measured", "budget", ""], self.budgets),
            "\n".join(f"- {note}" for note in self.notes),
        ]
        return "\n\n".join(part for part in parts if part)


def ratio(own: Figure | None, other: Figure | None) -> str:
    """An unfinished phase gives only a bound."""
    if not own or not other or other.value <= 0 or (own.progress and other.progress):
        return ""
    bound = "> " if own.progress else "< " if other.progress else ""
    return f"{bound}{rounded(own.value / other.value)} ×"


def rounded(value: float) -> str:
    """Three significant digits, but all digits before the point."""
    decimals = max(0, 2 - math.floor(math.log10(abs(value)))) if value else 0
    return f"{value:,.{decimals}f}"


def table(head: list[str], rows: list[list[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in (head, *rows)]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]]) if rows else ""
