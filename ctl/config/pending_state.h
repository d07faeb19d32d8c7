/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How much of an unconfirmed publication is still in effect. Its rollback transaction (proto/pending.h) restores each file only if
 * that file is unchanged, so a file that was reverted or overwritten is no longer part of it.
 */
#ifndef CTL_CONFIG_PENDING_STATE_H
#define CTL_CONFIG_PENDING_STATE_H

#include "ctl/client/key_set.h"

enum pending_state {
    PENDING_INTACT,   /* the rollback would restore every file, or the user cannot tell */
    PENDING_PARTIAL,  /* it would restore some files */
    PENDING_OBSOLETE, /* it would restore no file */
};

/* Compares the rollback transaction in the value of `pending` with the current files. Blocks. */
enum status pending_state_read(struct client *c, const Mvccpb__KeyValue *pending, enum pending_state *ret_state,
                               struct error *ret_error) MUST_CHECK;

#endif
