/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is read may be on the disk alone: then it is brought into memory beside the loop first (mvcc/fetch.h). All takes longer that way, so it is
 * done only while it is of use: from the start, and after the loop had to wait for a page, until a thousand records in a row were in memory already.
 *
 * A store that fits in memory is there soon: what lies around a missing record is read with it. Where so much was read in vain that the whole store
 * could be there, it does not fit, and only what is asked for is read.
 */
#ifndef RAFTD_API_CORE_PREFETCHER_H
#define RAFTD_API_CORE_PREFETCHER_H

#include "common/principal.h"
#include "mvcc/fetch.h"
#include "net/event/loop_workers.h"
#include "raftd/node/node.h"

struct fetches {
    struct loop *loop;
    struct node *node;
    struct loop_workers threads; /* since the first one */
    int64_t looked_ns;           /* when it was last asked whether the loop had waited, */
    long disk_reads;             /* and how much it had read by then */
    bool is_warm;
    size_t hits;                         /* in a row */
    uint64_t neighbours, neighbours_max; /* bytes read around what was missing, since it was warm; neighbours_max 0: not known yet */
};
struct fetch_job;

void fetches_init(struct fetches *f, struct loop *l, struct node *n);
void fetches_fini(struct fetches *f);

/* Before something is read on the loop: is it of use to ask what of that may be missing? */
bool fetches_are_of_use(struct fetches *f);
/* The answer, which is returned: nothing is. */
struct mvcc_fetch *fetches_note(struct fetches *f, struct mvcc_fetch *missing);
/*
 * What to fetch before a write is proposed, and before entries are applied; NULL: nothing. A write reads its spans in one turn of the loop, so
 * it would be too late to find out by waiting: long ones are always fetched.
 */
struct mvcc_fetch *fetches_for_proposal(struct fetches *f, const struct proposal *p);
struct mvcc_fetch *fetches_for_entries(struct fetches *f, struct raft_entry *const *entries, size_t count);
/* Takes `what`. done_fn is called unless it is canceled, and the job is gone then. */
struct fetch_job *fetch_start(struct fetches *f, const struct principal *who, struct mvcc_fetch *what, void (*done_fn)(void *arg),
                              void *arg);
void fetch_cancel(struct fetch_job *j);

#endif
