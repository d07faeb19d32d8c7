/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the fields of a protobuf message without decoding all of it. Only wire_read_field accepts input that raftd has not encoded. */
#ifndef PROTO_WIRE_READ_H
#define PROTO_WIRE_READ_H

#include "proto/wire.h"

struct wire_field {
    uint32_t number;    /* 0: the field is absent */
    unsigned type;      /* the wire type */
    uint64_t value;     /* of a varint */
    struct slice bytes; /* of any other field */
};

/* Reads the next field. Sets r->bad if it is incomplete. */
static inline struct wire_field wire_read_field(struct reader *r)
{
    uint64_t tag = read_varint(r);
    struct wire_field f = {.number = tag >> 3 > UINT32_MAX ? 0 : (uint32_t)(tag >> 3), .type = tag & 7};

    if (f.type == WIRE_VARINT)
        f.value = read_varint(r);
    else
        f.bytes = read_slice(r, f.type == WIRE_BYTES ? read_varint(r) : f.type == WIRE_FIXED64 ? sizeof(uint64_t) : sizeof(uint32_t));
    return f;
}

/* Removes the first field from a message that is not empty. */
static inline struct wire_field wire_next(struct slice *message)
{
    struct reader r = reader_of(*message);
    struct wire_field f = wire_read_field(&r);

    INVARIANT(!r.bad && (f.type == WIRE_BYTES || f.type == WIRE_VARINT));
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
