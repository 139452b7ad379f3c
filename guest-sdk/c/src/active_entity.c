// An entity in memory. Components and native tests use the same code for commands, queries and replay.

#include "internal.h"

STEAD_STRUCT(error_position, (stead_string, path));

const stead_member *stead_find_member(bool is_event, stead_bytes name) {
    for (const stead_member *member = stead_exported()->members; member->name; member++) {
        if ((member->role == STEAD_ROLE_EVENT) == is_event && has_text(name, member->name)) return member;
    }
    return NULL;
}

stead_entity *stead_entity_create(const char *id) {
    stead_entity *entity = stead_resize(NULL, sizeof *entity);
    *entity = (stead_entity){.state = stead_new(stead_exported()->state)};
    stead_assign(&entity->id, id);
    return entity;
}

void stead_entity_free(stead_entity *entity) {
    stead_free(stead_exported()->state, entity->state);
    stead_assign(&entity->id, NULL);
    free(entity);
}

const char *stead_entity_restore(stead_entity *entity, stead_bytes snapshot) {
    return stead_decode(stead_exported()->state, entity->state, snapshot, MODE_SNAPSHOT).reason;
}

stead_json stead_entity_snapshot(const stead_entity *entity) { return stead_to_json(stead_exported()->state, entity->state); }

static const char *apply_event(stead_entity *entity, stead_encoded event) {
    const stead_member *kind = stead_find_member(true, event.name);
    if (!kind) return "the code has no such event";
    void *value = stead_new(kind->body);
    const char *reason = stead_decode(kind->body, value, event.body, MODE_EVENT).reason;
    if (!reason && kind->apply) kind->apply(entity->state, value);
    if (!reason && kind->apply_named) kind->apply_named(entity->state, kind->name, value);
    stead_free(kind->body, value);
    return reason;
}

const char *stead_entity_apply(stead_entity *entity, const stead_encoded *events, size_t count) {
    for (size_t index = 0; index < count; index++) {
        const char *reason = apply_event(entity, events[index]);
        if (reason) return stead_format("event \"%s\": %s", stead_arena_text(events[index].name), reason);
    }
    return NULL;
}

static void apply_and_reply(stead_entity *entity, stead_context *ctx) {
    ctx->is_deciding = false;
    stead_begin_apply();
    const char *reason = stead_entity_apply(entity, (const stead_encoded *)ctx->events.data, count_of(ctx->events));
    if (reason) stead_abort(reason);
    if (ctx->after) ctx->after(entity->state, ctx, ctx->after_argument);
    if (ctx->rejection.code) stead_abort("only a command or query can reject; the events are already applied");
    if (!ctx->reply.data && !is_empty(ctx->operation->reply)) stead_abort("the handler has neither replied nor rejected");
}

stead_context stead_entity_handle(stead_entity *entity, stead_bytes name, stead_bytes body) {
    const stead_member *operation = stead_find_member(false, name);
    if (!operation) stead_abort("there is no such command or query");
    stead_context ctx = {entity, operation, .is_deciding = operation->role == STEAD_ROLE_COMMAND};
    void *argument = stead_new(operation->body);
    stead_mismatch mismatch = stead_decode(operation->body, argument, body, operation->body->is_open ? MODE_EVENT : MODE_ARGUMENT);
    if (mismatch.reason) {
        const char *message = stead_format("the body: %s", mismatch.reason);
        stead_reject(&ctx, 400, "malformed-body", message, STEAD_JSON(error_position, mismatch.path));
    } else {
        operation->handle(entity->state, &ctx, argument);
    }
    if (!ctx.rejection.code) apply_and_reply(entity, &ctx);
    stead_free(operation->body, argument);
    return ctx.rejection.code ? (stead_context){.rejection = ctx.rejection} : ctx;
}
