// Memory that is freed at the start of the next call.

#include <stdarg.h>
#include <stdio.h>

#include "internal.h"

typedef struct block {
    struct block *previous;
    max_align_t data[];
} block;

static block *latest;

void *stead_resize(void *memory, size_t size) {
    memory = realloc(memory, size ? size : 1);
    if (!memory) abort();
    return memory;
}

void *stead_arena_allocate(size_t size) {
    block *added = stead_resize(NULL, sizeof(block) + size);
    added->previous = latest;
    latest = added;
    return added->data;
}

void stead_arena_reset(void) {
    while (latest) {
        block *previous = latest->previous;
        free(latest);
        latest = previous;
    }
}

char *stead_arena_text(stead_bytes text) {
    char *copy = stead_arena_allocate(text.size + 1);
    if (text.size) memcpy(copy, text.data, text.size);
    copy[text.size] = 0;
    return copy;
}

void stead_append(stead_buffer *buffer, const void *data, size_t size) {
    if (buffer->size + size >= buffer->capacity) {
        buffer->capacity = 2 * (buffer->size + size) + 64;
        char *larger = stead_arena_allocate(buffer->capacity);
        if (buffer->size) memcpy(larger, buffer->data, buffer->size);
        buffer->data = larger;
    }
    if (size) memcpy(buffer->data + buffer->size, data, size);
    buffer->size += size;
    buffer->data[buffer->size] = 0;
}

const char *stead_format(const char *format, ...) {
    va_list arguments, again;
    va_start(arguments, format);
    va_copy(again, arguments);
    int length = vsnprintf(NULL, 0, format, arguments);
    if (length < 0) stead_abort("the text can't be formatted");
    char *text = stead_arena_allocate(length + 1);
    vsnprintf(text, length + 1, format, again);
    va_end(again);
    va_end(arguments);
    return text;
}
