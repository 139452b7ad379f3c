// Parses JSON into values. Each function returns false after it has set the reason.

#include <ctype.h>
#include <math.h>

#include "internal.h"

enum { DEPTH_MAX = 256, NAME_BYTES_MAX = 80 };

typedef struct {
    // The text ends with a zero byte.
    const char *next;
    stead_mode mode;
    int depth;
    // The last string that was read.
    stead_buffer string;
    stead_mismatch mismatch;
} reader;

static bool read_value(reader *, const stead_type *, void *value);
static bool skip_value(reader *);

static bool fail(reader *in, const char *reason) {
    in->mismatch = (stead_mismatch){reason, ""};
    return false;
}

static bool fail_within(reader *in, const char *segment) {
    const char *rest = in->mismatch.path;
    in->mismatch.path = stead_format("%s%s%s", segment, *rest && *rest != '[' ? "." : "", rest);
    return false;
}

static char peek(reader *in) {
    while (*in->next == ' ' || *in->next == '\n' || *in->next == '\r' || *in->next == '\t') in->next++;
    return *in->next;
}

static bool take(reader *in, const char *token) {
    if (peek(in) != *token || strncmp(in->next, token, strlen(token)) != 0) return false;
    in->next += strlen(token);
    return true;
}

static bool expect(reader *in, const char *token) { return take(in, token) || fail(in, stead_format("expected %s", token)); }

// The size of the character at the start of a text, or 0 if it isn't valid UTF-8.
static int character_size(const unsigned char *text) {
    if (*text < 0x80) return 1;
    int size = *text < 0xC2 || *text > 0xF4 ? 0 : *text < 0xE0 ? 2 : *text < 0xF0 ? 3 : 4;
    uint32_t code = *text & (0x7F >> size);
    for (int index = 1; index < size; index++) {
        if ((text[index] & 0xC0) != 0x80) return 0;
        code = code << 6 | (text[index] & 0x3F);
    }
    bool is_overlong = (size == 3 && code < 0x800) || (size == 4 && code < 0x10000);
    return is_overlong || code > 0x10FFFF || (code >= 0xD800 && code < 0xE000) ? 0 : size;
}

// Reads \uXXXX. Returns -1 for anything else.
static long read_code_unit(reader *in) {
    char digits[5] = {};
    if (in->next[0] != '\\' || in->next[1] != 'u') return -1;
    for (int index = 0; index < 4; index++) {
        if (!isxdigit((unsigned char)(digits[index] = in->next[2 + index]))) return -1;
    }
    in->next += 6;
    return strtol(digits, NULL, 16);
}

static bool read_escape(reader *in) {
    static const char letters[] = "\"\\/bfnrt", characters[] = "\"\\/\b\f\n\r\t";
    const char *letter = memchr(letters, in->next[1], sizeof letters - 1);
    if (letter) {
        stead_append(&in->string, &characters[letter - letters], 1);
        in->next += 2;
        return true;
    }
    long code = read_code_unit(in);
    if (code >= 0xD800 && code < 0xE000) {
        long low = read_code_unit(in);
        code = code < 0xDC00 && low >= 0xDC00 && low < 0xE000 ? 0x10000 + ((code - 0xD800) << 10) + (low - 0xDC00) : -1;
    }
    if (code < 0) return fail(in, "a string has an invalid escape");
    int size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    unsigned char bytes[4];
    for (int index = size - 1; index > 0; index--, code >>= 6) bytes[index] = 0x80 | (code & 0x3F);
    bytes[0] = size == 1 ? code : (0xFF00 >> size) | code;
    stead_append(&in->string, bytes, size);
    return true;
}

// The result is valid until the next string is read.
static bool read_string(reader *in, stead_bytes *result) {
    if (!take(in, "\"")) return fail(in, "expected a string");
    in->string.size = 0;
    while (true) {
        const unsigned char *end = (const unsigned char *)in->next;
        for (int size; *end >= ' ' && *end != '"' && *end != '\\' && (size = character_size(end));) end += size;
        stead_append(&in->string, in->next, (const char *)end - in->next);
        in->next = (const char *)end;
        if (*end == '"') break;
        if (*end != '\\') return fail(in, "a string has an invalid character");
        if (!read_escape(in)) return false;
    }
    in->next++;
    *result = (stead_bytes){in->string.data, in->string.size};
    return true;
}

