/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and fills the bytes fields and the repeated fields of protobuf-c's messages. */
#ifndef PROTO_FIELDS_H
#define PROTO_FIELDS_H

#include <string.h>

#include "proto/arena.h"

static inline struct slice slice_of_field(ProtobufCBinaryData field)
{
    return slice_of(field.data, field.len);
}

/* The field borrows the bytes. protobuf-c does not change them when it encodes the message. */
static inline ProtobufCBinaryData field_of_slice(struct slice s)
{
    return (ProtobufCBinaryData){.len = s.len, .data = (uint8_t *)(uintptr_t)s.data};
}

/*
 * Returns the array of a repeated field with space for one more pointer. The capacity is implied by `count`, so the array must have been
 * built by this function from the start.
 */
static inline void *field_grow(struct arena *a, void *array, size_t count)
{
    void *grown;

    if (count & (count - 1))
        return array;
    grown = arena_alloc(a, (count ? 2 * count : 1) * sizeof(void *));
    return count ? memcpy(grown, array, count * sizeof(void *)) : grown;
}

#endif
