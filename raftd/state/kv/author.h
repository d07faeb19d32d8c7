/* SPDX-License-Identifier: Apache-2.0 */
/* The author that is recorded with each revision. It depends only on the command's principal, so all replicas record the same. */
#ifndef RAFTD_STATE_KV_AUTHOR_H
#define RAFTD_STATE_KV_AUTHOR_H

#include "common/buf.h"

/*
 * Appends a mvccpb.Author for an encoded principal (common/principal.h): its strongest identity, and the user on whose behalf it acts.
 * Names are truncated to AUTHOR_NAME_BYTES_MAX. Appends nothing for an empty principal, which means the cluster itself. The result is
 * stored, so this mapping must never change.
 */
void author_encode(struct slice principal, struct buf *out);

/* Returns whether a stored author is that of a rollback. It then names the client that published. */
bool author_is_rollback(struct slice author);
/* Returns the user in a stored author. It is empty for other clients, and for a rollback. */
struct slice author_user(struct slice author);
/* Return the number under which a user's keys and leases are counted, or 0 without a user. It is stored, so it must never change. */
uint64_t author_id_of_name(struct slice user);
uint64_t author_user_id(struct slice author);

enum authorship { AUTHOR_IS_USER, AUTHOR_IS_OTHER_USER, AUTHOR_IS_NOT_A_USER };
/* Compares a stored mvccpb.Author with the name of a user. */
enum authorship author_compare(struct slice author, struct slice user);

#endif
