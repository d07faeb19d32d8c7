/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A lookahead lists the next revisions that have changed a span, so that a reader of the history can skip all others. It searches only the
 * index, which has every change after the store's base. The search runs in steps, and the store may change between them.
 *
 * The "horizon" is the last revision that the list covers. It moves back when the list is full. A lookahead says nothing about compacted
 * revisions, so the reader must check that its own position is still readable.
 */
#ifndef MVCC_STORE_LOOKAHEAD_H
#define MVCC_STORE_LOOKAHEAD_H

#include "mvcc/mvcc.h"

#define LOOKAHEAD_REVS_MAX 256

struct lookahead;

/* Borrows the span. The revisions up to the horizon must be complete. */
struct lookahead *lookahead_new(const struct mvcc_span *span, mvcc_rev first_rev, mvcc_rev horizon);
void lookahead_free(struct lookahead *l);
/* Continues the search until it is complete or *budget is used up. An unchanged key costs 1, and the last key can overdraw the budget. */
void lookahead_search(struct lookahead *l, struct mvcc *s, int64_t *budget);
/* Returns the first revision from `rev` on that may have changed the span. That is `rev` itself until the search is complete. */
mvcc_rev lookahead_next(const struct lookahead *l, mvcc_rev rev);
mvcc_rev lookahead_horizon(const struct lookahead *l);

#endif
