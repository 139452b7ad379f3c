// The host of native tests. The arena is freed only by `stead_given`.

#ifndef __wasm__

#include "stead/test.h"

#include <stdio.h>

#include "internal.h"

STEAD_MAP(given_event, stead_json);
STEAD_LIST(given_events, given_event);
STEAD_MAP(given_keys, stead_json);
STEAD_MAP(given_collections, given_keys);

uint64_t stead_test_now_ms = 1700000000000;
stead_sender stead_test_sender = {"client", ""};
const char *stead_test_subject = "";
stead_json stead_test_claims = "{}";
stead_json stead_test_collections = "{}";

static stead_entity *entity;
static stead_buffer journal;
static bool is_deciding;

uint64_t stead_now_ms(void) { return stead_test_now_ms; }
stead_sender stead_command_sender(void) { return stead_test_sender; }
const char *stead_subject(void) { return stead_test_subject; }
stead_json stead_claims(void) { return stead_test_claims; }
const char *stead_entity_type(void) { return "test"; }
void stead_begin_apply(void) { is_deciding = false; }
void stead_log(stead_level, const char *message) { fprintf(stderr, "%s\n", message); }

void stead_random(void *bytes, size_t size) {
    for (size_t index = 0; index < size; index++) ((unsigned char *)bytes)[index] = rand();
}

stead_json stead_read_collection(const char *collection, const char *key) {
    if (!is_deciding) stead_abort("a collection can't be read while events are applied, or in a reply after them");
    given_collections all = {};
    if (!stead_from_json(STEAD_TYPE(given_collections), &all, stead_test_collections)) {
        stead_abort("stead_test_collections has the form {\"collection\": {\"key\": value}}");
    }
    const given_keys *keys = given_collections_find(&all, collection);
    const stead_json *found = keys ? given_keys_find(keys, key) : NULL;
    stead_json value = found ? stead_to_json(STEAD_TYPE(stead_json), found) : NULL;
    stead_clear(STEAD_TYPE(given_collections), &all);
    return value;
}

void stead_abort(const char *message) {
    stead_log(STEAD_ERROR, message);
    abort();
}

void stead_expect(const char *found, const char *expected, const char *file, int line) {
    if (equals(found, expected)) return;
    stead_abort(stead_format("%s:%d: expected %s, found %s", file, line, bytes_of(expected).data, bytes_of(found).data));
}

static stead_entity *replay(void) {
    stead_entity *replayed = stead_entity_create("1");
    const char *reason = stead_entity_apply(replayed, (const stead_encoded *)journal.data, count_of(journal));
    if (reason) stead_abort(reason);
    return replayed;
}

void stead_given(stead_json json) {
    given_events events = {};
    if (!stead_from_json(STEAD_TYPE(given_events), &events, json)) stead_abort("the events must be a list of objects");
    stead_arena_reset();
    journal = (stead_buffer){};
    for (size_t index = 0; index < events.count; index++) {
        if (events.items[index].count != 1) stead_abort("an event has the form {\"name\": body}");
        given_event_entry *event = events.items[index].items;
        const char *name = stead_arena_text(bytes_of(event->key)), *body = stead_arena_text(bytes_of(event->value));
        stead_append(&journal, &(stead_encoded){bytes_of(name), bytes_of(body)}, sizeof(stead_encoded));
    }
    stead_clear(STEAD_TYPE(given_events), &events);
    if (entity) stead_entity_free(entity);
    entity = replay();
}

static void check_copy(stead_entity *copy, const char *after) {
    stead_json state = stead_entity_snapshot(entity), other = stead_entity_snapshot(copy);
    if (!equals(state, other)) stead_abort(stead_format("the state is %s, but %s after %s", state, other, after));
    stead_entity_free(copy);
}

static stead_json list_json(stead_buffer list) {
    stead_buffer out = {};
    append_text(&out, "[");
    for (size_t index = 0; index < count_of(list); index++) {
        stead_encoded item = ((const stead_encoded *)list.data)[index];
        stead_append_comma(&out);
        append_text(&out, stead_format("{\"%s\":%s}", item.name.data, item.body.size ? item.body.data : "null"));
    }
    append_text(&out, "]");
    return out.data;
}

stead_test_outcome stead_when(const char *name, const char *body) {
    if (!entity) entity = replay();
    is_deciding = true;
    stead_context ctx = stead_entity_handle(entity, bytes_of(name), bytes_of(body));
    is_deciding = false;
    stead_append(&journal, ctx.events.data, ctx.events.size);
    check_copy(replay(), "a replay");
    stead_entity *restored = stead_entity_create("1");
    const char *reason = stead_entity_restore(restored, bytes_of(stead_entity_snapshot(entity)));
    if (reason) stead_abort(reason);
    check_copy(restored, "restoring its snapshot");
    if (ctx.deletion) {
        stead_clear(stead_exported()->state, entity->state);
        journal.size = 0;
    }
    return (stead_test_outcome){list_json(ctx.events), list_json(ctx.effects), ctx.reply.data, ctx.deletion, ctx.rejection};
}

#endif
