/* SPDX-License-Identifier: Apache-2.0 */
/*
 * String fields that contain a NUL byte. Protobuf allows them, but protobuf-c decodes a string to a C string, so "root\0x" would read as
 * "root". These functions replace each NUL with the byte 0xff, which does not occur in UTF-8. The string keeps its length, equals no valid
 * name, and fails every check for UTF-8.
 *
 * Only the fields of the message itself are changed, not those of nested messages.
 */
#ifndef PROTO_STRINGS_H
#define PROTO_STRINGS_H

#include "common/buf.h"
#include "proto/arena.h"

/* Returns the message with its strings masked: the bytes themselves, or a copy in the empty buffer. Invalid bytes are returned as is. */
struct slice proto_mask_nul(const ProtobufCMessageDescriptor *type, struct slice bytes, struct buf *copy);
/* Decodes the masked message into the arena. Returns NULL if the bytes are no such message. */
void *proto_unpack_masked(const ProtobufCMessageDescriptor *type, struct slice bytes, struct arena *a);

#endif
