/* SPDX-License-Identifier: Apache-2.0 */
/* A message with signatures, so that it can pass through raftd and the store without trust in either. A signature covers the type too. */
#ifndef CTL_CERTS_ENVELOPE_H
#define CTL_CERTS_ENVELOPE_H

#include "common/buf.h"
#include "proto/fields.h"
#include "proto/signer.pb-c.h"

/* Appends the encoded message. */
void message_encode(const ProtobufCMessage *message, struct buf *out);
/* For string fields, which protobuf-c does not declare const. The field borrows the text. */
static inline char *field_of_text(const char *text)
{
    return (char *)(uintptr_t)text;
}
/* Returns whether a repeated string field has this element. */
bool field_has_text(char *const *list, size_t count, const char *text);

/* Appends an envelope with one signature for each key. Returns false if a key is invalid. */
bool envelope_encode(const ProtobufCMessage *message, const struct slice *keys, size_t key_count, struct buf *out) MUST_CHECK;

struct envelope {
    const Raftfs__Envelope *outer;
    const ProtobufCMessageDescriptor *type;
};
/* Returns the message, which the arena owns, or NULL. It checks no signature. */
void *envelope_decode(struct slice bytes, const ProtobufCMessageDescriptor *type, struct arena *arena, struct envelope *ret_envelope);
/* Returns whether the key of this certificate has made the signature at this index. */
bool envelope_is_signed_by(const struct envelope *e, size_t index, struct slice certificate);
/* Returns whether a CA of the bundle has made the first signature. */
bool envelope_is_from_ca(const struct envelope *e, struct slice bundle);

#endif
