/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies the segments in batches: every record as it is stored, and the metadata and parity that only a start reads. Writes,
 * compactions and rewrites may come between the batches.
 *
 *     struct mvcc_scrub walk = mvcc_scrub_begin(s);
 *     while (st == ST_OK && !mvcc_scrub_is_done(&walk))
 *         st = mvcc_scrub_step(s, &walk, INT64_MAX);
 *
 * Corruption that has lost no readable data is no error. Its segment is marked, and mvcc_rewrite_begin replaces it.
 */
#ifndef MVCC_STORE_SCRUB_H
#define MVCC_STORE_SCRUB_H

#include "mvcc/mvcc.h"

struct mvcc_scrub {
    struct mvcc_position at; /* the next record */
    mvcc_rev last_rev;
};

struct mvcc_scrub mvcc_scrub_begin(const struct mvcc *s);
/* Verifies a batch of records up to revision `upto`. Fails with ST_CORRUPT or ST_IO, and the store then counts as damaged. */
enum status mvcc_scrub_step(struct mvcc *s, struct mvcc_scrub *walk, mvcc_rev upto) MUST_CHECK;

static inline bool mvcc_scrub_is_done(const struct mvcc_scrub *walk)
{
    return walk->at.main > walk->last_rev;
}

#endif
