/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts between JSON and encoded protobuf messages, driven by protobuf-c's descriptors (https://protobuf.dev/programming-guides/json/).
 * Supports the field types of etcd's API. raftd's extension fields (numbers from 1000) exist in JSON only on request. Pure.
 */
#ifndef PROTO_PROTO_JSON_H
#define PROTO_PROTO_JSON_H

#include <protobuf-c/protobuf-c.h>

#include "common/buf.h"
#include "common/error.h"

#define PROTO_JSON_EXTENSIONS_FROM 1000u

/*
 * Appends the message that a JSON object describes. A blank text is an empty message. Names are as in the .proto file or in camelCase.
 * Unknown members and nulls are ignored. ST_BAD_ARGUMENT names the field, but never quotes a value; `out` then holds a partial message.
 */
enum status proto_json_decode(const ProtobufCMessageDescriptor *type, struct slice text, struct buf *out,
                              struct error *ret_error) MUST_CHECK;
/* Works like proto_json_decode, and also accepts the extension fields. */
enum status proto_json_decode_extended(const ProtobufCMessageDescriptor *type, struct slice text, struct buf *out,
                                       struct error *ret_error) MUST_CHECK;

/* Converts a message to JSON in steps of bounded work. Initialize with zeros; it can be used for one message after another. */
struct proto_json_encoder {
    struct proto_json_level *levels; /* the open messages, outermost first */
    size_t depth, cap;
    size_t bytes_left;   /* of the bytes field that is being converted */
    bool has_extensions; /* the owner sets it to include the extension fields */
};

/*
 * Removes about step_bytes from the front of *message and appends their JSON. Returns true when the object is complete; otherwise call
 * it again with the rest. The message must be well-formed, and the elements of a repeated field must be adjacent and not packed.
 */
bool proto_json_encode(struct proto_json_encoder *e, const ProtobufCMessageDescriptor *type, struct slice *message, size_t step_bytes,
                       struct buf *out);
void proto_json_encoder_fini(struct proto_json_encoder *e);

/* Appends a JSON string. Bytes that are not UTF-8 become U+FFFD. */
void proto_json_quote(struct slice text, struct buf *out);

#endif
