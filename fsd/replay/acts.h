/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What somebody did to files, told from the keys that one revision has changed: made, written, removed, or moved. A move is seen as such when one
 * file, or one directory with all below it, goes and as much comes. Pure.
 */
#ifndef FSD_REPLAY_ACTS_H
#define FSD_REPLAY_ACTS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

struct change {
    struct slice key;
    bool is_gone;
    bool is_new;   /* it was not there before */
    bool is_empty; /* has no value */
};

enum file_action_kind { ACTION_CREATE, ACTION_WRITE, ACTION_REMOVE, ACTION_RENAME };

struct file_action {
    enum file_action_kind kind;
    bool is_dir;      /* keys end with '/' */
    bool has_content; /* of a file that was made */
    struct slice key, to;
    int64_t rev; /* of a file that a scan has found to be made or written (key_index.h); else 0 */
};

/* In the order in which somebody would do it: what is in a directory goes before it, and comes after it. */
void actions_of_revision(const struct change *changes, size_t count, void (*tell)(void *arg, const struct file_action *a), void *arg);

#endif
