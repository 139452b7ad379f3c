// The cart of src/lib.rs in C. Prices are in minor units (cents).

#include <stead.h>
#include <string.h>

enum { QUANTITY_MAX = 999, LINES_MAX = 200, UNIT_PRICE_MAX = 100000000 };

STEAD_OPTIONAL(OptionalTime, uint64_t);
STEAD_OPTIONAL(OptionalQuantity, uint32_t);
STEAD_STRUCT(Line, (uint32_t, quantity), (uint64_t, unit_price));
STEAD_MAP(Lines, Line);
STEAD_STRUCT(Cart, (Lines, lines), (OptionalTime, checked_out_at_ms));

STEAD_STRUCT(Item, (stead_string, sku), (uint32_t, quantity, "1"), (uint64_t, unit_price));
STEAD_STRUCT(Removal, (stead_string, sku), (OptionalQuantity, quantity));
STEAD_STRUCT(Contents, (Lines, lines), (uint64_t, total), (bool, checked_out));

STEAD_STRUCT(ItemAdded, (stead_string, sku), (uint32_t, quantity), (uint64_t, unit_price));
STEAD_STRUCT(ItemRemoved, (stead_string, sku), (uint32_t, quantity));
STEAD_STRUCT(CheckedOut, (uint64_t, at_ms));

STEAD_STRUCT(WhichField, (stead_string, field));
STEAD_STRUCT(WhichSku, (stead_string, sku));
STEAD_STRUCT(WhichQuantity, (uint64_t, quantity));

static bool check_open(const Cart *cart, stead_context *ctx) {
    if (cart->checked_out_at_ms.is_set) stead_reject(ctx, 409, "already-checked-out", "The cart has been checked out already.", NULL);
    return !cart->checked_out_at_ms.is_set;
}

static void reject_item(stead_context *ctx, const char *field) {
    stead_reject(ctx, 422, "implausible-item", stead_format("The %s is not one that an article can have.", field), STEAD_JSON(WhichField, field));
}

static void reject_quantity(stead_context *ctx, uint64_t quantity) {
    stead_reject(ctx, 422, "quantity-out-of-range", "The quantity is zero or too large.", STEAD_JSON(WhichQuantity, quantity));
}

static void contents(const Cart *cart, stead_context *ctx, const stead_none *) {
    uint64_t total = 0;
    for (size_t index = 0; index < cart->lines.count; index++) {
        Line line = cart->lines.items[index].value;
        total += line.quantity * line.unit_price;
    }
    STEAD_REPLY(ctx, Contents, cart->lines, total, cart->checked_out_at_ms.is_set);
}

static void add_item(const Cart *cart, stead_context *ctx, const Item *item) {
    if (!check_open(cart, ctx)) return;
    if (strspn(item->sku, " \t\r\n") == strlen(item->sku) || strlen(item->sku) > 64) return reject_item(ctx, "sku");
    if (item->unit_price > UNIT_PRICE_MAX) return reject_item(ctx, "unit_price");
    const Line *line = Lines_find(&cart->lines, item->sku);
    if (!line && cart->lines.count >= LINES_MAX) return stead_reject(ctx, 422, "too-many-lines", "The cart has too many articles.", NULL);
    uint64_t sum = (uint64_t)item->quantity + (line ? line->quantity : 0);
    if (item->quantity == 0 || sum > QUANTITY_MAX) return reject_quantity(ctx, sum);
    STEAD_RECORD(ctx, ItemAdded, item->sku, item->quantity, item->unit_price);
    STEAD_REPLY_AFTER(ctx, contents, NULL);
}

static void remove_item(const Cart *cart, stead_context *ctx, const Removal *removal) {
    if (!check_open(cart, ctx)) return;
    const Line *line = Lines_find(&cart->lines, removal->sku);
    if (!line) return stead_reject(ctx, 404, "unknown-item", "The article is not in the cart.", STEAD_JSON(WhichSku, removal->sku));
    uint32_t quantity = removal->quantity.is_set ? removal->quantity.value : line->quantity;
    if (quantity == 0 || quantity > line->quantity) return reject_quantity(ctx, quantity);
    STEAD_RECORD(ctx, ItemRemoved, removal->sku, quantity);
    STEAD_REPLY_AFTER(ctx, contents, NULL);
}

static void check_out(const Cart *cart, stead_context *ctx, const stead_none *) {
    if (!check_open(cart, ctx)) return;
    if (!cart->lines.count) return stead_reject(ctx, 409, "empty", "There is nothing in the cart to check out.", NULL);
    STEAD_RECORD(ctx, CheckedOut, stead_now_ms());
    STEAD_REPLY_AFTER(ctx, contents, NULL);
}

static void discard(const Cart *cart, stead_context *ctx, const stead_none *) {
    if (check_open(cart, ctx)) stead_delete(ctx, STEAD_PURGE_EVENTS);
}

static void item_added(Cart *cart, const ItemAdded *event) {
    Line *line = Lines_put(&cart->lines, event->sku);
    *line = (Line){line->quantity + event->quantity, event->unit_price};
}

static void item_removed(Cart *cart, const ItemRemoved *event) {
    Line *line = Lines_put(&cart->lines, event->sku);
    if (event->quantity < line->quantity) line->quantity -= event->quantity;
    else Lines_remove(&cart->lines, event->sku);
}

static void checked_out(Cart *cart, const CheckedOut *event) { cart->checked_out_at_ms = (OptionalTime){true, event->at_ms}; }

STEAD_EXPORT(Cart, "A shopping cart: articles with their quantities, until it is checked out.",
    STEAD_COMMAND(Cart, "add-item", add_item, Item, Contents, "Adds an article at its current price."),
    STEAD_COMMAND(Cart, "remove-item", remove_item, Removal, Contents, "Removes an article, or some pieces."),
    STEAD_COMMAND(Cart, "check-out", check_out, stead_none, Contents, "Buys the contents."),
    STEAD_COMMAND(Cart, "discard", discard, stead_none, stead_none, "Deletes the cart with its events."),
    STEAD_QUERY(Cart, "contents", contents, stead_none, Contents, "Returns the articles and their total price."),
    STEAD_EVENT(Cart, "item-added", item_added, ItemAdded, "An article was added."),
    STEAD_EVENT(Cart, "item-removed", item_removed, ItemRemoved, "An article was removed, or its quantity reduced."),
    STEAD_EVENT(Cart, "checked-out", checked_out, CheckedOut, "The contents were bought."))
