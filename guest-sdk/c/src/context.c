// Collects the events, effects and reply of a request.

#include "internal.h"

// A member of a JSON object. It is left out if it has no value.
typedef struct { const char *name; stead_json value; } member;

static void check_deciding(const stead_context *ctx) {
    if (!ctx->is_deciding) stead_abort("only a command can record events and request effects");
}

const char *stead_id(const stead_context *ctx) { return ctx->entity->id; }

void stead_record_kind(stead_context *ctx, const stead_member *kind, const void *event) {
    check_deciding(ctx);
    stead_append(&ctx->events, &(stead_encoded){bytes_of(kind->name), stead_encode(kind->body, event)}, sizeof(stead_encoded));
}

// Each source file has its own copy of a descriptor, so types are compared by name.
void stead_record(stead_context *ctx, const stead_type *type, const void *event) {
    const stead_member *kind = stead_exported()->members;
    while (kind->name && !(kind->role == STEAD_ROLE_EVENT && equals(kind->body->name, type->name))) kind++;
    if (!kind->name) stead_abort(stead_format("%s is not exported as an event", type->name));
    stead_record_kind(ctx, kind, event);
}

void stead_reply(stead_context *ctx, const stead_type *type, const void *reply) {
    const char *expected = ctx->operation->reply->name;
    if (!equals(type->name, expected)) stead_abort(stead_format("the reply must be a %s, not a %s", expected, type->name));
    ctx->reply = stead_encode(type, reply);
}

void stead_reply_after(stead_context *ctx, stead_handler *handler, const void *argument) {
    ctx->after = handler;
    ctx->after_argument = argument;
}

void stead_reject(stead_context *ctx, uint16_t status, const char *code, const char *message, stead_json details) {
    char *text = stead_arena_text(bytes_of(message));
    // The host accepts only valid UTF-8, which the bytes for U+0000 are not.
    for (char *zero = text; (zero = strstr(zero, "\xC0\x80"));) memcpy(zero, "\\0", 2);
    ctx->rejection = (stead_rejection){status, stead_arena_text(bytes_of(code)), text, stead_arena_text(bytes_of(details))};
}

void stead_delete(stead_context *ctx, stead_deletion deletion) {
    check_deciding(ctx);
    ctx->deletion = deletion;
}

static stead_json text(const char *value) { return value && *value ? STEAD_JSON(stead_string, value) : NULL; }
static stead_json number(uint64_t value) { return value ? STEAD_JSON(uint64_t, value) : NULL; }

static void add_effect(stead_context *ctx, const char *kind, const member *members) {
    check_deciding(ctx);
    stead_buffer body = {};
    append_text(&body, "{");
    for (; members->name; members++) {
        if (equals(members->value, NULL)) continue;
        stead_append_key(&body, bytes_of(members->name));
        append_text(&body, members->value);
    }
    append_text(&body, "}");
    stead_append(&ctx->effects, &(stead_encoded){bytes_of(kind), {body.data, body.size}}, sizeof(stead_encoded));
}

void stead_send(stead_context *ctx, stead_message message) {
    add_effect(ctx, "message", (member[]){
        {"to", text(message.to)}, {"command", text(message.command)}, {"body", message.body},
        {"respond-with", text(message.respond_with)}, {"context", message.context}, {},
    });
}

void stead_publish(stead_context *ctx, const char *topic, const char *key, stead_json value) {
    stead_send(ctx, (stead_message){stead_format("%s/%s", topic, key), "publish", value});
}

void stead_request(stead_context *ctx, stead_http_request request) {
    add_effect(ctx, "http-request", (member[]){
        {"method", text(request.method)}, {"url", text(request.url)}, {"body", request.body},
        {"headers", request.headers}, {"secret-headers", request.secret_headers}, {"retry-ms", number(request.retry_ms)},
        {"respond-with", text(request.respond_with)}, {"context", request.context}, {},
    });
}

void stead_set_timer(stead_context *ctx, stead_timer timer) {
    bool is_due_now = !timer.at_ms && !timer.after_ms && !timer.every_ms && !text(timer.cron);
    add_effect(ctx, "set-timer", (member[]){
        {"name", text(timer.name)}, {"command", text(timer.command)}, {"body", timer.body},
        {"at-ms", number(timer.at_ms)}, {"after-ms", is_due_now ? "0" : number(timer.after_ms)},
        {"every-ms", number(timer.every_ms)}, {"cron", text(timer.cron)}, {},
    });
}

void stead_cancel_timer(stead_context *ctx, const char *name) {
    add_effect(ctx, "cancel-timer", (member[]){{"name", text(name)}, {}});
}

stead_json stead_collection_get(const stead_context *, const char *collection, const char *key) {
    return stead_read_collection(collection, key);
}

static void add_update(stead_context *ctx, stead_update update, const char *action, stead_json value) {
    if (update.ttl_ms && (equals(action, "remove") || equals(action, "delete"))) stead_abort("ttl_ms is only for increment, set and add");
    // The host refuses an empty field. Without the member, the deletion of that field would delete the key.
    stead_json field = update.field ? STEAD_JSON(stead_string, update.field) : NULL;
    add_effect(ctx, "update-collection", (member[]){
        {"collection", text(update.collection)}, {"key", text(update.key)}, {"field", field},
        {action, equals(value, NULL) ? "null" : value}, {"ttl-ms", number(update.ttl_ms)}, {},
    });
}

void stead_collection_increment(stead_context *ctx, stead_update update, int64_t amount) {
    add_update(ctx, update, "increment", STEAD_JSON(int64_t, amount));
}

void stead_collection_set(stead_context *ctx, stead_update update, stead_json value) { add_update(ctx, update, "set", value); }
void stead_collection_add(stead_context *ctx, stead_update update, stead_json item) { add_update(ctx, update, "add", item); }
void stead_collection_remove(stead_context *ctx, stead_update update, stead_json item) { add_update(ctx, update, "remove", item); }
void stead_collection_delete(stead_context *ctx, stead_update update) { add_update(ctx, update, "delete", "true"); }

const char *stead_random_uuid(void) {
    uint16_t part[8];
    stead_random(part, sizeof part);
    return stead_format("%04x%04x-%04x-4%03x-%04x-%04x%04x%04x", part[0], part[1], part[2], part[3] & 0xFFF,
                        (part[4] & 0x3FFF) | 0x8000, part[5], part[6], part[7]);
}
