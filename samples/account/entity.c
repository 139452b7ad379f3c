// The account of src/lib.rs in C. Amounts are in minor units (cents).

#include <stead.h>
#include <string.h>

static const uint64_t AMOUNT_MAX = 1000000000000, BALANCE_MAX = 1000000000000000, HOLDS_MAX = 1000;

STEAD_STRUCT(Hold, (uint64_t, amount), (uint64_t, placed_at_ms));
STEAD_MAP(Holds, Hold);
STEAD_STRUCT(Account, (uint64_t, balance), (Holds, holds));

STEAD_OPTIONAL(OptionalName, stead_string);
STEAD_OPTIONAL(OptionalAmount, uint64_t);
STEAD_STRUCT(Money, (uint64_t, amount));
STEAD_STRUCT(HoldName, (stead_string, hold));
STEAD_STRUCT(NewHold, (uint64_t, amount), (OptionalName, hold));
STEAD_STRUCT(Capture, (stead_string, hold), (OptionalAmount, amount));
STEAD_STRUCT(Balance, (uint64_t, balance), (uint64_t, held), (uint64_t, available));
STEAD_STRUCT(Placed, (stead_string, hold), (uint64_t, balance), (uint64_t, held), (uint64_t, available));

STEAD_STRUCT(Deposited, (uint64_t, amount));
STEAD_STRUCT(Withdrawn, (uint64_t, amount));
STEAD_STRUCT(HoldPlaced, (stead_string, hold), (uint64_t, amount), (uint64_t, at_ms));
STEAD_STRUCT(HoldReleased, (stead_string, hold));
STEAD_STRUCT(HoldCaptured, (stead_string, hold), (uint64_t, amount));
STEAD_STRUCT(Closed);

STEAD_STRUCT(InsufficientFunds, (uint64_t, requested), (uint64_t, available));
STEAD_STRUCT(ExceedsHold, (uint64_t, requested), (uint64_t, held));
STEAD_STRUCT(NotEmpty, (uint64_t, balance));

static Balance totals(const Account *account) {
    uint64_t held = 0;
    for (size_t index = 0; index < account->holds.count; index++) held += account->holds.items[index].value.amount;
    return (Balance){account->balance, held, account->balance - held};
}

static bool check_amount(stead_context *ctx, uint64_t amount) {
    if (amount >= 1 && amount <= AMOUNT_MAX) return true;
    stead_reject(ctx, 422, "amount-out-of-range", "The amount is zero or too large.", STEAD_JSON(Money, amount));
    return false;
}

static bool check_available(const Account *account, stead_context *ctx, uint64_t amount) {
    uint64_t available = totals(account).available;
    if (!check_amount(ctx, amount)) return false;
    if (amount <= available) return true;
    stead_reject(ctx, 409, "insufficient-funds", "The amount is not available.", STEAD_JSON(InsufficientFunds, amount, available));
    return false;
}

static const Hold *find_hold(const Account *account, stead_context *ctx, const char *name) {
    const Hold *hold = Holds_find(&account->holds, name);
    if (!hold) stead_reject(ctx, 404, "unknown-hold", "There is no such hold.", STEAD_JSON(HoldName, name));
    return hold;
}

static void balance(const Account *account, stead_context *ctx, const stead_none *) {
    Balance reply = totals(account);
    stead_reply(ctx, STEAD_TYPE(Balance), &reply);
}

static void holds(const Account *account, stead_context *ctx, const stead_none *) {
    stead_reply(ctx, STEAD_TYPE(Holds), &account->holds);
}

static void reply_placed(const Account *account, stead_context *ctx, const char *name) {
    Balance now = totals(account);
    STEAD_REPLY(ctx, Placed, name, now.balance, now.held, now.available);
}

static void deposit(const Account *account, stead_context *ctx, const Money *money) {
    if (!check_amount(ctx, money->amount)) return;
    if (account->balance + money->amount > BALANCE_MAX) return stead_reject(ctx, 409, "balance-too-high", "The balance would be too high.", NULL);
    STEAD_RECORD(ctx, Deposited, money->amount);
    STEAD_REPLY_AFTER(ctx, balance, NULL);
}

static void withdraw(const Account *account, stead_context *ctx, const Money *money) {
    if (!check_available(account, ctx, money->amount)) return;
    STEAD_RECORD(ctx, Withdrawn, money->amount);
    STEAD_REPLY_AFTER(ctx, balance, NULL);
}

