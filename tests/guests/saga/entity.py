"""The workflow of src/lib.rs in Python."""

from dataclasses import dataclass

from stead import HttpRequest, Message
from stead.workflow import Step, Wait, Workflow

URL = "https://example.com/"


@dataclass
class Order:
    item: str


workflow = Workflow(
    Order,
    Step(
        "reserve",
        lambda order: Message(f"stock/{order.input.item}", "reserve", order.id),
        undo=lambda order: Message(f"stock/{order.input.item}", "release"),
        time_limit_ms=2000,
    ),
    Step("pause", lambda _: Wait(1000)),
    Step(
        "charge",
        lambda order: HttpRequest("PUT", URL, order.results["reserve"]),
        undo=lambda order: HttpRequest("DELETE", URL, order.results["reserve"]),
        time_limit_ms=5000,
    ),
    removed=["approve"],
)
