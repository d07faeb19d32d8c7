/* SPDX-License-Identifier: Apache-2.0 */
/* Only ordinary encodings are decoded here. Anything unusual falls back to protobuf-c, so that replicas always agree. */
#include "proto/view.h"

#include <string.h>

#include "common/codec.h"
#include "proto/nesting.h"
#include "proto/wire.h"

#define SHORT_VARINT_BYTES 4u /* for a tag or a length; protobuf-c rejects some longer ones */
#define FIRST_ITEMS 4u        /* initial capacity of a repeated field; it then doubles */

/* Reads a varint, and marks the reader as bad if it is longer than SHORT_VARINT_BYTES. */
static uint32_t read_short_varint(struct reader *r)
{
    const uint8_t *begin = r->next;
    uint64_t v = read_varint(r);

    r->bad |= r->next > begin + SHORT_VARINT_BYTES;
    return (uint32_t)v;
}

/* Appends an uninitialized item to an array and returns it. */
static void *add_item(struct arena *a, void **items, size_t *count, size_t size)
{
    if (*count == 0 || (*count >= FIRST_ITEMS && (*count & (*count - 1)) == 0)) {
        void *more = arena_alloc(a, (*count ? 2 * *count : FIRST_ITEMS) * size);
        if (*count)
            memcpy(more, *items, *count * size);
        *items = more;
    }
    return (char *)*items + (*count)++ * size;
}

/* Returns where to store the field. Returns NULL if it is a duplicate, or of a kind that no frequent request uses. */
static void *field_storage(const ProtobufCFieldDescriptor *f, char *message, struct arena *a)
{
    bool is_message = f->type == PROTOBUF_C_TYPE_MESSAGE;
    void *storage = message + f->offset;
    uint32_t *which;

    switch (f->label) {
    case PROTOBUF_C_LABEL_REPEATED:
        if (!is_message && f->type != PROTOBUF_C_TYPE_BYTES)
            return NULL;
        return add_item(a, storage, (size_t *)(void *)(message + f->quantifier_offset),
                        is_message ? sizeof(void *) : sizeof(ProtobufCBinaryData));
    case PROTOBUF_C_LABEL_NONE:
        break;
    default:
        return NULL;
    }
    if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
        which = (uint32_t *)(void *)(message + f->quantifier_offset);
        if (*which)
            return NULL;
        *which = f->id;
        return storage;
    }
    return is_message && *(void **)storage ? NULL : storage;
}

static ProtobufCMessage *view(const ProtobufCMessageDescriptor *type, struct slice bytes, unsigned depth_max, struct arena *a);

static bool decode_number(struct reader *r, ProtobufCType type, void *storage)
{
    const uint8_t *begin = r->next;
    uint64_t v = read_varint(r);

    switch (type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
        memcpy(storage, &v, sizeof v);
        return true;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_ENUM:
        memcpy(storage, &(uint32_t){(uint32_t)v}, sizeof(uint32_t));
        return true;
    case PROTOBUF_C_TYPE_BOOL:
        *(protobuf_c_boolean *)storage = v != 0;
        return r->next == begin + 1;
    default:
        return false;
    }
}

static bool decode_bytes(struct slice bytes, const ProtobufCFieldDescriptor *f, void *storage, unsigned depth_max, struct arena *a)
{
    char *text;

    switch (f->type) {
    case PROTOBUF_C_TYPE_BYTES:
        *(ProtobufCBinaryData *)storage = (ProtobufCBinaryData){bytes.len, bytes.len ? (uint8_t *)(uintptr_t)bytes.data : NULL};
        return true;
    case PROTOBUF_C_TYPE_STRING:
        text = arena_alloc(a, bytes.len + 1);
        if (bytes.len)
            memcpy(text, bytes.data, bytes.len);
        text[bytes.len] = 0;
        *(char **)storage = text;
        return true;
    case PROTOBUF_C_TYPE_MESSAGE:
        return (*(ProtobufCMessage **)storage = view(f->descriptor, bytes, depth_max - 1, a));
    default:
        return false;
    }
}

static ProtobufCMessage *view(const ProtobufCMessageDescriptor *type, struct slice bytes, unsigned depth_max, struct arena *a)
{
    struct reader r = reader_of(bytes);
    ProtobufCMessage *m;

    if (!depth_max)
        return NULL;
    m = arena_alloc(a, type->sizeof_message);
    protobuf_c_message_init(type, m);
    while (reader_left(&r)) {
        uint32_t tag = read_short_varint(&r), kind = tag & 7, len = kind == WIRE_BYTES ? read_short_varint(&r) : 0;
        const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field(type, tag >> 3);
        void *storage = f && !r.bad ? field_storage(f, (char *)m, a) : NULL;
        bool ok = storage && (kind == WIRE_VARINT ? decode_number(&r, f->type, storage)
                                                  : kind == WIRE_BYTES && len <= reader_left(&r) &&
                                                        decode_bytes(read_slice(&r, len), f, storage, depth_max, a));
        if (!ok || r.bad)
            return NULL;
    }
    return m;
}

ProtobufCMessage *proto_view(const ProtobufCMessageDescriptor *type, struct slice bytes, unsigned depth_max, struct arena *a)
{
    ProtobufCMessage *m = view(type, bytes, depth_max ? depth_max : NESTING_MAX, a);

    if (m || (depth_max && !proto_nests_within(type, bytes, depth_max)))
        return m;
    return protobuf_c_message_unpack(type, &a->allocator, bytes.len, bytes.data);
}
