/* SPDX-License-Identifier: Apache-2.0 */
/* Auth commands, and the authorization of all commands. Results depend only on the log, so they are the same on every member. */
#ifndef RAFTD_STATE_COMMANDS_AUTH_COMMANDS_H
#define RAFTD_STATE_COMMANDS_AUTH_COMMANDS_H

#include "raftd/state/auth/lease_access.h"
#include "raftd/state/commands/command_table.h"

struct membership_entry;

/* Applies any command that changes users, roles or permissions, or turns authentication on or off. */
enum status auth_apply_change(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
/*
 * Adds tokens, of which the log holds only digests (auth/token.h). The response is the entry's index: 8 bytes, little-endian.
 * Fails with ST_AUTH_NOT_ENABLED or ST_AUTH_OLD_REVISION.
 */
enum status tokens_apply(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;

/*
 * Authorizes a command by the current permissions. Returns ST_OK if authentication is off, else as auth_authorize or
 * auth_authorize_admin.
 */
enum status state_authorize_command(const struct state *s, const struct command_row *row, const ProtobufCMessage *request,
                                    const struct principal *who) MUST_CHECK;
/* Calls fn for the first use of keys for which state_authorize_command denies the request. */
void state_find_denied_use(const struct state *s, const struct command_row *row, const ProtobufCMessage *request,
                           const struct principal *who, kv_span_fn fn, void *arg);
/* Authorizes a command that is being applied, for the principal in its entry. */
enum status state_authorize_entry(const struct state *s, const struct command_row *row, const ProtobufCMessage *request,
                                  const struct command *c) MUST_CHECK;
/* Authorizes a membership change, which needs the root role. */
enum status state_authorize_membership(const struct state *s, const struct membership_entry *e) MUST_CHECK;

#endif
