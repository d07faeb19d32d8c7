/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How deep a message nests, asked before it is decoded: protobuf-c decodes by recursion, a megabyte of nested
 * transactions would run over the stack. Stricter than the decoder about bytes that are no message.
 */
#ifndef PROTO_NESTING_H
#define PROTO_NESTING_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

#include "common/slice.h"

/* Enough for TXN_DEPTH_MAX transactions, each in an operation of the one before, and what stands in the innermost. */
#define NESTING_MAX 262u

/*
 * Is this a message of that type in which messages stand in each other at most `most` deep? One without any inside: 1.
 * False also for bytes that are none.
 */
bool proto_nests_within(const ProtobufCMessageDescriptor *type, struct slice bytes, unsigned most);

/* A part is an inner message or an unknown field. Two bytes of one can take 100 once decoded. The value is part of cluster version 6. */
#define PROTO_PARTS_MAX 200000u

/*
 * Returns the number of parts and repeats. A repeat is any other field of a message after as many as its type has; it takes 32 bytes to
 * decode. For a malformed message, returns the most that its length allows, because the decoder may read them all.
 */
size_t proto_count_parts(const ProtobufCMessageDescriptor *type, struct slice bytes);
/* Returns whether the message has at most PROTO_PARTS_MAX parts. A malformed one fails if it is long enough to have more. */
bool proto_has_few_parts(const ProtobufCMessageDescriptor *type, struct slice bytes);
/* Returns whether proto_count_parts is at most PROTO_PARTS_MAX. From cluster version 8 on, this limits the stored messages. */
bool proto_has_few_fields(const ProtobufCMessageDescriptor *type, struct slice bytes);

/*
 * So that a message decodes as by a program that knows no fields from `number` on of messages of type `in`, which stand in it: they get odd
 * numbers, which nobody may have there.
 */
void proto_hide(const ProtobufCMessageDescriptor *type, uint8_t *bytes, size_t len, const ProtobufCMessageDescriptor *in, unsigned number);

#endif
