/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Revisions in which the cluster took back what nobody had confirmed (proto/pending.h). They look like any change, but whoever undoes one brings back what
 * was refused.
 */
#ifndef CTL_CONFIG_ROLLBACK_HISTORY_H
#define CTL_CONFIG_ROLLBACK_HISTORY_H

#include "ctl/client/client.h"

struct taken_back {
    int64_t *revs;
    size_t count, cap;
};

/* Those of [first_rev, last_rev] that may have changed something at key, or below it. */
enum status taken_back_read(struct taken_back *t, struct client *c, struct slice key, int64_t first_rev, int64_t last_rev,
                            struct error *ret_error) MUST_CHECK;
void taken_back_fini(struct taken_back *t);
bool taken_back_has(const struct taken_back *t, int64_t rev);

#endif
