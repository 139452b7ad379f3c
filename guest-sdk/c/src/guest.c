// The imports and exports of the WIT contract, in the canonical ABI of the component model.

#ifdef __wasm__

#include <stdio.h>

#include "internal.h"

#define IMPORT(name) [[clang::import_module("stead:entity/host@0.1.0"), clang::import_name(name)]]
#define EXPORT(name) [[clang::export_name("stead:entity/guest@0.1.0#" name)]]

typedef struct { const void *items; size_t count; } abi_list;
typedef struct { uint8_t tag; stead_bytes value; } abi_variant;
typedef struct { stead_bytes content_type; abi_variant schema; } abi_body;
// An operation. Without the reply, it is a kind of event.
typedef struct { stead_bytes name, summary; abi_body body, reply; } abi_member;
typedef struct { stead_bytes summary, sdk; abi_list commands, queries, events, effects; abi_variant state_schema; } abi_description;

typedef struct {
    bool is_error;
    union {
        uint32_t handle;
        stead_bytes bytes;
        struct { abi_list events; stead_bytes reply; uint8_t lifecycle; abi_list effects; } outcome;
        struct { uint16_t status; stead_bytes code, message; abi_variant details; } rejection;
    };
} abi_result;

IMPORT("now") uint64_t host_now(void);
IMPORT("random") void host_random(size_t size, stead_bytes *result);
IMPORT("entity-type") void host_entity_type(stead_bytes *result);
IMPORT("command-sender") void host_sender(abi_variant *result);
IMPORT("caller-subject") void host_subject(stead_bytes *result);
IMPORT("caller-claims") void host_claims(stead_bytes *result);
// The linker drops this import unless the entity calls `stead_collection_get`.
IMPORT("read-collection") void host_read_collection(const char *name, size_t name_size, const char *key, size_t key_size, abi_variant *result);
IMPORT("log") void host_log(stead_level, const char *message, size_t size);
IMPORT("begin-apply") void host_begin_apply(void);
IMPORT("abort") void host_abort(const char *message, size_t size);
[[clang::import_module("[export]stead:entity/guest@0.1.0"), clang::import_name("[resource-new]entity")]]
uint32_t host_new_handle(stead_entity *);

// Whether the arena still has the arguments and results of the previous call.
static bool is_between_calls;

static void begin_call(void) {
    if (is_between_calls) stead_arena_reset();
    is_between_calls = false;
}

static abi_result *end_call(abi_result result) {
    static abi_result returned;
    fflush(stdout);
    is_between_calls = true;
    returned = result;
    return &returned;
}

[[clang::export_name("cabi_realloc")]] void *stead_export_realloc(void *old, size_t old_size, size_t, size_t size) {
    begin_call();
    void *memory = stead_arena_allocate(size);
    return old_size ? memcpy(memory, old, old_size < size ? old_size : size) : memory;
}

uint64_t stead_now_ms(void) { return host_now(); }
void stead_begin_apply(void) { host_begin_apply(); }
void stead_log(stead_level level, const char *message) { host_log(level, message, strcspn(message, "\xC0")); }

void stead_abort(const char *message) {
    host_abort(message, strlen(message));
    abort();
}

void stead_random(void *bytes, size_t size) {
    stead_bytes random;
    host_random(size, &random);
    memcpy(bytes, random.data, size);
}

const char *stead_entity_type(void) {
    stead_bytes name;
    host_entity_type(&name);
    return stead_arena_text(name);
}

const char *stead_subject(void) {
    stead_bytes subject;
    host_subject(&subject);
    return stead_arena_text(subject);
}

stead_json stead_claims(void) {
    stead_bytes claims;
    host_claims(&claims);
    return stead_arena_text(claims);
}

stead_sender stead_command_sender(void) {
    static const char *kinds[] = {"client", "entity", "timer", "response"};
    abi_variant sender = {};
    host_sender(&sender);
    return (stead_sender){kinds[sender.tag], stead_arena_text(sender.value)};
}

// The host accepts only valid UTF-8, which the bytes for U+0000 are not.
static stead_bytes utf8_of(const char *text) {
    char *copy = stead_arena_text(bytes_of(text));
    size_t size = 0;
    for (const char *next = copy; *next; next++) {
        bool is_zero = next[0] == '\xC0' && next[1] == '\x80';
        copy[size++] = is_zero ? 0 : *next;
        next += is_zero;
    }
    return (stead_bytes){copy, size};
}

stead_json stead_read_collection(const char *collection, const char *key) {
    stead_bytes name = utf8_of(collection), exact_key = utf8_of(key);
    abi_variant value = {};
    host_read_collection(name.data, name.size, exact_key.data, exact_key.size, &value);
    return value.tag ? stead_arena_text(value.value) : NULL;
}

static abi_variant optional(const char *text) { return (abi_variant){text && *text, bytes_of(text)}; }

