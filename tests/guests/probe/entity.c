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
STEAD_STRUCT(Keyed, (stead_string, key));
STEAD_STRUCT(Counting, (stead_string, key), (stead_string, amount));
STEAD_OPTIONAL(Flag, bool);
STEAD_MAP(Scores, int64_t);
STEAD_STRUCT(Found, (Flag, flag), (Inner, note), (Notes, tags), (Scores, scores));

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

static void count(const Probe *, stead_context *ctx, const Counting *counting) {
    int64_t amount = strtoll(counting->amount, NULL, 10), value = 0;
    stead_collection_increment(ctx, (stead_update){"counts", counting->key}, amount);
    if (amount == 0) return stead_reject(ctx, 422, "zero", "It is zero.", NULL);
    bool exists = stead_from_json(STEAD_TYPE(int64_t), &value, stead_collection_get(ctx, "counts", counting->key));
    STEAD_REPLY(ctx, stead_string, exists ? stead_format("%" PRId64, value) : "none");
}

static void tag(const Probe *, stead_context *ctx, const Keyed *keyed) {
    stead_collection_set(ctx, (stead_update){"flags", keyed->key}, "true");
    stead_cancel_timer(ctx, "between");
    stead_collection_set(ctx, (stead_update){"notes", keyed->key, .ttl_ms = 1000}, STEAD_JSON(Noted, "é\"😀"));
    stead_collection_set(ctx, (stead_update){"notes", "nothing"}, NULL);
    stead_collection_add(ctx, (stead_update){"tags", keyed->key}, "\"a\"");
    stead_collection_add(ctx, (stead_update){"tags", keyed->key, .ttl_ms = 2000}, "\"b\"");
    stead_collection_increment(ctx, (stead_update){"scores", keyed->key, .field = "x"}, -2);
    stead_collection_increment(ctx, (stead_update){"scores", keyed->key, .field = "y", .ttl_ms = 3000}, 3);
}

static void untag(const Probe *, stead_context *ctx, const Keyed *keyed) {
    stead_collection_set(ctx, (stead_update){"flags", keyed->key}, "false");
    stead_collection_delete(ctx, (stead_update){"notes", keyed->key});
    stead_collection_remove(ctx, (stead_update){"tags", keyed->key}, "\"a\"");
    stead_collection_delete(ctx, (stead_update){"scores", keyed->key, .field = "x"});
}

static void is_counted(const Probe *, stead_context *ctx, const stead_none *) {
    STEAD_REPLY(ctx, bool, stead_collection_get(ctx, "counts", "a") != NULL);
}

static void read_late(const Probe *, stead_context *ctx, const stead_none *) {
    STEAD_RECORD(ctx, Stamped);
    STEAD_REPLY_AFTER(ctx, is_counted, NULL);
}

// Leaves the value alone if the key doesn't exist.
static void read_key(stead_context *ctx, const char *collection, const char *key, const stead_type *type, void *value) {
    stead_json json = stead_collection_get(ctx, collection, key);
    if (json && !stead_from_json(type, value, json)) stead_abort("the value does not fit");
}

static void look_up(const Probe *, stead_context *ctx, const Keyed *keyed) {
    Found found = {};
    read_key(ctx, "flags", keyed->key, STEAD_TYPE(Flag), &found.flag);
    read_key(ctx, "notes", keyed->key, STEAD_TYPE(Inner), &found.note);
    read_key(ctx, "tags", keyed->key, STEAD_TYPE(Notes), &found.tags);
    read_key(ctx, "scores", keyed->key, STEAD_TYPE(Scores), &found.scores);
    stead_reply(ctx, STEAD_TYPE(Found), &found);
    stead_clear(STEAD_TYPE(Found), &found);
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
    STEAD_COMMAND(Probe, "count", count, Counting, stead_string, ""),
    STEAD_COMMAND(Probe, "tag", tag, Keyed, stead_none, ""),
    STEAD_COMMAND(Probe, "untag", untag, Keyed, stead_none, ""),
    STEAD_COMMAND(Probe, "read-late", read_late, stead_none, bool, ""),
    STEAD_QUERY(Probe, "look-up", look_up, Keyed, Found, ""),
    STEAD_QUERY(Probe, "state", state, stead_none, Probe, ""),
    STEAD_QUERY(Probe, "echo", echo, Values, Values, ""),
    STEAD_QUERY(Probe, "echo-bytes", echo_bytes, stead_bytes, stead_bytes, ""),
    STEAD_EVENT(Probe, "added", added, Added, ""),
    STEAD_EVENT(Probe, "increased", added, Added, ""),
    STEAD_EVENT(Probe, "noted", noted, Noted, ""),
    STEAD_EVENT(Probe, "stamped", stamped, Stamped, ""))
