// The cart of src/lib.rs in Go. Prices are in minor units (cents).
package main

import (
	"strings"

	"stead"
)

const quantityMax, linesMax, unitPriceMax = 999, 200, 100_000_000

var entityType = stead.Export("A shopping cart: articles with their quantities, until it is checked out.",
	stead.Command("add-item", "Adds an article at its current price.", Cart.addItem),
	stead.Command("remove-item", "Removes an article, or some pieces.", Cart.removeItem),
	stead.Command("check-out", "Buys the contents.", Cart.checkOut),
	stead.Command("discard", "Deletes the cart with its events.", Cart.discard),
	stead.Query("contents", "Returns the articles and their total price.", Cart.contents),
	stead.Event("item-added", "An article was added.", (*Cart).itemAdded),
	stead.Event("item-removed", "An article was removed, or its quantity reduced.", (*Cart).itemRemoved),
	stead.Event("checked-out", "The contents were bought.", func(c *Cart, e CheckedOut) { c.CheckedOutAtMs = &e.AtMs }),
)

type Cart struct {
	Lines          map[string]Line `json:"lines"`
	CheckedOutAtMs *uint64         `json:"checked_out_at_ms"`
}

type Line struct {
	Quantity  uint32 `json:"quantity" default:"1"`
	UnitPrice uint64 `json:"unit_price"`
}

type Contents struct {
	Lines      map[string]Line `json:"lines"`
	Total      uint64          `json:"total"`
	CheckedOut bool            `json:"checked_out"`
}

type Item struct {
	SKU string `json:"sku" doc:"The article number."`
	Line
}

type Removal struct {
	SKU      string  `json:"sku"`
	Quantity *uint32 `json:"quantity"`
}

type ItemAdded Item

type ItemRemoved struct {
	SKU      string `json:"sku"`
	Quantity uint32 `json:"quantity"`
}

type CheckedOut struct {
	AtMs uint64 `json:"at_ms"`
}

var errCheckedOut = stead.Reject(409, "already-checked-out", "The cart has been checked out already.")

func (c Cart) addItem(ctx *stead.Context, item Item) (stead.After[Cart, Contents], error) {
	line, isPresent := c.Lines[item.SKU]
	switch sum := uint64(line.Quantity) + uint64(item.Quantity); {
	case c.CheckedOutAtMs != nil:
		return nil, errCheckedOut
	case strings.TrimSpace(item.SKU) == "" || len(item.SKU) > 64:
		return nil, implausible("sku")
	case item.UnitPrice > unitPriceMax:
		return nil, implausible("unit_price")
	case !isPresent && len(c.Lines) >= linesMax:
		return nil, stead.Reject(422, "too-many-lines", "A cart holds at most %d different articles.", linesMax)
	case item.Quantity == 0 || sum > quantityMax:
		return nil, outOfRange(sum)
	}
	ctx.Record(ItemAdded(item))
	return Cart.contents, nil
}

func (c Cart) removeItem(ctx *stead.Context, r Removal) (stead.After[Cart, Contents], error) {
	switch line, isPresent := c.Lines[r.SKU]; {
	case c.CheckedOutAtMs != nil:
		return nil, errCheckedOut
	case !isPresent:
		return nil, stead.Reject(404, "unknown-item", "There is no %q in the cart.", r.SKU).With(map[string]any{"sku": r.SKU})
	case r.Quantity == nil:
		r.Quantity = &line.Quantity
	case *r.Quantity == 0 || *r.Quantity > line.Quantity:
		return nil, outOfRange(uint64(*r.Quantity))
	}
	ctx.Record(ItemRemoved{r.SKU, *r.Quantity})
	return Cart.contents, nil
}

func (c Cart) checkOut(ctx *stead.Context, _ stead.None) (stead.After[Cart, Contents], error) {
	if c.CheckedOutAtMs != nil {
		return nil, errCheckedOut
	}
	if len(c.Lines) == 0 {
		return nil, stead.Reject(409, "empty", "There is nothing in the cart to check out.")
	}
	ctx.Record(CheckedOut{uint64(ctx.Now().UnixMilli())})
	return Cart.contents, nil
}

func (c Cart) discard(ctx *stead.Context, none stead.None) (stead.None, error) {
	if c.CheckedOutAtMs != nil {
		return none, errCheckedOut
	}
	ctx.Delete(stead.PurgeEvents)
	return none, nil
}

func (c Cart) contents() Contents {
	var total uint64
	for _, line := range c.Lines {
		total += uint64(line.Quantity) * line.UnitPrice
	}
	return Contents{c.Lines, total, c.CheckedOutAtMs != nil}
}

func (c *Cart) itemAdded(e ItemAdded) {
	c.Lines[e.SKU] = Line{c.Lines[e.SKU].Quantity + e.Quantity, e.UnitPrice}
}

func (c *Cart) itemRemoved(e ItemRemoved) {
	if line := c.Lines[e.SKU]; e.Quantity < line.Quantity {
		c.Lines[e.SKU] = Line{line.Quantity - e.Quantity, line.UnitPrice}
	} else {
		delete(c.Lines, e.SKU)
	}
}

func implausible(field string) error {
	return stead.Reject(422, "implausible-item", "The %s is not one that an article can have.", field).With(map[string]any{"field": field})
}

func outOfRange(quantity uint64) error {
	return stead.Reject(422, "quantity-out-of-range", "A cart holds 1 to %d of an article.", quantityMax).With(map[string]any{"quantity": quantity})
}

func main() {}
