// Derives JSON Schemas from descriptors.

#include <inttypes.h>

#include "internal.h"

static stead_json value_schema(const stead_type *, bool is_argument, bool is_closed);

static stead_json integer_schema(const stead_type *type) {
    bool is_signed = type->kind == STEAD_KIND_SIGNED;
    uint64_t max = UINT64_MAX >> (64 - 8 * type->size + is_signed);
    int64_t min = is_signed ? -(int64_t)max - 1 : 0;
    return stead_format("{\"type\":\"integer\",\"minimum\":%" PRId64 ",\"maximum\":%" PRIu64 "}", min, max);
}

static stead_json struct_schema(const stead_type *type, bool is_argument, bool is_closed) {
    stead_buffer properties = {}, required = {};
    append_text(&properties, "{");
    append_text(&required, "[");
    for (const stead_field *field = type->fields; field->name; field++) {
        if (field - type->fields >= 64) stead_abort("a struct has more than 64 fields");
        stead_append_key(&properties, bytes_of(field->name));
        append_text(&properties, value_schema(field->type, is_argument, is_closed));
        if (field->default_json) {
            properties.size--; // Removes the closing brace.
            stead_append_key(&properties, bytes_of("default"));
            append_text(&properties, stead_format("%s}", field->default_json));
        }
        if (is_argument && (field->default_json || is_nullable(field->type))) continue;
        stead_append_comma(&required);
        append_text(&required, STEAD_JSON(stead_string, field->name));
    }
    const char *closed = is_closed ? ",\"additionalProperties\":false" : "";
    return stead_format("{\"type\":\"object\",\"properties\":%s},\"required\":%s]%s}", properties.data, required.data, closed);
}

stead_json stead_schema(const stead_type *type, bool is_argument) { return value_schema(type, is_argument, is_argument && !type->is_open); }

static stead_json value_schema(const stead_type *type, bool is_argument, bool is_closed) {
    stead_json item = type->item ? value_schema(type->item, is_argument, is_closed) : NULL;
    switch (type->kind) {
    case STEAD_KIND_BOOL: return "{\"type\":\"boolean\"}";
    case STEAD_KIND_SIGNED: case STEAD_KIND_UNSIGNED: return integer_schema(type);
    case STEAD_KIND_DOUBLE: return "{\"type\":\"number\"}";
    case STEAD_KIND_STRING: return "{\"type\":\"string\"}";
    case STEAD_KIND_JSON: return "{}";
    case STEAD_KIND_OPTIONAL: return stead_format("{\"anyOf\":[%s,{\"type\":\"null\"}]}", item);
    case STEAD_KIND_LIST: return stead_format("{\"type\":\"array\",\"items\":%s}", item);
    case STEAD_KIND_MAP: return stead_format("{\"type\":\"object\",\"additionalProperties\":%s}", item);
    case STEAD_KIND_STRUCT: return struct_schema(type, is_argument, is_closed);
    case STEAD_KIND_BYTES: stead_abort("bytes can only be a whole argument, reply or event");
    }
}