static bool skip_digits(reader *in) {
    const char *start = in->next;
    while (*in->next >= '0' && *in->next <= '9') in->next++;
    return in->next > start || fail(in, "expected a number");
}

static bool skip_number(reader *in) {
    take(in, "-");
    if (*in->next == '0') in->next++;
    else if (!skip_digits(in)) return false;
    if (*in->next == '.' && (in->next++, !skip_digits(in))) return false;
    if (*in->next != 'e' && *in->next != 'E') return true;
    in->next += 1 + (in->next[1] == '+' || in->next[1] == '-');
    return skip_digits(in);
}

// Reads the digits of a valid number, in which `1.0` and `1e3` are whole. Returns false for a fraction, or above `max`.
static bool read_magnitude(const char *digits, uint64_t max, uint64_t *magnitude) {
    const char *end = digits + strspn(digits, "0123456789");
    int64_t whole_digits = end - digits;
    if (*end == '.') end += 1 + strspn(end + 1, "0123456789");
    if (*end == 'e' || *end == 'E') {
        long long exponent = strtoll(end + 1, NULL, 10);
        whole_digits += exponent > INT32_MAX ? INT32_MAX : exponent < INT32_MIN ? INT32_MIN : exponent;
    }
    for (*magnitude = 0; digits < end || (whole_digits > 0 && *magnitude); whole_digits--) {
        if (digits < end && *digits == '.') digits++;
        unsigned digit = digits < end ? *digits++ - '0' : 0;
        if (whole_digits <= 0 ? digit > 0 : digit > max || *magnitude > (max - digit) / 10) return false;
        if (whole_digits > 0) *magnitude = *magnitude * 10 + digit;
    }
    return true;
}

static bool read_number(reader *in, const stead_type *type, void *value) {
    bool is_negative = peek(in) == '-', is_signed = type->kind == STEAD_KIND_SIGNED;
    const char *start = in->next;
    if (!skip_number(in)) return false;
    if (type->kind == STEAD_KIND_DOUBLE) {
        *(double *)value = strtod(start, NULL);
        return isfinite(*(double *)value) || fail(in, "expected a finite number");
    }
    uint64_t magnitude, max = UINT64_MAX >> (64 - 8 * type->size + is_signed);
    if (!read_magnitude(start + is_negative, !is_negative ? max : is_signed ? max + 1 : 0, &magnitude)) {
        return fail(in, stead_format("expected %s integer of %zu bits", is_signed ? "a signed" : "an unsigned", 8 * type->size));
    }
    memcpy(value, &(uint64_t){is_negative ? -magnitude : magnitude}, type->size);
    return true;
}

// Advances to the next item of an array, or with a `key` to the next member of an object. Returns false at the end, too.
static bool next_item(reader *in, size_t index, stead_bytes *key) {
    if (index == 0 && !take(in, key ? "{" : "[")) return fail(in, key ? "expected an object" : "expected an array");
    if (take(in, key ? "}" : "]") || (index > 0 && !expect(in, ","))) return false;
    return !key || (read_string(in, key) && expect(in, ":"));
}

static bool skip_value(reader *in) {
    stead_bytes text;
    char first = peek(in);
    if (first == '"') return read_string(in, &text);
    if (first != '[' && first != '{') return take(in, "null") || take(in, "true") || take(in, "false") || skip_number(in);
    if (++in->depth > DEPTH_MAX) return fail(in, "the JSON is nested too deeply");
    for (size_t index = 0; next_item(in, index, first == '{' ? &text : NULL) && skip_value(in); index++) {}
    in->depth--;
    return !in->mismatch.reason;
}

