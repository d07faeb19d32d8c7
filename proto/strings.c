/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/strings.h"

#include <string.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "proto/auth.pb-c.h"

#define NUL_MASK 0xff

static void mask_field(const ProtobufCMessageDescriptor *type, const ProtobufCMessageUnknownField *field)
{
    const ProtobufCFieldDescriptor *declared = protobuf_c_message_descriptor_get_field(type, field->tag);
    struct reader r = reader_of(slice_of(field->data, field->len));

    if (!declared || declared->type != PROTOBUF_C_TYPE_STRING || field->wire_type != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)
        return;
    (void)read_varint(&r); /* the data of an unknown field starts with its length */
    for (size_t i = field->len - reader_left(&r); i < field->len; i++)
        if (!field->data[i])
            field->data[i] = NUL_MASK;
}

/* protobuf-c keeps the fields of an Opaque as raw bytes, and splits them exactly as it does for the real type. */
struct slice proto_mask_nul(const ProtobufCMessageDescriptor *type, struct slice bytes, struct buf *copy)
{
    Etcdserverpb__Opaque *m =
        bytes.len && memchr(bytes.data, 0, bytes.len) ? etcdserverpb__opaque__unpack(NULL, bytes.len, bytes.data) : NULL;

    if (!m)
        return bytes;
    for (unsigned i = 0; i < m->base.n_unknown_fields; i++)
        mask_field(type, &m->base.unknown_fields[i]);
    buf_commit(copy, etcdserverpb__opaque__pack(m, buf_reserve(copy, etcdserverpb__opaque__get_packed_size(m))));
    etcdserverpb__opaque__free_unpacked(m, NULL);
    return buf_slice(copy);
}

void *proto_unpack_masked(const ProtobufCMessageDescriptor *type, struct slice bytes, struct arena *a)
{
    CLEANUP(buf_fini) struct buf copy = {0};
    struct slice masked = proto_mask_nul(type, bytes, &copy);
    ProtobufCMessage *m = protobuf_c_message_unpack(type, &a->allocator, masked.len, masked.data);

    return m;
}
