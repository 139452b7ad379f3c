"""The cart of src/lib.rs in Python. Prices are in minor units (cents)."""

from dataclasses import dataclass, field
from typing import Annotated

from stead import After, Context, Limits, Rejection, apply, command, entity, query

QUANTITY_MAX, LINES_MAX, UNIT_PRICE_MAX = 999, 200, 100_000_000

Quantity = Annotated[int, Limits(0, 2**32 - 1)]
Unsigned = Annotated[int, Limits(minimum=0)]


@dataclass
class Line:
    quantity: Quantity
    unit_price: Unsigned


@dataclass
class Contents:
    lines: dict[str, Line]
    total: Unsigned
    checked_out: bool


@dataclass
class ItemAdded:
    """An article was added."""

    sku: str
    quantity: Quantity
    unit_price: Unsigned


@dataclass
class ItemRemoved:
    """An article was removed, or its quantity reduced."""

    sku: str
    quantity: Quantity


@dataclass
class CheckedOut:
    """The contents were bought."""

    at_ms: Unsigned


@entity
class Cart:
    """A shopping cart: articles with their quantities, until it is checked out."""

    lines: dict[str, Line] = field(default_factory=dict)
    checked_out_at_ms: Unsigned | None = None

    @command
    def add_item(self, ctx: Context, sku: str, unit_price: Unsigned, quantity: Quantity = 1) -> After[Contents]:
        """Adds an article at its current price."""
        self.check_open()
        if not sku.strip() or len(sku.encode()) > 64:
            raise implausible("sku")
        if unit_price > UNIT_PRICE_MAX:
            raise implausible("unit_price")
        if sku not in self.lines and len(self.lines) >= LINES_MAX:
            raise Rejection("too-many-lines", f"A cart holds at most {LINES_MAX} different articles.")
        total = self.quantity_of(sku) + quantity
        if quantity == 0 or total > QUANTITY_MAX:
            raise out_of_range(total)
        ctx.record(ItemAdded(sku, quantity, unit_price))
        return After(self.contents)

    @command
    def remove_item(self, ctx: Context, sku: str, quantity: Quantity | None = None) -> After[Contents]:
        """Removes an article, or only `quantity` pieces of it."""
        self.check_open()
        if sku not in self.lines:
            raise Rejection("unknown-item", f"There is no {sku!r} in the cart.", status=404, details={"sku": sku})
        if quantity is not None and not 1 <= quantity <= self.quantity_of(sku):
            raise out_of_range(quantity)
        ctx.record(ItemRemoved(sku, quantity or self.quantity_of(sku)))
        return After(self.contents)

    @command
    def check_out(self, ctx: Context) -> After[Contents]:
        """Buys the contents. After that, the cart can't change any more."""
        self.check_open()
        if not self.lines:
            raise Rejection("empty", "There is nothing in the cart to check out.", status=409)
        ctx.record(CheckedOut(ctx.now_ms))
        return After(self.contents)

    @command
    def discard(self, ctx: Context):
        """Deletes the cart with its events, unless it has been checked out."""
        self.check_open()
        ctx.delete(purge_events=True)

    @query
    def contents(self) -> Contents:
        """Returns the articles and their total price."""
        total = sum(line.quantity * line.unit_price for line in self.lines.values())
        return Contents(self.lines, total, self.checked_out_at_ms is not None)

    @apply
    def item_added(self, event: ItemAdded):
        self.lines[event.sku] = Line(self.quantity_of(event.sku) + event.quantity, event.unit_price)

    @apply
    def item_removed(self, event: ItemRemoved):
        self.lines[event.sku].quantity -= event.quantity
        if self.quantity_of(event.sku) == 0:
            del self.lines[event.sku]

    @apply
    def checked_out(self, event: CheckedOut):
        self.checked_out_at_ms = event.at_ms

    def quantity_of(self, sku):
        return self.lines[sku].quantity if sku in self.lines else 0

    def check_open(self):
        if self.checked_out_at_ms is not None:
            raise Rejection("already-checked-out", "The cart has been checked out already.", status=409)


def implausible(name):
    return Rejection("implausible-item", f"The {name} is not one that an article can have.", details={"field": name})


def out_of_range(quantity):
    message = f"A cart holds 1 to {QUANTITY_MAX} of an article, not {quantity}."
    return Rejection("quantity-out-of-range", message, details={"quantity": quantity})
