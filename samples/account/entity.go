// The account of src/lib.rs in Go. Amounts are in minor units (cents).
package main

import "stead"

const amountMax, balanceMax, holdsMax = 1_000_000_000_000, 1_000_000_000_000_000, 1_000

var entityType = stead.Export("A bank account that is never overdrawn.",
	stead.Command("deposit", "Deposits money.", Account.deposit),
	stead.Command("withdraw", "Withdraws money that isn't held.", Account.withdraw),
	stead.Command("place-hold", "Reserves money.", Account.placeHold),
	stead.Command("release-hold", "Releases a hold's money.", Account.releaseHold),
	stead.Command("capture-hold", "Withdraws a hold's money.", Account.captureHold),
	stead.Command("close", "Closes an empty account. Its events stay readable.", Account.close),
	stead.Query("balance", "Returns the balance and its held and available parts.", Account.totals),
	stead.Query("holds", "Returns the holds.", func(a Account) map[string]Hold { return a.Holds }),
	stead.Event("deposited", "Money was deposited.", func(a *Account, e Deposited) { a.Balance += e.Amount }),
	stead.Event("withdrawn", "Money was withdrawn.", func(a *Account, e Withdrawn) { a.Balance -= e.Amount }),
	stead.Event("hold-placed", "Money was reserved.", func(a *Account, e HoldPlaced) { a.Holds[e.Hold] = Hold{e.Amount, e.AtMs} }),
	stead.Event("hold-released", "Reserved money was released.", func(a *Account, e HoldReleased) { delete(a.Holds, e.Hold) }),
	stead.Event("hold-captured", "Reserved money was withdrawn.", func(a *Account, e HoldCaptured) {
		delete(a.Holds, e.Hold)
		a.Balance -= e.Amount
	}),
	stead.Event("closed", "The empty account was closed.", func(*Account, Closed) {}),
)

type Account struct {
	Balance uint64          `json:"balance"`
	Holds   map[string]Hold `json:"holds"`
}

type Hold struct {
	Amount     uint64 `json:"amount"`
	PlacedAtMs uint64 `json:"placed_at_ms"`
}

// Arguments and replies.
type (
	Money struct {
		Amount uint64 `json:"amount"`
	}
	HoldName struct {
		Hold string `json:"hold"`
	}
	NewHold struct {
		Money
		Hold *string `json:"hold"`
	}
	Capture struct {
		HoldName
		Amount *uint64 `json:"amount"`
	}
	Totals struct {
		Balance   uint64 `json:"balance"`
		Held      uint64 `json:"held"`
		Available uint64 `json:"available"`
	}
	Placed struct {
		HoldName
		Totals
	}
	details = map[string]any
)

// Events.
type (
	Deposited  Money
	Withdrawn  Money
	HoldPlaced struct {
		HoldName
		Money
		AtMs uint64 `json:"at_ms"`
	}
	HoldReleased HoldName
	HoldCaptured struct {
		HoldName
		Money
	}
	Closed struct{}
)

func (a Account) deposit(ctx *stead.Context, m Money) (stead.After[Account, Totals], error) {
	if err := m.check(); err != nil {
		return nil, err
	}
	if a.Balance+m.Amount > balanceMax {
		return nil, stead.Reject(409, "balance-too-high", "An account holds at most %d.", balanceMax)
	}
	ctx.Record(Deposited(m))
	return Account.totals, nil
}

func (a Account) withdraw(ctx *stead.Context, m Money) (stead.After[Account, Totals], error) {
	if err := a.checkAvailable(m); err != nil {
		return nil, err
	}
	ctx.Record(Withdrawn(m))
	return Account.totals, nil
}

func (a Account) placeHold(ctx *stead.Context, h NewHold) (stead.After[Account, Placed], error) {
	if err := a.checkAvailable(h.Money); err != nil {
		return nil, err
	}
	name := HoldName{ctx.RandomUUID()}
	if h.Hold != nil {
		name.Hold = *h.Hold
	}
	switch _, exists := a.Holds[name.Hold]; {
	case name.Hold == "" || len(name.Hold) > 64:
		return nil, stead.Reject(422, "bad-hold-name", "A hold's name has 1 to 64 bytes.")
	case exists:
		return nil, stead.Reject(409, "hold-exists", "There is a hold %q already.", name.Hold).With(name)
	case len(a.Holds) >= holdsMax:
		return nil, stead.Reject(409, "too-many-holds", "An account has at most %d holds.", holdsMax)
	}
	ctx.Record(HoldPlaced{name, h.Money, uint64(ctx.Now().UnixMilli())})
	return func(a Account) Placed { return Placed{name, a.totals()} }, nil
}

func (a Account) releaseHold(ctx *stead.Context, name HoldName) (stead.After[Account, Totals], error) {
	if _, err := a.held(name); err != nil {
		return nil, err
	}
	ctx.Record(HoldReleased(name))
	return Account.totals, nil
}

func (a Account) captureHold(ctx *stead.Context, c Capture) (stead.After[Account, Totals], error) {
	held, err := a.held(c.HoldName)
	if err != nil {
		return nil, err
	}
	m := Money{held}
	if c.Amount != nil {
		m.Amount = *c.Amount
	}
	if err := m.check(); err != nil {
		return nil, err
	}
	if m.Amount > held {
		return nil, stead.Reject(409, "exceeds-hold", "Only %d is held.", held).With(details{"requested": m.Amount, "held": held})
	}
	ctx.Record(HoldCaptured{c.HoldName, m})
	return Account.totals, nil
}

func (a Account) close(ctx *stead.Context, none stead.None) (stead.None, error) {
	if a.Balance > 0 {
		return none, stead.Reject(409, "not-empty", "The account still has %d.", a.Balance).With(details{"balance": a.Balance})
	}
	ctx.Record(Closed{})
	ctx.Delete(stead.KeepEvents)
	return none, nil
}

func (a Account) totals() Totals {
	var held uint64
	for _, hold := range a.Holds {
		held += hold.Amount
	}
	return Totals{a.Balance, held, a.Balance - held}
}

func (a Account) held(name HoldName) (uint64, error) {
	if hold, exists := a.Holds[name.Hold]; exists {
		return hold.Amount, nil
	}
	return 0, stead.Reject(404, "unknown-hold", "There is no hold %q.", name.Hold).With(name)
}

func (a Account) checkAvailable(m Money) error {
	available := a.totals().Available
	if err := m.check(); err != nil || m.Amount <= available {
		return err
	}
	return stead.Reject(409, "insufficient-funds", "Only %d is available.", available).With(details{"requested": m.Amount, "available": available})
}

func (m Money) check() error {
	if m.Amount < 1 || m.Amount > amountMax {
		return stead.Reject(422, "amount-out-of-range", "An amount is 1 to %d.", amountMax).With(m)
	}
	return nil
}

func main() {}
