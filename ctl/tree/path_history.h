/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the past changes of a path: of the file, and of the directory with everything below it, since the path may have been both. */
#ifndef CTL_TREE_PATH_HISTORY_H
#define CTL_TREE_PATH_HISTORY_H

#include "ctl/client/history.h"

struct path_query {
    struct slice key; /* with or without a trailing '/' */
    int64_t first_rev, last_rev;
    bool is_exact;
    int64_t limit; /* not 0: the revisions before the newest `limit` changes may be left out, or be incomplete */
    bool is_file;  /* a hint that the newest changes are those of the file */
    /* Receives an event of the file or directory `key`, or of its attribute key (proto/attributes.h). Both are valid only during the call. */
    void (*change_fn)(void *arg, struct slice key, bool is_attributes, const Mvccpb__Event *e);
    void (*stamp_fn)(void *arg, const Mvccpb__Event *e); /* receives the stamps of subdirectories, with their values; may be NULL */
    void *arg;
};
/* Blocks, and shows progress on a terminal. */
enum status history_read_path(const struct path_query *p, struct client *c, struct error *ret_error) MUST_CHECK;
/*
 * Reads back from last_rev in growing windows, until is_enough_fn(p->arg) returns true after one, or the history ends. It ignores
 * first_rev and is_exact.
 */
enum status history_read_path_backward(const struct path_query *p, bool (*is_enough_fn)(void *arg), struct client *c,
                                       struct error *ret_error) MUST_CHECK;
/*
 * Call it when a path has shown no file and no change. A user may have permission for only the file or only the directory of that name. It
 * fails if the directory is denied and the file does not exist. The reverse gets only a note, because that is the user of a new directory.
 * Blocks.
 */
enum status path_check_not_denied(struct client *c, struct slice key, struct error *ret_error) MUST_CHECK;

#endif
