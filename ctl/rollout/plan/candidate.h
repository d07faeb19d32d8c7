/* SPDX-License-Identifier: Apache-2.0 */
/* The candidate of a rollout (plan.h), stored as the changes that will promote it. Pure. */
#ifndef CTL_ROLLOUT_PLAN_CANDIDATE_H
#define CTL_ROLLOUT_PLAN_CANDIDATE_H

#include "ctl/client/step_list.h"
#include "ctl/rollout/plan/plan.h"

/* Appends the steps of a publication that concern a directory, as one raftfs.Chunk. An empty prefix selects all. */
void candidate_encode(const struct step_list *steps, struct slice prefix, struct buf *out);
/*
 * Appends the digest of the whole candidate in hexadecimal, and returns its size. Its steps have one write each. Of a signature, only the
 * statement is hashed. Unless `base` is NULL, the digest is the same with and without the files of an open editor in that listing.
 */
size_t candidate_identify(const struct step_list *steps, const struct key_set *base, struct buf *out);
/*
 * Makes a listing show the directory as if the changes had been committed together with the plan. Its version stays that of the store.
 * Returns false, and leaves the keys as they are, if the bytes are not changes of this directory.
 */
bool candidate_apply(struct listing *l, struct slice prefix, const struct plan *p, struct slice bytes);
/* Works as candidate_apply for any steps, as if their conditions held. The listing borrows their keys and values. */
void candidate_predict(struct listing *l, struct slice prefix, const struct step_list *steps);

#define CANDIDATE_VERSION (-1) /* no key of the store has it */

/* Returns whether a key comes from the candidate. It then has its value, which the store lacks. */
static inline bool key_is_candidate(const Mvccpb__KeyValue *kv)
{
    return kv->version == CANDIDATE_VERSION;
}

#endif
