/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/etcd_requests.h"

#include <string.h>

#include "fskeys/request.h"
#include "proto/wire.h"

#define FIRST_EXTENSION 1000u

bool etcd_has_method(const char *path)
{
    return !slice_has_prefix(slice_of_text(path), slice_of_text("/raftfs."));
}

/* NOLINTNEXTLINE(misc-no-recursion): the mount nests transactions only a few levels deep */
static void strip(const ProtobufCMessageDescriptor *type, struct slice message, struct buf *out)
{
    for (struct reader in = reader_of(message); reader_left(&in);) {
        uint64_t tag = read_varint(&in), number = read_varint(&in);
        struct slice bytes = read_slice(&in, (tag & 7) == WIRE_BYTES ? number : 0);
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field(type, (unsigned)(tag >> 3));
        size_t opened;

        INVARIANT(!in.bad && ((tag & 7) == WIRE_BYTES || (tag & 7) == WIRE_VARINT));
        if (!field || field->id >= FIRST_EXTENSION)
            continue;
        if (field->type != PROTOBUF_C_TYPE_MESSAGE) {
            wire_raw_varint(out, tag);
            wire_raw_varint(out, number);
            buf_append_slice(out, bytes);
            continue;
        }
        opened = wire_open(out, field->id);
        strip(field->descriptor, bytes, out);
        wire_close(out, opened);
    }
}

void etcd_request_of(const char *path, struct slice request, struct buf *out)
{
    if (strcmp(path, PATH_RANGE) == 0)
        strip(&etcdserverpb__range_request__descriptor, request, out);
    else if (strcmp(path, PATH_TXN) == 0)
        strip(&etcdserverpb__txn_request__descriptor, request, out);
    else if (strcmp(path, PATH_WATCH) == 0)
        strip(&etcdserverpb__watch_request__descriptor, request, out);
    else
        buf_append_slice(out, request);
}
