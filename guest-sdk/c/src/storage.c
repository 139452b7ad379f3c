// How values are stored in C, and the descriptors of the SDK's types.

#include "internal.h"

#define DESCRIBE(T, KIND, ...) const stead_type stead_type_of_##T = {STEAD_KIND_##KIND, #T, sizeof(T), &stead_c_storage, __VA_ARGS__}

DESCRIBE(bool, BOOL);
DESCRIBE(double, DOUBLE);
DESCRIBE(int32_t, SIGNED);
DESCRIBE(int64_t, SIGNED);
DESCRIBE(uint32_t, UNSIGNED);
DESCRIBE(uint64_t, UNSIGNED);
DESCRIBE(stead_string, STRING);
DESCRIBE(stead_json, JSON);
DESCRIBE(stead_bytes, BYTES);
DESCRIBE(stead_none, STRUCT, (const stead_field[]){{}});
DESCRIBE(stead_response, STRUCT, (const stead_field[]){
    {"from", STEAD_TYPE(stead_string), offsetof(stead_response, from)},
    {"command", STEAD_TYPE(stead_string), offsetof(stead_response, command)},
    {"context", STEAD_TYPE(stead_json), offsetof(stead_response, context)},
    {"reply", STEAD_TYPE(stead_json), offsetof(stead_response, reply)},
    {"reply-base64", STEAD_TYPE(stead_string), offsetof(stead_response, reply_base64), "\"\""},
    {"rejection", STEAD_TYPE(stead_optional_rejection), offsetof(stead_response, rejection)},
    {},
});

// The layout of all lists and maps.
typedef struct [[gnu::may_alias]] { char *entries; size_t count; } container;

static char *entry_at(const stead_type *type, const container *of, size_t index) {
    return of->entries + index * type->entry_size;
}

void *stead_new(const stead_type *type) {
    void *value = stead_resize(NULL, type->size);
    type->storage->create(type, value);
    return value;
}

void stead_free(const stead_type *type, void *value) {
    type->storage->destroy(type, value);
    free(value);
}

void stead_clear(const stead_type *type, void *value) {
    type->storage->destroy(type, value);
    type->storage->create(type, value);
}

// A copy on the heap, with C0 80 for each zero byte.
static char *copy_string(stead_bytes text) {
    size_t zeros = 0;
    for (size_t index = 0; index < text.size; index++) zeros += !text.data[index];
    char *copy = stead_resize(NULL, text.size + zeros + 1), *end = copy;
    for (size_t index = 0; index < text.size; index++) {
        *end++ = text.data[index] ? text.data[index] : '\xC0';
        if (!text.data[index]) *end++ = '\x80';
    }
    *end = 0;
    return copy;
}

void stead_assign(stead_string *string, const char *text) {
    char *copy = text ? copy_string(bytes_of(text)) : NULL;
    free((void *)*string);
    *string = copy;
}

void *stead_insert(const stead_type *type, void *value, size_t index) {
    container *list = value;
    // The capacity is at least the next power of two.
    if ((list->count & (list->count - 1)) == 0) {
        list->entries = stead_resize(list->entries, (list->count ? 2 * list->count : 1) * type->entry_size);
    }
    char *entry = entry_at(type, list, index);
    memmove(entry + type->entry_size, entry, (list->count++ - index) * type->entry_size);
    return memset(entry, 0, type->entry_size);
}

void stead_remove(const stead_type *type, void *value, size_t index) {
    container *list = value;
    if (index >= list->count) stead_abort("the list has no item with this index");
    char *entry = entry_at(type, list, index);
    if (type->kind == STEAD_KIND_MAP) free(*(char **)entry);
    stead_clear(type->item, entry + type->item_offset);
    memmove(entry, entry + type->entry_size, (--list->count - index) * type->entry_size);
}

// Finds the index that a key has, or would have.
static bool search(const stead_type *type, const container *map, const char *key, size_t *index) {
    size_t low = 0, high = map->count;
    while (low < high) {
        *index = low + (high - low) / 2;
        int order = strcmp(bytes_of(key).data, *(char **)entry_at(type, map, *index));
        if (order == 0) return true;
        if (order < 0) high = *index; else low = *index + 1;
    }
    *index = low;
    return false;
}

const void *stead_map_find(const stead_type *type, const void *map, const char *key) {
    size_t index;
    return search(type, map, key, &index) ? entry_at(type, map, index) + type->item_offset : NULL;
}

void *stead_map_put(const stead_type *type, void *map, const char *key) {
    size_t index;
    if (!search(type, map, key, &index)) stead_assign(stead_insert(type, map, index), bytes_of(key).data);
    return entry_at(type, map, index) + type->item_offset;
}

void stead_map_remove(const stead_type *type, void *map, const char *key) {
    size_t index;
    if (search(type, map, key, &index)) stead_remove(type, map, index);
}

static void create(const stead_type *type, void *value) { memset(value, 0, type->size); }

static void destroy(const stead_type *type, void *value) {
    container *list = value;
    switch (type->kind) {
    case STEAD_KIND_STRING: case STEAD_KIND_JSON:
        free(*(char **)value);
        break;
    case STEAD_KIND_OPTIONAL:
        destroy(type->item, (char *)value + type->item_offset);
        break;
    case STEAD_KIND_LIST: case STEAD_KIND_MAP:
        while (list->count) stead_remove(type, list, list->count - 1);
        free(list->entries);
        break;
    case STEAD_KIND_STRUCT:
        for (const stead_field *field = type->fields; field->name; field++) destroy(field->type, (char *)value + field->offset);
        break;
    default:
        break;
    }
}

static void set(const stead_type *type, void *value, stead_bytes text) {
    if (type->kind == STEAD_KIND_BYTES) *(stead_bytes *)value = text;
    else *(char **)value = copy_string(text);
}

static stead_bytes get(const stead_type *type, const void *value) {
    return type->kind == STEAD_KIND_BYTES ? *(const stead_bytes *)value : bytes_of(*(const stead_string *)value);
}

static void *add(const stead_type *type, void *value, stead_bytes key) {
    if (type->kind == STEAD_KIND_OPTIONAL) {
        *(bool *)value = true;
        return (char *)value + type->item_offset;
    }
    if (type->kind == STEAD_KIND_LIST) return stead_insert(type, value, ((container *)value)->count);
    char *text = copy_string(key);
    void *item = stead_map_put(type, value, text);
    free(text);
    return item;
}

static void visit(const stead_type *type, const void *value, stead_visitor *visitor, void *data) {
    if (type->kind == STEAD_KIND_OPTIONAL) {
        if (*(const bool *)value) visitor(data, bytes_of(NULL), (const char *)value + type->item_offset);
        return;
    }
    for (size_t index = 0; index < ((const container *)value)->count; index++) {
        char *entry = entry_at(type, value, index);
        visitor(data, bytes_of(type->kind == STEAD_KIND_MAP ? *(char **)entry : NULL), entry + type->item_offset);
    }
}

const stead_storage stead_c_storage = {create, destroy, set, get, add, visit};
