// What the files of the SDK share.
#pragma once

#include <stdlib.h>
#include <string.h>

#include "stead.h"

// arena.c: memory that is freed at the start of the next call.

typedef struct { char *data; size_t size, capacity; } stead_buffer;

// Like realloc, but aborts if there is no memory.
void *stead_resize(void *memory, size_t size);
void *stead_arena_allocate(size_t size);
void stead_arena_reset(void);
// A copy that ends with a zero byte.
char *stead_arena_text(stead_bytes);
// A zero byte follows the buffer's data.
void stead_append(stead_buffer *, const void *data, size_t size);

static inline stead_bytes bytes_of(const char *text) { return (stead_bytes){text ? text : "", text ? strlen(text) : 0}; }
static inline bool equals(const char *a, const char *b) { return strcmp(a ? a : "", b ? b : "") == 0; }
static inline bool has_text(stead_bytes a, const char *b) { return a.size == strlen(b) && memcmp(a.data, b, a.size) == 0; }
static inline void append_text(stead_buffer *buffer, const char *text) { stead_append(buffer, text, strlen(text)); }

// storage.c

void *stead_new(const stead_type *);
void stead_free(const stead_type *, void *value);

static inline bool is_empty(const stead_type *type) { return type->kind == STEAD_KIND_STRUCT && !type->fields->name; }
static inline bool is_nullable(const stead_type *type) { return type->kind == STEAD_KIND_OPTIONAL || type->kind == STEAD_KIND_JSON; }

// encode.c, decode.c, schema.c

// An argument must not have unknown fields. An event may, and an open argument is read like one.
// A snapshot must not, and doesn't get defaults either.
typedef enum { MODE_ARGUMENT, MODE_EVENT, MODE_SNAPSHOT } stead_mode;
// Why JSON doesn't fit a type. The reason is NULL if it does.
typedef struct { const char *reason, *path; } stead_mismatch;

stead_bytes stead_encode(const stead_type *, const void *value);
void stead_append_comma(stead_buffer *);
void stead_append_key(stead_buffer *, stead_bytes key);
stead_mismatch stead_decode(const stead_type *, void *value, stead_bytes body, stead_mode);
stead_json stead_schema(const stead_type *, bool is_argument);

// active_entity.c

// An event or effect, with the layout of the canonical ABI.
typedef struct { stead_bytes name, body; } stead_encoded;
typedef struct { stead_string id; void *state; } stead_entity;

struct stead_context {
    const stead_entity *entity;
    const stead_member *operation;
    // Whether events and effects can be added.
    bool is_deciding;
    // Arrays of stead_encoded.
    stead_buffer events, effects;
    stead_bytes reply;
    stead_deletion deletion;
    stead_rejection rejection;
    stead_handler *after;
    const void *after_argument;
};

stead_entity *stead_entity_create(const char *id);
void stead_entity_free(stead_entity *);
// These two return the reason of a failure, or NULL.
const char *stead_entity_restore(stead_entity *, stead_bytes snapshot);
const char *stead_entity_apply(stead_entity *, const stead_encoded *events, size_t count);
stead_context stead_entity_handle(stead_entity *, stead_bytes name, stead_bytes body);
stead_json stead_entity_snapshot(const stead_entity *);
const stead_member *stead_find_member(bool is_event, stead_bytes name);

static inline size_t count_of(stead_buffer encoded) { return encoded.size / sizeof(stead_encoded); }

// context.c

void stead_record_kind(stead_context *, const stead_member *kind, const void *event);

// guest.c in a component, test.c in a native test

void stead_begin_apply(void);
stead_json stead_read_collection(const char *collection, const char *key);
