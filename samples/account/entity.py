"""The account of src/lib.rs in Python. Amounts are in minor units (cents)."""

from dataclasses import dataclass, field
from typing import Annotated

from stead import After, Context, Limits, Rejection, apply, command, entity, query

AMOUNT_MAX, BALANCE_MAX, HOLDS_MAX = 10**12, 10**15, 1_000

Unsigned = Annotated[int, Limits(minimum=0)]


@dataclass
class Hold:
    amount: Unsigned
    placed_at_ms: Unsigned


@dataclass
class Balance:
    balance: Unsigned
    held: Unsigned
    available: Unsigned


@dataclass
class Placed(Balance):
    hold: str


@dataclass
class Deposited:
    amount: Unsigned


@dataclass
class Withdrawn:
    amount: Unsigned


@dataclass
class HoldPlaced:
    hold: str
    amount: Unsigned
    at_ms: Unsigned


@dataclass
class HoldReleased:
    hold: str


@dataclass
class HoldCaptured:
    hold: str
    amount: Unsigned


@dataclass
class Closed:
    pass


@entity
class Account:
    """A bank account that is never overdrawn."""

    balance: Unsigned = 0
    holds: dict[str, Hold] = field(default_factory=dict)

    @command
    def deposit(self, ctx: Context, amount: Unsigned) -> After[Balance]:
        """Deposits money."""
        check_amount(amount)
        if self.balance + amount > BALANCE_MAX:
            raise conflict("balance-too-high", f"An account holds at most {BALANCE_MAX}.")
        ctx.record(Deposited(amount))
        return After(self.totals)

    @command
    def withdraw(self, ctx: Context, amount: Unsigned) -> After[Balance]:
        """Withdraws money that isn't held."""
        self.check_available(amount)
        ctx.record(Withdrawn(amount))
        return After(self.totals)

    @command
    def place_hold(self, ctx: Context, amount: Unsigned, hold: str | None = None) -> After[Placed]:
        """Reserves money. The hold's name is random unless the caller chooses one."""
        self.check_available(amount)
        name = ctx.random_uuid() if hold is None else hold
        if not 1 <= len(name.encode()) <= 64:
            raise Rejection("bad-hold-name", "A hold's name has 1 to 64 bytes.")
        if name in self.holds:
            raise conflict("hold-exists", f"There is a hold {name!r} already.", hold=name)
        if len(self.holds) >= HOLDS_MAX:
            raise conflict("too-many-holds", f"An account has at most {HOLDS_MAX} holds at once.")
        ctx.record(HoldPlaced(name, amount, ctx.now_ms))
        return After(lambda: Placed(**vars(self.totals()), hold=name))

    @command
    def release_hold(self, ctx: Context, hold: str) -> After[Balance]:
        """Releases a hold's money."""
        self.find_hold(hold)
        ctx.record(HoldReleased(hold))
        return After(self.totals)

    @command
    def capture_hold(self, ctx: Context, hold: str, amount: Unsigned | None = None) -> After[Balance]:
        """Withdraws a hold's money, or only `amount` of it, and releases the rest."""
        held = self.find_hold(hold).amount
        amount = held if amount is None else amount
        check_amount(amount)
        if amount > held:
            raise conflict("exceeds-hold", f"{amount} is more than the {held} held.", requested=amount, held=held)
        ctx.record(HoldCaptured(hold, amount))
        return After(self.totals)

    @command
    def close(self, ctx: Context):
        """Closes an empty account. Its events stay readable."""
        if self.balance > 0:
            raise conflict("not-empty", f"The account still has {self.balance}.", balance=self.balance)
        ctx.record(Closed())
        ctx.delete()

    @query(name="balance")
    def totals(self) -> Balance:
        """Returns the balance and its held and available parts."""
        held = sum(hold.amount for hold in self.holds.values())
        return Balance(self.balance, held, self.balance - held)

    @query(name="holds")
    def all_holds(self) -> dict[str, Hold]:
        """Returns the holds."""
        return self.holds

    @apply
    def deposited(self, event: Deposited):
        self.balance += event.amount

    @apply
    def withdrawn(self, event: Withdrawn):
        self.balance -= event.amount

    @apply
    def hold_placed(self, event: HoldPlaced):
        self.holds[event.hold] = Hold(event.amount, event.at_ms)

    @apply
    def hold_released(self, event: HoldReleased):
        del self.holds[event.hold]

    @apply
    def hold_captured(self, event: HoldCaptured):
        del self.holds[event.hold]
        self.balance -= event.amount

    @apply
    def closed(self, event: Closed):
        pass

    def find_hold(self, name):
        if name not in self.holds:
            raise Rejection("unknown-hold", f"There is no hold {name!r}.", status=404, details={"hold": name})
        return self.holds[name]

    def check_available(self, amount):
        check_amount(amount)
        if amount > (available := self.totals().available):
            raise conflict("insufficient-funds", f"Only {available} is available.", requested=amount, available=available)


def check_amount(amount):
    if not 1 <= amount <= AMOUNT_MAX:
        raise Rejection("amount-out-of-range", f"An amount is 1 to {AMOUNT_MAX}.", details={"amount": amount})


def conflict(code, message, **details):
    return Rejection(code, message, status=409, details=details or None)
