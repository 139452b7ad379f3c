// The entity of entity_lifecycle.rs.
#include <stead.h>

STEAD_STRUCT(State, (uint64_t, total));
STEAD_STRUCT(Added, (uint32_t, n));
STEAD_STRUCT(Schedule, (stead_string, cron));

static void add(const State *, stead_context *ctx, const Added *added) {
    STEAD_RECORD(ctx, Added, added->n);
    STEAD_REPLY(ctx, uint64_t, added->n);
}

static void take(const State *state, stead_context *ctx, const stead_none *) {
    if (!state->total) stead_reject(ctx, 409, "empty", "There is nothing.", NULL);
}

static void ask(const State *, stead_context *ctx, const stead_none *) {
    stead_send(ctx, (stead_message){"worker/1", "publish", "{}", "answered"});
}

static void answered(const State *, stead_context *ctx, const stead_response *) { STEAD_RECORD(ctx, Added, 100); }

static void purge(const State *state, stead_context *ctx, const stead_none *) {
    stead_delete(ctx, STEAD_PURGE_EVENTS);
    STEAD_REPLY(ctx, uint64_t, state->total);
}

static void schedule(const State *, stead_context *ctx, const Schedule *schedule) {
    stead_set_timer(ctx, (stead_timer){"daily", "take", .cron = schedule->cron});
}

static void arm(const State *, stead_context *ctx, const stead_none *) {
    stead_set_timer(ctx, (stead_timer){"doomed", "crash", .after_ms = 1});
}

static void crash(const State *, stead_context *, const stead_none *) { __builtin_trap(); }
static void total(const State *state, stead_context *ctx, const stead_none *) { STEAD_REPLY(ctx, uint64_t, state->total); }
static void added(State *state, const Added *added) { state->total += added->n; }

STEAD_EXPORT(State, "",
    STEAD_COMMAND(State, "add", add, Added, uint64_t, ""),
    STEAD_COMMAND(State, "take", take, stead_none, stead_none, ""),
    STEAD_COMMAND(State, "ask", ask, stead_none, stead_none, ""),
    STEAD_COMMAND(State, "answered", answered, stead_response, stead_none, ""),
    STEAD_COMMAND(State, "purge", purge, stead_none, uint64_t, ""),
    STEAD_COMMAND(State, "schedule", schedule, Schedule, stead_none, ""),
    STEAD_COMMAND(State, "arm", arm, stead_none, stead_none, ""),
    STEAD_COMMAND(State, "crash", crash, stead_none, stead_none, ""),
    STEAD_QUERY(State, "total", total, stead_none, uint64_t, ""),
    STEAD_EVENT(State, "added", added, Added, ""))
