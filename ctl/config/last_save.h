/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the last save of a file, and the commands that take it back. It only reads.
 *
 * A "save" is one or more revisions: vim renames the file, creates an empty one, and then writes it. The store does not mark them, so the
 * changes of a file count as one save while they follow each other closely. A publication or a revert is always a save of its own.
 * Of a symbolic link and its target, the one that was saved last counts.
 * web/static/save.js applies that rule to a directory.
 */
#ifndef CTL_CONFIG_LAST_SAVE_H
#define CTL_CONFIG_LAST_SAVE_H

#include "common/clock.h"
#include "ctl/client/client.h"
#include "proto/kv.pb-c.h"

#define LAST_SAVE_GAP_NS (2 * NS_PER_S) /* between two changes of one save */
#define LAST_SAVE_ADVICE_BYTES_MAX 900  /* with the path once more; struct error would cut the commands of a longer text */

/* Returns how long advice may wait for the store: 2 seconds, unless the user has given a timeout. */
int64_t last_save_timeout_ns(const struct client_conf *conf);
/*
 * Appends who saved or deleted the file last, and how to get the state before that back. If that state is unknown, the advice is general.
 * Returns false, and appends nothing, if the last save is unknown too, as for a directory. Blocks for at most last_save_timeout_ns.
 */
bool last_save_advise(struct client *c, struct slice key, struct buf *out);
/*
 * If symbolic links lead from the key to another one that was saved or deleted after `rev`, appends that as a word of a command, and
 * returns true. Blocks for at most last_save_timeout_ns.
 */
bool last_save_find_target(struct client *c, struct slice key, int64_t rev, struct buf *out);
/* Appends who has written or deleted a key, if that is known. */
void last_save_append_author(const Mvccpb__KeyValue *kv, struct buf *out);
/* Appends the commands that preview and restore the revision `rev`. `path` is a word of a command. */
void last_save_append_commands(int64_t current_rev, int64_t rev, const char *path, struct buf *out);
/* Appends advice that needs no store. `path` is a word of a command. */
void last_save_advise_generally(const char *path, struct buf *out);

#endif
