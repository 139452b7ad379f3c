// The account of src/lib.rs in C++. Amounts are in minor units (cents).

#include <stead.hpp>

using stead::json, stead::reject;

constexpr uint64_t amount_max = 1'000'000'000'000, balance_max = 1'000'000'000'000'000, holds_max = 1'000;

struct Hold { uint64_t amount, placed_at_ms; STEAD_FIELDS(Hold, amount, placed_at_ms) };

struct Money { uint64_t amount; STEAD_FIELDS(Money, amount) };
struct HoldName { std::string hold; STEAD_FIELDS(HoldName, hold) };
struct NewHold { uint64_t amount; std::optional<std::string> hold; STEAD_FIELDS(NewHold, amount, hold) };
struct Capture { std::string hold; std::optional<uint64_t> amount; STEAD_FIELDS(Capture, hold, amount) };
struct Balance { uint64_t balance, held, available; STEAD_FIELDS(Balance, balance, held, available) };
struct Placed : Balance { std::string hold; STEAD_FIELDS(Placed, hold, balance, held, available) };
using Amounts = std::map<std::string, uint64_t>;

struct Deposited : Money {};
struct Withdrawn : Money {};
struct HoldPlaced { std::string hold; uint64_t amount, at_ms; STEAD_FIELDS(HoldPlaced, hold, amount, at_ms) };
struct HoldReleased : HoldName {};
struct HoldCaptured { std::string hold; uint64_t amount; STEAD_FIELDS(HoldCaptured, hold, amount) };
struct Closed {};

static bool is_in_range(uint64_t amount) { return amount >= 1 && amount <= amount_max; }
static auto out_of_range(uint64_t amount) { return reject(422, "amount-out-of-range", "The amount is zero or too large.", json(Money{amount})); }
static auto unknown_hold(const std::string &name) { return reject(404, "unknown-hold", "There is no such hold.", json(HoldName{name})); }

struct Account {
    uint64_t balance;
    std::map<std::string, Hold> holds;
    STEAD_FIELDS(Account, balance, holds)

    template <class Reply> using Decision = stead::Result<stead::After<Account, Reply>>;

    Decision<Balance> deposit(stead::Context &ctx, const Money &money) const {
        if (!is_in_range(money.amount)) return out_of_range(money.amount);
        if (balance + money.amount > balance_max) return reject(409, "balance-too-high", "The balance would be too high.");
        ctx.record(Deposited{money});
        return &Account::totals;
    }

    Decision<Balance> withdraw(stead::Context &ctx, const Money &money) const {
        if (auto checked = check_available(money.amount); !checked) return std::unexpected(checked.error());
        ctx.record(Withdrawn{money});
        return &Account::totals;
    }

    Decision<Placed> place_hold(stead::Context &ctx, const NewHold &hold) const {
        if (auto checked = check_available(hold.amount); !checked) return std::unexpected(checked.error());
        std::string name = hold.hold.value_or(ctx.random_uuid());
        if (name.empty() || name.size() > 64) return reject(422, "bad-hold-name", "A hold's name has 1 to 64 bytes.");
        if (holds.contains(name)) return reject(409, "hold-exists", "The hold exists already.", json(HoldName{name}));
        if (holds.size() >= holds_max) return reject(409, "too-many-holds", "The account has too many holds.");
        ctx.record(HoldPlaced{name, hold.amount, ctx.now_ms()});
        return [name](const Account &account) { return Placed{account.totals(), name}; };
    }

    Decision<Balance> release_hold(stead::Context &ctx, const HoldName &name) const {
        if (!holds.contains(name.hold)) return unknown_hold(name.hold);
        ctx.record(HoldReleased{name});
        return &Account::totals;
    }

    Decision<Balance> capture_hold(stead::Context &ctx, const Capture &capture) const {
        if (!holds.contains(capture.hold)) return unknown_hold(capture.hold);
        uint64_t held = holds.at(capture.hold).amount, amount = capture.amount.value_or(held);
        if (!is_in_range(amount)) return out_of_range(amount);
        if (amount > held) return reject(409, "exceeds-hold", "Less is held.", json(Amounts{{"requested", amount}, {"held", held}}));
        ctx.record(HoldCaptured{capture.hold, amount});
        return &Account::totals;
    }

    stead::Result<> close(stead::Context &ctx) const {
        if (balance) return reject(409, "not-empty", "The account still has money.", json(Amounts{{"balance", balance}}));
        ctx.record(Closed{});
        ctx.delete_entity(STEAD_KEEP_EVENTS);
        return {};
    }

    Balance totals() const {
        uint64_t held = 0;
        for (const auto &[name, hold] : holds) held += hold.amount;
        return {balance, held, balance - held};
    }

    const auto &all_holds() const { return holds; }

    stead::Result<> check_available(uint64_t amount) const {
        if (!is_in_range(amount)) return out_of_range(amount);
        uint64_t available = totals().available;
        if (amount <= available) return {};
        return reject(409, "insufficient-funds", "The amount is not available.", json(Amounts{{"requested", amount}, {"available", available}}));
    }

    void apply(const Deposited &event) { balance += event.amount; }
    void apply(const Withdrawn &event) { balance -= event.amount; }
    void apply(const HoldPlaced &event) { holds[event.hold] = {event.amount, event.at_ms}; }
    void apply(const HoldReleased &event) { holds.erase(event.hold); }
    void apply(const Closed &) {}

    void apply(const HoldCaptured &event) {
        holds.erase(event.hold);
        balance -= event.amount;
    }
};

STEAD_EXPORT(stead::Type<Account>("A bank account that is never overdrawn.")
    .command<&Account::deposit>("deposit", "Deposits money.")
    .command<&Account::withdraw>("withdraw", "Withdraws money that isn't held.")
    .command<&Account::place_hold>("place-hold", "Reserves money.")
    .command<&Account::release_hold>("release-hold", "Releases a hold's money.")
    .command<&Account::capture_hold>("capture-hold", "Withdraws a hold's money.")
    .command<&Account::close>("close", "Closes an empty account. Its events stay readable.")
    .query<&Account::totals>("balance", "Returns the balance and its held and available parts.")
    .query<&Account::all_holds>("holds", "Returns the holds.")
    .event<Deposited>("deposited", "Money was deposited.")
    .event<Withdrawn>("withdrawn", "Money was withdrawn.")
    .event<HoldPlaced>("hold-placed", "Money was reserved.")
    .event<HoldReleased>("hold-released", "Reserved money was released.")
    .event<HoldCaptured>("hold-captured", "Reserved money was withdrawn.")
    .event<Closed>("closed", "The empty account was closed."))
