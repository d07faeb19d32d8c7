/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Zero-copy protobuf decoding for frequent requests; it takes a third to a half of protobuf-c's time. The result equals protobuf-c's,
 * except that bytes fields point into the input. It is valid as long as both the input and the arena.
 */
#ifndef PROTO_VIEW_H
#define PROTO_VIEW_H

#include "common/slice.h"
#include "proto/arena.h"

/* Decodes a message. Returns NULL if it is malformed or nested deeper than depth_max (see proto_nests_within); 0 skips that check. */
ProtobufCMessage *proto_view(const ProtobufCMessageDescriptor *type, struct slice bytes, unsigned depth_max, struct arena *a);

#endif
