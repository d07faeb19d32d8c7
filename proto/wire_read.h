/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the fields of a protobuf message that raftd itself has encoded, without decoding all of it. Malformed input aborts. */
#ifndef PROTO_WIRE_READ_H
#define PROTO_WIRE_READ_H

#include "proto/wire.h"

struct wire_field {
    uint32_t number;    /* 0: the field is absent */
    uint64_t value;     /* of a varint */
    struct slice bytes; /* of a length-delimited field */
};

/* Removes the first field from a message that is not empty. */
static inline struct wire_field wire_next(struct slice *message)
{
    struct reader r = reader_of(*message);
    uint64_t tag = read_varint(&r);
    struct wire_field f = {.number = (uint32_t)(tag >> 3), .value = read_varint(&r)};

    if ((tag & 7) == WIRE_BYTES)
        f.bytes = read_slice(&r, f.value);
    INVARIANT(!r.bad && ((tag & 7) == WIRE_BYTES || (tag & 7) == WIRE_VARINT));
    *message = slice_behind(*message, message->len - reader_left(&r));
    return f;
}

/* Returns the first field with this number, or zeros. */
static inline struct wire_field wire_find(struct slice message, uint32_t number)
{
    while (message.len) {
        struct wire_field f = wire_next(&message);
        if (f.number == number)
            return f;
    }
    return (struct wire_field){0};
}

#endif
