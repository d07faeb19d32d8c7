/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files that one revision changes, and what they replace. A file is "live" while the store has it as it was published. The calls with
 * a client block.
 */
#ifndef CTL_ROLLOUT_HOSTS_PUBLICATION_H
#define CTL_ROLLOUT_HOSTS_PUBLICATION_H

#include "ctl/tree/listing.h"
#include "ctl/tree/undo.h"

/* Initialize with zeros. */
struct publication {
    struct arena arena;
    struct published_file *files; /* sorted */
    size_t count, cap;
    int64_t rev;       /* the caller sets it after the commit */
    struct undo saved; /* valid if is_saved */
    bool is_saved;
};

void publication_fini(struct publication *p);
/* Each fills an empty publication: with the writes of the changes, whose values it borrows, or with the last writes to a tree. */
void publication_of_changes(struct publication *p, const struct changes *ch);
void publication_of_listing(struct publication *p, const struct listing *l);
/* Returns whether it changes this file or, if the key ends with '/', this directory or anything below it. */
bool publication_touches(const struct publication *p, struct slice key);
/* Works as publication_touches, but leaves out signature files, which no host installs. */
bool publication_touches_installed(const struct publication *p, struct slice key);
/* Reads what the changes will replace, so that a compaction cannot prevent the rollback. */
enum status publication_save(struct publication *p, struct client *c, const struct changes *ch, struct error *ret_error) MUST_CHECK;

struct liveness {
    int64_t read_rev;
    int64_t written_rev; /* the last write of a live file, which is later than the publication if the same value was written again */
    size_t live_count;
    struct slice first_lost; /* the key of a file that is not live; empty: all are */
};

enum status publication_check(struct publication *p, struct client *c, struct liveness *ret_liveness, struct error *ret_error) MUST_CHECK;
/*
 * Calls publication_check, and then initializes *ret_changes with the undo of the live files, if there are any. It fails if one of them
 * changes before the commit. The files at or below the paths in `reverts` (lock.h) do not count as live.
 */
enum status publication_undo(struct publication *p, struct client *c, const struct key_set *reverts, struct liveness *ret_liveness,
                             struct changes *ret_changes, struct error *ret_error) MUST_CHECK;

#endif