static abi_body describe_body(const stead_type *type, bool is_argument) {
    if (!type || is_empty(type)) return (abi_body){};
    if (type->kind == STEAD_KIND_BYTES) return (abi_body){bytes_of("application/octet-stream")};
    return (abi_body){bytes_of("application/json"), optional(stead_schema(type, is_argument))};
}

// An event with the type and the function of an earlier member is an alias. The host recognizes an alias by its summary.
static const char *summary_of(const stead_member *member) {
    if (member->role != STEAD_ROLE_EVENT || !member->apply) return member->summary;
    for (const stead_member *first = stead_exported()->members; first != member; first++) {
        if (first->apply == member->apply && equals(first->body->name, member->body->name)) return stead_format("Alias of %s.", first->name);
    }
    return member->summary;
}

static abi_list describe_members(stead_role role) {
    bool is_event = role == STEAD_ROLE_EVENT;
    size_t size = is_event ? offsetof(abi_member, reply) : sizeof(abi_member);
    stead_buffer list = {};
    for (const stead_member *member = stead_exported()->members; member->name; member++) {
        if (member->role != role) continue;
        abi_body body = describe_body(member->body, !is_event), reply = describe_body(member->reply, false);
        if (is_event && is_empty(member->body)) body.content_type = bytes_of("application/json");
        stead_append(&list, &(abi_member){bytes_of(member->name), bytes_of(summary_of(member)), body, reply}, size);
    }
    return (abi_list){list.data, list.size / size};
}

EXPORT("describe") abi_description *stead_export_describe(void) {
    static abi_description description;
    begin_call();
    stead_bytes kinds[] = {bytes_of("message"), bytes_of("http-request"), bytes_of("set-timer"), bytes_of("cancel-timer")};
    description = (abi_description){
        bytes_of(stead_exported()->summary),
        bytes_of("c stead-sdk/0.1.0"),
        describe_members(STEAD_ROLE_COMMAND),
        describe_members(STEAD_ROLE_QUERY),
        describe_members(STEAD_ROLE_EVENT),
        {memcpy(stead_arena_allocate(sizeof kinds), kinds, sizeof kinds), sizeof kinds / sizeof *kinds},
        optional(stead_schema(stead_exported()->state, false)),
    };
    end_call((abi_result){});
    return &description;
}

EXPORT("[constructor]entity") uint32_t stead_export_create(const char *id, size_t id_size) {
    begin_call();
    stead_entity *entity = stead_entity_create(stead_arena_text((stead_bytes){id, id_size}));
    return end_call((abi_result){.handle = host_new_handle(entity)})->handle;
}

EXPORT("[dtor]entity") void stead_export_drop(stead_entity *entity) { stead_entity_free(entity); }

EXPORT("[static]entity.restore") abi_result *stead_export_restore(const char *id, size_t id_size, const char *snapshot, size_t size) {
    begin_call();
    stead_entity *entity = stead_entity_create(stead_arena_text((stead_bytes){id, id_size}));
    const char *reason = stead_entity_restore(entity, (stead_bytes){snapshot, size});
    if (!reason) return end_call((abi_result){.handle = host_new_handle(entity)});
    stead_entity_free(entity);
    return end_call((abi_result){true, .bytes = bytes_of(reason)});
}

EXPORT("[method]entity.handle")
abi_result *stead_export_handle(stead_entity *entity, const char *name, size_t name_size, const char *body, size_t size) {
    begin_call();
    stead_context ctx = stead_entity_handle(entity, (stead_bytes){name, name_size}, (stead_bytes){body, size});
    stead_rejection why = ctx.rejection;
    if (why.code) {
        return end_call((abi_result){true, .rejection = {why.status, bytes_of(why.code), bytes_of(why.message), optional(why.details)}});
    }
    abi_list events = {ctx.events.data, count_of(ctx.events)}, effects = {ctx.effects.data, count_of(ctx.effects)};
    return end_call((abi_result){.outcome = {events, ctx.reply, ctx.deletion, effects}});
}

EXPORT("[method]entity.query")
abi_result *stead_export_query(stead_entity *entity, const char *name, size_t name_size, const char *body, size_t size) {
    abi_result *result = stead_export_handle(entity, name, name_size, body, size);
    return result->is_error ? result : end_call((abi_result){.bytes = result->outcome.reply});
}

EXPORT("[method]entity.apply") abi_result *stead_export_apply(stead_entity *entity, const stead_encoded *events, size_t count) {
    begin_call();
    const char *reason = stead_entity_apply(entity, events, count);
    return end_call((abi_result){reason != NULL, .bytes = bytes_of(reason)});
}

EXPORT("[method]entity.snapshot") stead_bytes *stead_export_snapshot(stead_entity *entity) {
    begin_call();
    return &end_call((abi_result){.bytes = bytes_of(stead_entity_snapshot(entity))})->bytes;
}

#endif
