/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the revisions in which the cluster rolled back an unconfirmed publication (proto/pending.h). They look like any other change,
 * but reverting one would bring back the publication. A rollback by publish --wait says so in its note (ctl/tree/note.h).
 */
#ifndef CTL_CONFIG_ROLLBACK_HISTORY_H
#define CTL_CONFIG_ROLLBACK_HISTORY_H

#include "ctl/client/client.h"

struct rollback_history {
    int64_t *revs;
    size_t count, cap;
};

/* Collects the rollbacks in [first_rev, last_rev] that may have changed `key` or anything below it. */
enum status rollback_history_read(struct rollback_history *t, struct client *c, struct slice key, int64_t first_rev, int64_t last_rev,
                                  struct error *ret_error) MUST_CHECK;
void rollback_history_fini(struct rollback_history *t);
bool rollback_history_has(const struct rollback_history *t, int64_t rev);
/* Finds out whether a revision that changed `key`, or anything below it, is a rollback of either kind. */
enum status rollback_history_find(struct client *c, struct slice key, int64_t rev, bool *ret_is_rollback,
                                  struct error *ret_error) MUST_CHECK;

#endif
