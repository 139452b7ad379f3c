"""What all measurements share."""

from dataclasses import dataclass

from cluster import Cluster
from deadline import Deadline
from options import Options
from results import Results


@dataclass(frozen=True)
class Trial:
    """One measurement of one system, on a cluster of its own."""

    system: str
    cluster: Cluster
    options: Options
    run: Deadline
    results: Results

    def add(self, row: str, value: float, progress: str | None = None) -> None:
        self.results.add(self.system, row, value, progress)

    def note(self, text: str) -> None:
        self.results.note(self.system, text)
