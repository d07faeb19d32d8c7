/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Users and permissions in the log: what commands do with them, as rows of command_table.h have it, and what they let a command do. All of it is a
 * function of the log, so that every member comes to the same.
 */
#ifndef RAFTD_STATE_COMMANDS_AUTH_COMMANDS_H
#define RAFTD_STATE_COMMANDS_AUTH_COMMANDS_H

#include "auth/auth.h"
#include "raftd/state/commands/command_table.h"

/* Applies any command that changes users, roles or permissions, or turns authentication on or off. */
enum status auth_apply_change(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
/*
 * Adds tokens, of which the log holds only digests (auth/token.h). The response is the entry's index: 8 bytes, little-endian.
 * Fails with ST_AUTH_NOT_ENABLED or ST_AUTH_OLD_REVISION.
 */
enum status tokens_apply(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;

/* May he have this done, as users and permissions are now? ST_OK while they are off; else as auth_authorize, auth_authorize_admin. */
enum status state_authorize_command(const struct state *s, const struct command_row *row, const ProtobufCMessage *request,
                                    const struct principal *who) MUST_CHECK;
/* The same where the command is applied. */
enum status state_authorize_entry(const struct state *s, const struct command_row *row, const ProtobufCMessage *request,
                                  const struct command *c) MUST_CHECK;
/* The same of a change of the members: needs root. */
struct membership_entry;
enum status state_authorize_membership(const struct state *s, const struct membership_entry *e) MUST_CHECK;
/* Of all keys of a lease; there may be none, and no such lease. */
enum status state_authorize_lease(const struct state *s, const struct principal *who, enum auth_right right, int64_t lease) MUST_CHECK;

#endif
