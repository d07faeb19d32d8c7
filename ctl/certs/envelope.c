/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/certs/envelope.h"

#include "common/cleanup.h"
#include "ctl/certs/bundle.h"
#include "net/tls/message.h"
#include "proto/field_numbers.h"
#include "proto/strings.h"
#include "proto/wire.h"

void message_encode(const ProtobufCMessage *message, struct buf *out)
{
    buf_commit(out, protobuf_c_message_pack(message, buf_reserve(out, protobuf_c_message_get_packed_size(message) + 1)));
}

bool field_has_text(char *const *list, size_t count, const char *text)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(list[i], text) == 0)
            return true;
    return false;
}

bool envelope_encode(const ProtobufCMessage *message, const struct slice *keys, size_t key_count, struct buf *out)
{
    CLEANUP(buf_fini) struct buf bytes = {0}, signature = {0};
    bool ok = true;

    message_encode(message, &bytes);
    wire_bytes(out, PB_ENVELOPE_MESSAGE, buf_slice(&bytes));
    for (size_t i = 0; ok && i < key_count; i++) {
        buf_clear(&signature);
        ok = tls_message_sign(keys[i], message->descriptor->name, buf_slice(&bytes), &signature);
        wire_bytes(out, PB_ENVELOPE_SIGNATURES, buf_slice(&signature));
    }
    return ok;
}

void *envelope_decode(struct slice bytes, const ProtobufCMessageDescriptor *type, struct arena *arena, struct envelope *ret_envelope)
{
    const Raftfs__Envelope *outer = proto_unpack_masked(&raftfs__envelope__descriptor, bytes, arena);
    void *message = outer ? proto_unpack_masked(type, slice_of_field(outer->message), arena) : NULL;

    if (message)
        *ret_envelope = (struct envelope){outer, type};
    return message;
}

bool envelope_is_signed_by(const struct envelope *e, size_t index, struct slice certificate)
{
    return index < e->outer->n_signatures &&
           tls_message_verify(certificate, e->type->name, slice_of_field(e->outer->message), slice_of_field(e->outer->signatures[index]));
}

bool envelope_is_from_ca(const struct envelope *e, struct slice bundle)
{
    struct bundle_entry ca;

    while (bundle_next(&bundle, &ca))
        if (envelope_is_signed_by(e, 0, ca.certificate))
            return true;
    return false;
}
