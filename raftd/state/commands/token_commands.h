/* SPDX-License-Identifier: Apache-2.0 */
/* Tokens of clients: the log says which are good, and only what they hash to. Members keep them in memory (auth/token.h). */
#ifndef RAFTD_STATE_COMMANDS_TOKEN_COMMANDS_H
#define RAFTD_STATE_COMMANDS_TOKEN_COMMANDS_H

#include "common/buf.h"
#include "raftd/state/kv/kv.h"

struct state;

/* The answer is the entry's index, 8 bytes, little-endian. ST_AUTH_NOT_ENABLED, ST_AUTH_OLD_REVISION. */
enum status tokens_apply(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out);

#endif
