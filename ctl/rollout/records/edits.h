/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the files of a directory that were edited since their publication (doc/design/rollouts.md). The calls block.
 *
 * The "base" of a file is the newest live publication of any directory that contains it. The file is edited if its content, type or mode
 * differs from the base. An edit is "old" if a compaction has removed the published file, so that it can be neither compared nor undone.
 * Any other edit is "recent".
 */
#ifndef CTL_ROLLOUT_RECORDS_EDITS_H
#define CTL_ROLLOUT_RECORDS_EDITS_H

#include "ctl/rollout/records/unrecorded.h"
#include "ctl/tree/listing.h"

struct edit_base {
    struct slice published; /* the prefix that was published */
    struct slice prefix;    /* its part within the directory */
    int64_t rev;            /* of the publication */
    int64_t files_rev;      /* that the files are compared with; later than `rev` if that is compacted */
    int64_t returned_rev;   /* the last rollback, undo or revert that has changed what is live; 0: none */
    size_t edit_count;
    bool is_unconfirmed; /* the cluster will roll it back */
    bool is_absent;      /* the prefix had no keys then, so it has no edits. A mirror copies the note before the files */
};

struct edit {
    struct slice key, author; /* the author is printable, and may be empty */
    const struct edit_base *base;
    bool is_old, is_recent; /* a file can have both kinds of edit */
    bool is_left_out;       /* by undo --edits, because of a lease */
};

struct edits {
    struct arena arena;
    struct slice prefix;     /* borrowed */
    int64_t rev;             /* at which the directory was read */
    struct edit_base *bases; /* sorted by prefix; none if the user can read no record of a live publication */
    size_t base_count, base_cap;
    struct edit *list; /* sorted */
    size_t count, cap;
    bool has_old, has_recent;
    struct unrecorded unrecorded; /* if there are any, the list has their changes too */
};

/* Reads the edits as of `rev`, or the current ones if that is 0. Call edits_fini even after a failure. */
enum status edits_read(struct edits *e, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error) MUST_CHECK;
/* Works as edits_read at the revision of a comparable listing of the directory. */
enum status edits_of_listing(struct edits *e, struct client *c, struct slice prefix, const struct listing *l,
                             struct error *ret_error) MUST_CHECK;
void edits_fini(struct edits *e);
/* Returns the base of a key, or NULL. */
const struct edit_base *edits_find_base(const struct edits *e, struct slice key);
/* Returns true if the listing's last change is a publication of exactly this directory. It takes at most three small requests. */
bool edits_are_ruled_out(const struct listing *l, struct client *c, struct slice prefix);

#endif
