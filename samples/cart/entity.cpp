// The cart of src/lib.rs in C++. Prices are in minor units (cents).

#include <stead.hpp>

constexpr uint64_t quantity_max = 999, lines_max = 200, unit_price_max = 100'000'000;

struct Line { uint32_t quantity; uint64_t unit_price; STEAD_FIELDS(Line, quantity, unit_price) };
using Lines = std::map<std::string, Line>;

struct Item { std::string sku; uint32_t quantity = 1; uint64_t unit_price; STEAD_FIELDS(Item, sku, quantity, unit_price) };
struct Removal { std::string sku; std::optional<uint32_t> quantity; STEAD_FIELDS(Removal, sku, quantity) };
struct Contents { Lines lines; uint64_t total; bool checked_out; STEAD_FIELDS(Contents, lines, total, checked_out) };

struct ItemAdded : Item {};
struct ItemRemoved { std::string sku; uint32_t quantity; STEAD_FIELDS(ItemRemoved, sku, quantity) };
struct CheckedOut { uint64_t at_ms; STEAD_FIELDS(CheckedOut, at_ms) };

template <class T> static stead::Json detail(const char *name, T value) { return stead::json(std::map<std::string, T>{{name, value}}); }

static auto already_checked_out() { return stead::reject(409, "already-checked-out", "The cart has been checked out already."); }

static auto implausible(std::string field) {
    return stead::reject(422, "implausible-item", "The " + field + " is not one that an article can have.", detail("field", field));
}

static auto out_of_range(uint64_t quantity) {
    return stead::reject(422, "quantity-out-of-range", "The quantity is zero or too large.", detail("quantity", quantity));
}

struct Cart {
    Lines lines;
    std::optional<uint64_t> checked_out_at_ms;
    STEAD_FIELDS(Cart, lines, checked_out_at_ms)

    using NewContents = stead::Result<stead::After<Cart, Contents>>;

    NewContents add_item(stead::Context &ctx, const Item &item) const {
        if (checked_out_at_ms) return already_checked_out();
        if (item.sku.find_first_not_of(" \t\r\n") == std::string::npos || item.sku.size() > 64) return implausible("sku");
        if (item.unit_price > unit_price_max) return implausible("unit_price");
        uint64_t present = quantity_of(item.sku);
        if (!present && lines.size() >= lines_max) return stead::reject(422, "too-many-lines", "The cart has too many articles.");
        if (!item.quantity || present + item.quantity > quantity_max) return out_of_range(present + item.quantity);
        ctx.record(ItemAdded{item});
        return &Cart::contents;
    }

    NewContents remove_item(stead::Context &ctx, const Removal &removal) const {
        if (checked_out_at_ms) return already_checked_out();
        uint32_t present = quantity_of(removal.sku), quantity = removal.quantity.value_or(present);
        if (!present) return stead::reject(404, "unknown-item", "The article is not in the cart.", detail("sku", removal.sku));
        if (!quantity || quantity > present) return out_of_range(quantity);
        ctx.record(ItemRemoved{removal.sku, quantity});
        return &Cart::contents;
    }

    NewContents check_out(stead::Context &ctx) const {
        if (checked_out_at_ms) return already_checked_out();
        if (lines.empty()) return stead::reject(409, "empty", "There is nothing in the cart to check out.");
        ctx.record(CheckedOut{ctx.now_ms()});
        return &Cart::contents;
    }

    stead::Result<> discard(stead::Context &ctx) const {
        if (checked_out_at_ms) return already_checked_out();
        ctx.delete_entity(STEAD_PURGE_EVENTS);
        return {};
    }

    Contents contents() const {
        uint64_t total = 0;
        for (const auto &[sku, line] : lines) total += line.quantity * line.unit_price;
        return {lines, total, checked_out_at_ms.has_value()};
    }

    uint32_t quantity_of(const std::string &sku) const { return lines.contains(sku) ? lines.at(sku).quantity : 0; }

    void apply(const ItemAdded &event) { lines[event.sku] = {quantity_of(event.sku) + event.quantity, event.unit_price}; }
    void apply(const CheckedOut &event) { checked_out_at_ms = event.at_ms; }

    void apply(const ItemRemoved &event) {
        if (event.quantity < quantity_of(event.sku)) lines[event.sku].quantity -= event.quantity;
        else lines.erase(event.sku);
    }
};

STEAD_EXPORT(stead::Type<Cart>("A shopping cart: articles with their quantities, until it is checked out.")
    .command<&Cart::add_item>("add-item", "Adds an article at its current price.")
    .command<&Cart::remove_item>("remove-item", "Removes an article, or some pieces.")
    .command<&Cart::check_out>("check-out", "Buys the contents.")
    .command<&Cart::discard>("discard", "Deletes the cart with its events.")
    .query<&Cart::contents>("contents", "Returns the articles and their total price.")
    .event<ItemAdded>("item-added", "An article was added.")
    .event<ItemRemoved>("item-removed", "An article was removed, or its quantity reduced.")
    .event<CheckedOut>("checked-out", "The contents were bought."))
