// Writes values as JSON.

#include <math.h>
#include <stdio.h>

#include "internal.h"

typedef struct { stead_buffer *out; const stead_type *container; } item_writer;

static void write_value(stead_buffer *, const stead_type *, const void *value);

static void write_string(stead_buffer *out, stead_bytes text) {
    append_text(out, "\"");
    size_t start = 0;
    for (size_t index = 0; index < text.size; index++) {
        unsigned char byte = text.data[index];
        bool is_zero = byte == 0xC0 && index + 1 < text.size && text.data[index + 1] == '\x80';
        if (byte >= ' ' && byte != '"' && byte != '\\' && !is_zero) continue;
        char escape[8] = {'\\', byte};
        if (byte < ' ' || is_zero) snprintf(escape, sizeof escape, "\\u%04x", is_zero ? 0 : byte);
        stead_append(out, text.data + start, index - start);
        append_text(out, escape);
        index += is_zero;
        start = index + 1;
    }
    stead_append(out, text.data + start, text.size - start);
    append_text(out, "\"");
}

static void write_integer(stead_buffer *out, const stead_type *type, const void *value) {
    uint64_t bits = 0;
    memcpy(&bits, value, type->size);
    int unused_bits = 64 - 8 * type->size;
    int64_t extended = (int64_t)(bits << unused_bits) >> unused_bits;
    if (type->kind == STEAD_KIND_SIGNED && extended < 0) {
        append_text(out, "-");
        bits = -(uint64_t)extended;
    }
    char digits[20], *first = digits + sizeof digits;
    do *--first = '0' + bits % 10; while (bits /= 10);
    stead_append(out, first, digits + sizeof digits - first);
}

static void write_double(stead_buffer *out, double value) {
    if (!isfinite(value)) stead_abort("a number is not finite, so it has no JSON form");
    char text[32];
    for (int digits = 15; digits <= 17; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, value);
        if (strtod(text, NULL) == value) break;
    }
    append_text(out, text);
}

void stead_append_comma(stead_buffer *out) {
    char last = out->data[out->size - 1];
    if (last != '[' && last != '{') append_text(out, ",");
}

void stead_append_key(stead_buffer *out, stead_bytes key) {
    stead_append_comma(out);
    write_string(out, key);
    append_text(out, ":");
}

static void write_item(void *data, stead_bytes key, const void *item) {
    item_writer *writer = data;
    if (writer->container->kind == STEAD_KIND_LIST) stead_append_comma(writer->out);
    if (writer->container->kind == STEAD_KIND_MAP) stead_append_key(writer->out, key);
    write_value(writer->out, writer->container->item, item);
}

static void write_items(stead_buffer *out, const stead_type *type, const void *value, const char *open, const char *close) {
    append_text(out, open);
    type->storage->visit(type, value, write_item, &(item_writer){out, type});
    append_text(out, close);
}

static void write_fields(stead_buffer *out, const stead_type *type, const char *value) {
    append_text(out, "{");
    for (const stead_field *field = type->fields; field->name; field++) {
        stead_append_key(out, bytes_of(field->name));
        write_value(out, field->type, value + field->offset);
    }
    append_text(out, "}");
}

static void write_value(stead_buffer *out, const stead_type *type, const void *value) {
    size_t size_before = out->size;
    switch (type->kind) {
    case STEAD_KIND_BOOL: append_text(out, *(const bool *)value ? "true" : "false"); break;
    case STEAD_KIND_SIGNED: case STEAD_KIND_UNSIGNED: write_integer(out, type, value); break;
    case STEAD_KIND_DOUBLE: write_double(out, *(const double *)value); break;
    case STEAD_KIND_STRING: write_string(out, type->storage->get(type, value)); break;
    case STEAD_KIND_JSON: append_text(out, type->storage->get(type, value).data); break;
    case STEAD_KIND_OPTIONAL: write_items(out, type, value, "", ""); break;
    case STEAD_KIND_LIST: write_items(out, type, value, "[", "]"); break;
    case STEAD_KIND_MAP: write_items(out, type, value, "{", "}"); break;
    case STEAD_KIND_STRUCT: write_fields(out, type, value); break;
    case STEAD_KIND_BYTES: stead_abort("bytes have no JSON form");
    }
    if (out->size == size_before) append_text(out, "null");
}

stead_json stead_to_json(const stead_type *type, const void *value) {
    stead_buffer out = {};
    write_value(&out, type, value);
    return out.data;
}

stead_bytes stead_encode(const stead_type *type, const void *value) {
    if (type->kind != STEAD_KIND_BYTES) return bytes_of(is_empty(type) ? "" : stead_to_json(type, value));
    stead_bytes bytes = type->storage->get(type, value);
    return (stead_bytes){stead_arena_text(bytes), bytes.size};
}
