// Types that have a JSON form and a JSON Schema.
//
//     STEAD_STRUCT(line, (stead_string, sku), (uint32_t, quantity, "1"));
//     STEAD_LIST(lines, line);
//
// Each macro declares a C type and its descriptor. The third part of a field is the JSON of its default. The basic types
// are bool, double, int32_t, int64_t, uint32_t, uint64_t, stead_string and stead_json.
//
// The state owns its strings and containers, and the SDK frees them. Change them only with the functions below.
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// UTF-8 text. NULL and "" must mean the same, because a snapshot restores both as "".
// The character U+0000 is stored as the bytes C0 80.
typedef const char *stead_string;
// The text of any JSON value. NULL is `null`.
typedef const char *stead_json;
// A whole argument, reply or event that isn't JSON.
typedef struct { const char *data; size_t size; } stead_bytes;
// An empty argument or reply.
typedef struct { char unused; } stead_none;

typedef enum {
    STEAD_KIND_BOOL, STEAD_KIND_SIGNED, STEAD_KIND_UNSIGNED, STEAD_KIND_DOUBLE, STEAD_KIND_STRING, STEAD_KIND_JSON,
    STEAD_KIND_BYTES, STEAD_KIND_OPTIONAL, STEAD_KIND_LIST, STEAD_KIND_MAP, STEAD_KIND_STRUCT,
} stead_kind;

typedef struct stead_type stead_type;
typedef void stead_visitor(void *data, stead_bytes key, const void *item);

typedef struct {
    const char *name;
    const stead_type *type;
    size_t offset;
    stead_json default_json;
} stead_field;

// How the values of a type are stored. C and C++ have their own implementations.
typedef struct {
    void (*create)(const stead_type *, void *value);
    void (*destroy)(const stead_type *, void *value);
    // For strings, JSON and bytes.
    void (*set)(const stead_type *, void *value, stead_bytes text);
    stead_bytes (*get)(const stead_type *, const void *value);
    // For optionals, lists and maps.
    void *(*add)(const stead_type *, void *value, stead_bytes key);
    void (*visit)(const stead_type *, const void *value, stead_visitor *, void *data);
} stead_storage;

// The descriptor of a type.
struct stead_type {
    stead_kind kind;
    const char *name;
    size_t size;
    const stead_storage *storage;
    // The fields of a struct, and then one without a name.
    const stead_field *fields;
    const stead_type *item;
    // The size of an entry of a container in C, and where the entry has its item.
    size_t entry_size, item_offset;
    // Whether an argument of this type ignores unknown fields, at any depth.
    bool is_open;
};

extern const stead_storage stead_c_storage;
extern const stead_type stead_type_of_bool, stead_type_of_double, stead_type_of_int32_t, stead_type_of_int64_t,
    stead_type_of_uint32_t, stead_type_of_uint64_t, stead_type_of_stead_string, stead_type_of_stead_json,
    stead_type_of_stead_bytes, stead_type_of_stead_none;

// Replaces a string of the state by a copy of `text`.
void stead_assign(stead_string *string, const char *text);
// Formats text like printf. The text is freed after the current call of the host.
[[gnu::format(printf, 1, 2)]] const char *stead_format(const char *format, ...);
// The JSON of a value, which is freed like formatted text: `STEAD_JSON(line, .sku = "tea")`.
#define STEAD_JSON(T, ...) stead_to_json(STEAD_TYPE(T), &(T){__VA_ARGS__})
stead_json stead_to_json(const stead_type *, const void *value);
// Replaces a value by parsed JSON. Returns false if the JSON doesn't fit. `stead_clear` frees the value's contents.
bool stead_from_json(const stead_type *, void *value, stead_json);
void stead_clear(const stead_type *, void *value);

#define STEAD_TYPE(T) (&stead_type_of_##T)

// A struct with up to 64 fields.
#define STEAD_STRUCT(T, ...) STEAD_STRUCT_(T, false, __VA_ARGS__)
// A struct that ignores unknown fields when it is the argument of a command. Use it for the events of other types.
#define STEAD_OPEN_STRUCT(T, ...) STEAD_STRUCT_(T, true, __VA_ARGS__)

// A value that may be missing or null.
#define STEAD_OPTIONAL(T, Item)                                                                          \
    typedef struct { bool is_set; Item value; } T;                                                       \
    STEAD_DESCRIPTOR_(T, OPTIONAL, NULL, STEAD_TYPE(Item), 0, offsetof(T, value))

