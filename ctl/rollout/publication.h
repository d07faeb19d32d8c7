/* SPDX-License-Identifier: Apache-2.0 */
/* The files that one publication changed, and which of them are still live (verdict.h). Calls with a client block. */
#ifndef CTL_ROLLOUT_PUBLICATION_H
#define CTL_ROLLOUT_PUBLICATION_H

#include "ctl/tree/listing.h"
#include "ctl/tree/summary.h"

struct published_file {
    struct summary_line line;
    bool is_live;
};

struct publication {
    struct arena arena;
    struct slice prefix;          /* borrowed */
    int64_t rev;                  /* at which the directory is as published */
    struct published_file *files; /* sorted */
    size_t count, cap, live_count;
    const struct slice *ignored_hosts; /* sorted, and borrowed: the verdict does not depend on them */
    size_t ignored_count;
    bool is_own;          /* this process has committed it */
    int64_t accepted_rev; /* after a rejection: the revision that a rejecting host still runs; 0: unknown */
};

void publication_init(struct publication *p, struct slice prefix);
void publication_fini(struct publication *p);
/* Each fills an empty publication: with the changes that became `rev`, or with the files that the last change of a tree wrote. */
void publication_of_summary(struct publication *p, const struct summary *s, int64_t rev);
void publication_of_listing(struct publication *p, const struct listing *l);
/* Fills an empty publication from the history of `rev`. */
enum status publication_read(struct publication *p, struct client *c, int64_t rev, struct error *ret_error) MUST_CHECK;
/* Returns NULL if the publication did not change that file or directory marker. */
const struct published_file *publication_find(const struct publication *p, struct slice key);

/* Finds out whether one of the files was written or removed in a range of revisions. Compacted history counts as a write. */
enum status publication_was_touched(const struct publication *p, struct client *c, int64_t first_rev, int64_t last_rev,
                                    bool *ret_was_touched, struct error *ret_error) MUST_CHECK;
/* Finds the files that are live at `rev`. */
enum status publication_compare(struct publication *p, struct client *c, int64_t rev, struct error *ret_error) MUST_CHECK;

#endif
