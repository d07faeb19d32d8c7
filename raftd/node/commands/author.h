/* SPDX-License-Identifier: Apache-2.0 */
/* Who is written down as the author of a revision: a pure function of the principal in its command, the same on every replica. */
#ifndef RAFTD_NODE_COMMANDS_AUTHOR_H
#define RAFTD_NODE_COMMANDS_AUTHOR_H

#include "common/buf.h"

/*
 * Append a mvccpb.Author for the bytes of a principal (common/principal.h): the best proof of who that is, and for whom it acts. Names are cut at
 * AUTHOR_NAME_BYTES_MAX. Nothing for no principal: then it was the cluster itself. Stored: what it makes of a principal never changes.
 */
void author_encode(struct slice principal, struct buf *out);

enum authorship { AUTHOR_IS_USER, AUTHOR_IS_OTHER_USER, AUTHOR_IS_NOT_A_USER };
/* Compares a stored mvccpb.Author with the name of a user. */
enum authorship author_compare(struct slice author, struct slice user);

#endif
