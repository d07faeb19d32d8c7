/* SPDX-License-Identifier: Apache-2.0 */
/* Walking the tags of a message without decoding it. */
#include "proto/nesting.h"

#include "common/codec.h"

enum { TYPE_VARINT = 0, TYPE_64 = 1, TYPE_BYTES = 2, TYPE_32 = 5 };

/* Fields of one type of messages; in NULL: none. */
struct hidden {
    const ProtobufCMessageDescriptor *in;
    unsigned number; /* and all behind it: the odd one after each is no field, and takes as many bytes */
};

struct tally {
    size_t parts, repeats;
};

static bool walk(const ProtobufCMessageDescriptor *type, struct slice bytes, unsigned most, const struct hidden *hidden, struct tally *t)
{
    struct reader r = reader_of(bytes);
    size_t plain_fields = 0;

    if (!most)
        return false;
    while (reader_left(&r) && !r.bad) {
        uint8_t *at = (uint8_t *)(uintptr_t)r.next;
        uint64_t tag = read_varint(&r), len;
        const ProtobufCFieldDescriptor *field;
        struct slice inside;
        if (type == hidden->in && (uint32_t)(tag >> 3) >= hidden->number) {
            *at |= 1u << 3;
            tag |= 1u << 3;
        }
        field = protobuf_c_message_descriptor_get_field(type, (unsigned)(uint32_t)(tag >> 3));
        if (!field || field->type == PROTOBUF_C_TYPE_MESSAGE)
            t->parts++;
        else if (++plain_fields > type->n_fields)
            t->repeats++;
        switch (tag & 7) {
        case TYPE_VARINT:
            read_varint(&r);
            continue;
        case TYPE_64:
            read_bytes(&r, 8);
            continue;
        case TYPE_32:
            read_bytes(&r, 4);
            continue;
        case TYPE_BYTES:
            break;
        default:
            return false; /* groups, which no message of ours has */
        }
        /* Whatever is odd is refused: the decoder may read on from another place than this walk would. */
        len = read_varint(&r);
        if (len > reader_left(&r))
            return false;
        inside = read_slice(&r, (size_t)len);
        if (field && field->type == PROTOBUF_C_TYPE_MESSAGE && !walk(field->descriptor, inside, most - 1, hidden, t))
            return false;
    }
    return !r.bad;
}

bool proto_nests_within(const ProtobufCMessageDescriptor *type, struct slice bytes, unsigned most)
{
    return walk(type, bytes, most, &(struct hidden){0}, &(struct tally){0});
}

bool proto_has_few_parts(const ProtobufCMessageDescriptor *type, struct slice bytes)
{
    struct tally t = {0};

    return bytes.len / 2 <= PROTO_PARTS_MAX || (walk(type, bytes, NESTING_MAX, &(struct hidden){0}, &t) && t.parts <= PROTO_PARTS_MAX);
}

size_t proto_count_parts(const ProtobufCMessageDescriptor *type, struct slice bytes)
{
    struct tally t = {0};

    return walk(type, bytes, NESTING_MAX, &(struct hidden){0}, &t) ? t.parts + t.repeats : bytes.len / 2;
}

bool proto_has_few_fields(const ProtobufCMessageDescriptor *type, struct slice bytes)
{
    return bytes.len / 2 <= PROTO_PARTS_MAX || proto_count_parts(type, bytes) <= PROTO_PARTS_MAX;
}

void proto_hide(const ProtobufCMessageDescriptor *type, uint8_t *bytes, size_t len, const ProtobufCMessageDescriptor *in, unsigned number)
{
    (void)walk(type, slice_of(bytes, len), NESTING_MAX, &(struct hidden){in, number},
               &(struct tally){0}); /* what it does not reach is refused */
}
