// The entity of src/lib.rs in C.

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <stead.h>
#include <string.h>
#include <time.h>

STEAD_LIST(Notes, stead_string);
STEAD_STRUCT(Probe, (int64_t, total), (Notes, notes));
STEAD_STRUCT(Added, (int64_t, amount));
STEAD_STRUCT(Noted, (stead_string, text));
STEAD_STRUCT(Stamped);
STEAD_STRUCT(Addition, (int64_t, amount), (uint32_t, times, "1"));
STEAD_OPEN_STRUCT(Observed, (Noted, inner));
STEAD_LIST(Items, uint32_t);
STEAD_MAP(Labels, stead_string);
STEAD_OPTIONAL(Inner, Noted);
STEAD_STRUCT(Values, (double, ratio), (bool, flag), (Items, items), (Labels, labels), (Inner, inner));

static void total(const Probe *probe, stead_context *ctx, const stead_none *) { STEAD_REPLY(ctx, int64_t, probe->total); }

static void add(const Probe *, stead_context *ctx, const Addition *addition) {
    for (uint32_t count = 0; count < addition->times; count++) STEAD_RECORD(ctx, Added, addition->amount);
    if (addition->amount < 0) return stead_reject(ctx, 409, "negative", "It is negative.", STEAD_JSON(Added, addition->amount));
    STEAD_REPLY_AFTER(ctx, total, NULL);
}

static void note(const Probe *probe, stead_context *ctx, const Noted *note) {
    printf("noting %s\n", note->text);
    STEAD_RECORD(ctx, Noted, note->text);
    stead_reply(ctx, STEAD_TYPE(Notes), &probe->notes);
}

static void stamp(const Probe *, stead_context *ctx, const stead_none *) {
    STEAD_RECORD(ctx, Stamped);
    STEAD_REPLY(ctx, int64_t, time(NULL));
}

static void inspect(const Probe *, stead_context *ctx, const stead_none *) {
    assert(strcmp(stead_random_uuid(), stead_random_uuid()) != 0);
    stead_sender sender = stead_command_sender();
    STEAD_REPLY(ctx, stead_string, stead_format("%s/%s %" PRIu64 " %s:%s%s %s", stead_entity_type(), stead_id(ctx), stead_now_ms(), sender.kind, sender.name, stead_subject(), stead_claims()));
}

static void notify(const Probe *, stead_context *ctx, const stead_none *) {
    stead_send(ctx, (stead_message){"probe/2", "add", STEAD_JSON(Added, 1), .respond_with = "answered", .context = "\"first\""});
    stead_publish(ctx, "news", "a", "7");
    stead_request(ctx, (stead_http_request){
        "POST", "https://example.com/", "7", .headers = "{\"a\":\"b\"}", .secret_headers = "{\"authorization\":\"token\"}", .retry_ms = 1000,
    });
    stead_set_timer(ctx, (stead_timer){"after", "add", STEAD_JSON(Added, 1), .after_ms = 0});
    stead_set_timer(ctx, (stead_timer){"at", "stamp", .at_ms = 5000});
    stead_set_timer(ctx, (stead_timer){"every", "stamp", .every_ms = 60000});
    stead_set_timer(ctx, (stead_timer){"cron", "stamp", .cron = "0 8 * * *"});
    stead_cancel_timer(ctx, "every");
}

static void answered(const Probe *, stead_context *ctx, const stead_response *response) {
    int64_t amount = 0;
    if (response->rejection.is_set) STEAD_RECORD(ctx, Noted, response->rejection.value.code);
    else if (stead_from_json(STEAD_TYPE(int64_t), &amount, response->reply)) STEAD_RECORD(ctx, Added, amount);
}

// The macros of the SDK must not hide a name such as this one.
static void members(const Probe *, stead_context *ctx, const Observed *event) { STEAD_RECORD(ctx, Noted, event->inner.text); }

static void remove_entity(const Probe *, stead_context *ctx, const bool *purge) {
    stead_delete(ctx, *purge ? STEAD_PURGE_EVENTS : STEAD_KEEP_EVENTS);
}

static int recurse(volatile int depth) { return depth < 0 ? 0 : recurse(depth + 1) + depth; }

static void misbehave(const Probe *, stead_context *ctx, const stead_string *how) {
    STEAD_RECORD(ctx, Stamped);
    for (volatile bool loops = !strcmp(*how, "loop"); loops;) {}
    if (!strcmp(*how, "recurse")) recurse(0);
    void *volatile memory = malloc(strcmp(*how, "allocate") ? 1 : 200 << 20);
    assert(memory && strcmp(*how, "crash") && "on purpose");
    free(memory);
}

static void state(const Probe *probe, stead_context *ctx, const stead_none *) { stead_reply(ctx, STEAD_TYPE(Probe), probe); }
static void echo(const Probe *, stead_context *ctx, const Values *values) { stead_reply(ctx, STEAD_TYPE(Values), values); }
static void echo_bytes(const Probe *, stead_context *ctx, const stead_bytes *data) { stead_reply(ctx, STEAD_TYPE(stead_bytes), data); }

static void added(Probe *probe, const Added *event) { probe->total += event->amount; }
static void noted(Probe *probe, const Noted *event) { stead_assign(Notes_add(&probe->notes), event->text); }
static void stamped(Probe *probe, const Stamped *) { stead_assign(Notes_add(&probe->notes), STEAD_JSON(int64_t, time(NULL))); }

STEAD_EXPORT(Probe, "",
    STEAD_COMMAND(Probe, "add", add, Addition, int64_t, ""),
    STEAD_COMMAND(Probe, "note", note, Noted, Notes, ""),
    STEAD_COMMAND(Probe, "stamp", stamp, stead_none, int64_t, ""),
    STEAD_COMMAND(Probe, "inspect", inspect, stead_none, stead_string, ""),
    STEAD_COMMAND(Probe, "notify", notify, stead_none, stead_none, ""),
    STEAD_COMMAND(Probe, "answered", answered, stead_response, stead_none, ""),
    STEAD_COMMAND(Probe, "observe", members, Observed, stead_none, ""),
    STEAD_COMMAND(Probe, "remove", remove_entity, bool, stead_none, ""),
    STEAD_COMMAND(Probe, "misbehave", misbehave, stead_string, stead_none, ""),
    STEAD_QUERY(Probe, "state", state, stead_none, Probe, ""),
    STEAD_QUERY(Probe, "echo", echo, Values, Values, ""),
    STEAD_QUERY(Probe, "echo-bytes", echo_bytes, stead_bytes, stead_bytes, ""),
    STEAD_EVENT(Probe, "added", added, Added, ""),
    STEAD_EVENT(Probe, "increased", added, Added, ""),
    STEAD_EVENT(Probe, "noted", noted, Noted, ""),
    STEAD_EVENT(Probe, "stamped", stamped, Stamped, ""))
