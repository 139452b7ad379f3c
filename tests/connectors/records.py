"""The records that tests send, and the check of what has arrived."""

import collections
import enum
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from connectors.waiting import Failure

# A flat JSON object. Its values are `int`, `str` or `None`.
Record = dict[str, Any]

KEYS = 100
EXAMPLES_MAX = 5


class Guarantee(enum.Enum):
    ONCE = "once"
    AT_LEAST_ONCE = "at least once"


@dataclass(frozen=True)
class Stream:
    """A sequence of records. It is a type in Stead, and a topic, stream, table or directory in the other system."""

    # Lower-case letters and digits, beginning with a letter. The connector has this name too.
    name: str
    # All fields, each `int` (64 bits) or `str`. Every stream has `serial`, which is unique, rises, and is never `None`.
    fields: Mapping[str, type]
    # The field with the entity's id, which is never `None`. Records with the same key must stay in order.
    key: str = "key"
    # The name of the events that a sink reads. An event's body is the record.
    event: str = "published"


def numbered_stream(name: str) -> Stream:
    """A stream for the records of `numbered`."""
    return Stream(name, {"serial": int, "key": str, "text": str})


def numbered(start: int, stop: int, padding: int = 0) -> Iterator[Record]:
    """Records of about 100 bytes and the padding, whose text needs escaping in JSON, SQL and CSV."""
    for serial in range(start, stop):
        text = f"Zoë's \"record\", \\ number {serial:032}{'.' * padding}"
        yield {"serial": serial, "key": f"k{serial % KEYS}", "text": text}


def check_delivery(sent: Iterable[Record], found: Iterable[Record], guarantee: Guarantee, key: str = "key") -> int:
    """Fails unless `found` has each record unchanged, as often as guaranteed, and first in the order of its key.

    Returns the number of repetitions.
    """
    expected = {record["serial"]: record for record in sent}
    faults: dict[str, list[object]] = collections.defaultdict(list)
    seen: set[int] = set()
    latest: dict[str, int] = {}
    repeated = []
    for record in found:
        serial = record.get("serial", -1)
        if record != expected.get(serial):
            faults["changed or never sent"].append(record)
        elif serial in seen:
            repeated.append(serial)
        else:
            seen.add(serial)
            if serial < latest.get(record[key], serial):
                faults["out of order"].append(f"{serial} after {latest[record[key]]}")
            latest[record[key]] = serial
    faults["lost"] += sorted(expected.keys() - seen)
    if guarantee is Guarantee.ONCE:
        faults["doubled"] += repeated
    lines = [f"{len(cases)} {fault}, such as {cases[:EXAMPLES_MAX]}" for fault, cases in faults.items() if cases]
    if lines:
        raise Failure(f"of {len(expected)} records: {'; '.join(lines)}")
    return len(repeated)