static void place_hold(const Account *account, stead_context *ctx, const NewHold *hold) {
    if (!check_available(account, ctx, hold->amount)) return;
    const char *name = hold->hold.is_set ? hold->hold.value : stead_random_uuid();
    if (!*name || strlen(name) > 64) return stead_reject(ctx, 422, "bad-hold-name", "A hold's name has 1 to 64 bytes.", NULL);
    if (Holds_find(&account->holds, name)) return stead_reject(ctx, 409, "hold-exists", "The hold exists already.", STEAD_JSON(HoldName, name));
    if (account->holds.count >= HOLDS_MAX) return stead_reject(ctx, 409, "too-many-holds", "The account has too many holds.", NULL);
    STEAD_RECORD(ctx, HoldPlaced, name, hold->amount, stead_now_ms());
    STEAD_REPLY_AFTER(ctx, reply_placed, name);
}

static void release_hold(const Account *account, stead_context *ctx, const HoldName *name) {
    if (!find_hold(account, ctx, name->hold)) return;
    STEAD_RECORD(ctx, HoldReleased, name->hold);
    STEAD_REPLY_AFTER(ctx, balance, NULL);
}

static void capture_hold(const Account *account, stead_context *ctx, const Capture *capture) {
    const Hold *hold = find_hold(account, ctx, capture->hold);
    if (!hold) return;
    uint64_t amount = capture->amount.is_set ? capture->amount.value : hold->amount;
    if (!check_amount(ctx, amount)) return;
    if (amount > hold->amount) return stead_reject(ctx, 409, "exceeds-hold", "Less is held.", STEAD_JSON(ExceedsHold, amount, hold->amount));
    STEAD_RECORD(ctx, HoldCaptured, capture->hold, amount);
    STEAD_REPLY_AFTER(ctx, balance, NULL);
}

static void close_account(const Account *account, stead_context *ctx, const stead_none *) {
    if (account->balance) return stead_reject(ctx, 409, "not-empty", "The account still has money.", STEAD_JSON(NotEmpty, account->balance));
    STEAD_RECORD(ctx, Closed);
    stead_delete(ctx, STEAD_KEEP_EVENTS);
}

static void deposited(Account *account, const Deposited *event) { account->balance += event->amount; }
static void withdrawn(Account *account, const Withdrawn *event) { account->balance -= event->amount; }
static void hold_released(Account *account, const HoldReleased *event) { Holds_remove(&account->holds, event->hold); }
static void closed(Account *, const Closed *) {}

static void hold_placed(Account *account, const HoldPlaced *event) {
    *Holds_put(&account->holds, event->hold) = (Hold){event->amount, event->at_ms};
}

static void hold_captured(Account *account, const HoldCaptured *event) {
    Holds_remove(&account->holds, event->hold);
    account->balance -= event->amount;
}

STEAD_EXPORT(Account, "A bank account that is never overdrawn.",
    STEAD_COMMAND(Account, "deposit", deposit, Money, Balance, "Deposits money."),
    STEAD_COMMAND(Account, "withdraw", withdraw, Money, Balance, "Withdraws money that isn't held."),
    STEAD_COMMAND(Account, "place-hold", place_hold, NewHold, Placed, "Reserves money."),
    STEAD_COMMAND(Account, "release-hold", release_hold, HoldName, Balance, "Releases a hold's money."),
    STEAD_COMMAND(Account, "capture-hold", capture_hold, Capture, Balance, "Withdraws a hold's money."),
    STEAD_COMMAND(Account, "close", close_account, stead_none, stead_none, "Closes an empty account. Its events stay readable."),
    STEAD_QUERY(Account, "balance", balance, stead_none, Balance, "Returns the balance and its held and available parts."),
    STEAD_QUERY(Account, "holds", holds, stead_none, Holds, "Returns the holds."),
    STEAD_EVENT(Account, "deposited", deposited, Deposited, "Money was deposited."),
    STEAD_EVENT(Account, "withdrawn", withdrawn, Withdrawn, "Money was withdrawn."),
    STEAD_EVENT(Account, "hold-placed", hold_placed, HoldPlaced, "Money was reserved."),
    STEAD_EVENT(Account, "hold-released", hold_released, HoldReleased, "Reserved money was released."),
    STEAD_EVENT(Account, "hold-captured", hold_captured, HoldCaptured, "Reserved money was withdrawn."),
    STEAD_EVENT(Account, "closed", closed, Closed, "The empty account was closed."))