// A list. `T_add` appends an item with the value zero, and `T_remove` removes an item.
#define STEAD_LIST(T, Item)                                                                              \
    typedef struct { Item *items; size_t count; } T;                                                     \
    STEAD_DESCRIPTOR_(T, LIST, NULL, STEAD_TYPE(Item), sizeof(Item), 0);                                 \
    [[maybe_unused]] static Item *T##_add(T *list) { return stead_insert(STEAD_TYPE(T), list, list->count); } \
    [[maybe_unused]] static void T##_remove(T *list, size_t index) { stead_remove(STEAD_TYPE(T), list, index); }

// A map, sorted by its string keys. `T_find` returns NULL for a missing key, and `T_put` adds it with the value zero.
#define STEAD_MAP(T, Item)                                                                               \
    typedef struct { stead_string key; Item value; } T##_entry;                                          \
    typedef struct { T##_entry *items; size_t count; } T;                                                \
    STEAD_DESCRIPTOR_(T, MAP, NULL, STEAD_TYPE(Item), sizeof(T##_entry), offsetof(T##_entry, value));    \
    [[maybe_unused]] static const Item *T##_find(const T *map, const char *key) { return stead_map_find(STEAD_TYPE(T), map, key); } \
    [[maybe_unused]] static Item *T##_put(T *map, const char *key) { return stead_map_put(STEAD_TYPE(T), map, key); } \
    [[maybe_unused]] static void T##_remove(T *map, const char *key) { stead_map_remove(STEAD_TYPE(T), map, key); }

// The rest is used by the macros above.

void *stead_insert(const stead_type *, void *list, size_t index);
void stead_remove(const stead_type *, void *list, size_t index);
const void *stead_map_find(const stead_type *, const void *map, const char *key);
void *stead_map_put(const stead_type *, void *map, const char *key);
void stead_map_remove(const stead_type *, void *map, const char *key);

#define STEAD_STRUCT_(T, open, ...)                                                                      \
    typedef struct { STEAD_EACH_(STEAD_MEMBER_, T, __VA_ARGS__) } T;                                     \
    static const stead_field stead_fields_of_##T[] = {STEAD_EACH_(STEAD_FIELD_, T, __VA_ARGS__){}};      \
    STEAD_DESCRIPTOR_(T, STRUCT, stead_fields_of_##T, NULL, 0, 0, open)
#define STEAD_DESCRIPTOR_(T, KIND, ...) \
    [[maybe_unused]] static const stead_type stead_type_of_##T = {STEAD_KIND_##KIND, #T, sizeof(T), &stead_c_storage, __VA_ARGS__}
#define STEAD_MEMBER_(T, field) STEAD_DECLARE_ field
#define STEAD_DECLARE_(Of, name, ...) Of name;
#define STEAD_FIELD_(T, field) STEAD_CALL_(STEAD_DESCRIBE_, T, STEAD_SAME_ field)
#define STEAD_DESCRIBE_(T, Of, name, ...) {#name, STEAD_TYPE(Of), offsetof(T, name), __VA_ARGS__},
#define STEAD_CALL_(macro, ...) macro(__VA_ARGS__)
#define STEAD_SAME_(...) __VA_ARGS__

// Calls `macro(T, argument)` for each argument. Each scan by the preprocessor expands one more call.
#define STEAD_EACH_(macro, T, ...) __VA_OPT__(STEAD_SCAN_64_(STEAD_FIRST_(macro, T, __VA_ARGS__)))
#define STEAD_FIRST_(macro, T, first, ...) macro(T, first) __VA_OPT__(STEAD_NEXT_ STEAD_LATER_(macro, T, __VA_ARGS__))
#define STEAD_NEXT_() STEAD_FIRST_
#define STEAD_LATER_ ()
#define STEAD_SCAN_64_(...) STEAD_SCAN_16_(STEAD_SCAN_16_(STEAD_SCAN_16_(STEAD_SCAN_16_(__VA_ARGS__))))
#define STEAD_SCAN_16_(...) STEAD_SCAN_4_(STEAD_SCAN_4_(STEAD_SCAN_4_(STEAD_SCAN_4_(__VA_ARGS__))))
#define STEAD_SCAN_4_(...) STEAD_SCAN_(STEAD_SCAN_(STEAD_SCAN_(STEAD_SCAN_(__VA_ARGS__))))
#define STEAD_SCAN_(...) __VA_ARGS__

#ifdef __cplusplus
}
#endif