static bool read_items(reader *in, const stead_type *type, void *value) {
    stead_bytes key = {};
    bool is_map = type->kind == STEAD_KIND_MAP;
    for (size_t index = 0; next_item(in, index, is_map ? &key : NULL); index++) {
        const char *name = is_map ? stead_arena_text(key) : NULL;
        if (!read_value(in, type->item, type->storage->add(type, value, key))) {
            return fail_within(in, is_map ? name : stead_format("[%zu]", index));
        }
    }
    return !in->mismatch.reason;
}

static bool fill_missing(reader *in, const stead_field *field, char *value) {
    if (!field->default_json || in->mode == MODE_SNAPSHOT) {
        return is_nullable(field->type) || fail(in, stead_format("missing field \"%s\"", field->name));
    }
    if (stead_from_json(field->type, value + field->offset, field->default_json)) return true;
    stead_abort(stead_format("the default of the field %s does not fit its type", field->name));
}

static bool read_fields(reader *in, const stead_type *type, char *value) {
    uint64_t present = 0;
    stead_bytes key;
    for (size_t index = 0; next_item(in, index, &key); index++) {
        const stead_field *field = type->fields;
        while (field->name && !has_text(key, field->name)) field++;
        if (field->name) {
            present |= 1ULL << (field - type->fields);
            if (!read_value(in, field->type, value + field->offset)) return fail_within(in, field->name);
        } else if (in->mode != MODE_EVENT) {
            return fail(in, stead_format("unknown field \"%s\"", key.size > NAME_BYTES_MAX ? "…" : key.data));
        } else if (!skip_value(in)) {
            return false;
        }
    }
    for (int index = 0; !in->mismatch.reason && type->fields[index].name; index++) {
        if (!(present >> index & 1)) fill_missing(in, &type->fields[index], value);
    }
    return !in->mismatch.reason;
}

static bool read_text(reader *in, const stead_type *type, void *value) {
    stead_bytes text = {in->next};
    if (!(type->kind == STEAD_KIND_STRING ? read_string(in, &text) : skip_value(in))) return false;
    if (type->kind == STEAD_KIND_JSON) text.size = in->next - text.data;
    type->storage->set(type, value, text);
    return true;
}

static bool read_value(reader *in, const stead_type *type, void *value) {
    // An object may have a key twice.
    stead_clear(type, value);
    if (is_nullable(type) && take(in, "null")) return true;
    switch (type->kind) {
    case STEAD_KIND_BOOL: return (*(bool *)value = take(in, "true")) || take(in, "false") || fail(in, "expected a boolean");
    case STEAD_KIND_SIGNED: case STEAD_KIND_UNSIGNED: case STEAD_KIND_DOUBLE: return read_number(in, type, value);
    case STEAD_KIND_STRING: case STEAD_KIND_JSON: return read_text(in, type, value);
    case STEAD_KIND_OPTIONAL: return read_value(in, type->item, type->storage->add(type, value, bytes_of(NULL)));
    case STEAD_KIND_LIST: case STEAD_KIND_MAP: return read_items(in, type, value);
    case STEAD_KIND_STRUCT: return read_fields(in, type, value);
    case STEAD_KIND_BYTES: stead_abort("bytes have no JSON form");
    }
}

stead_mismatch stead_decode(const stead_type *type, void *value, stead_bytes body, stead_mode mode) {
    if (type->kind == STEAD_KIND_BYTES) {
        type->storage->set(type, value, body);
        return (stead_mismatch){};
    }
    if (body.size == 0 || (is_empty(type) && (mode == MODE_EVENT || has_text(body, "null")))) body = bytes_of("{}");
    reader in = {stead_arena_text(body), mode};
    const char *end = in.next + body.size;
    if (read_value(&in, type, value) && (peek(&in), in.next != end)) fail(&in, "it has text after the JSON");
    stead_mismatch found = in.mismatch;
    if (found.reason && *found.path) found.reason = stead_format("field %s: %s", found.path, found.reason);
    return found;
}

bool stead_from_json(const stead_type *type, void *value, stead_json json) {
    return !stead_decode(type, value, bytes_of(json && *json ? json : "null"), MODE_EVENT).reason;
}
