/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A plan is the content of one staged commit (proto/tree.proto): a step for each file of one directory, spread over a few chunks. A
 * publication with a deadline has two consecutive plans on one lease: its change and its rollback. This module draws plans, encodes them,
 * and recognizes their keys. tree_model.h says what they must do.
 */
#ifndef TESTS_SIM_PLAN_H
#define TESTS_SIM_PLAN_H

#include "common/buf.h"
#include "mvcc/mvcc.h"

#define PLAN_DIRECTORY "/d/"
#define PLAN_FILES 8
#define PLAN_CHUNKS_MAX 3
#define PENDING_SECONDS 1 /* until a publication that is not confirmed is rolled back */
#define ROLLBACK_TTL_S 3  /* of the lease, from such a publication on */

/* The numbers of these keys in notes (notes.h). They follow those of the clients' keys. */
#define NOTE_FILES 100
#define NOTE_PENDING (NOTE_FILES + PLAN_FILES)
#define NOTE_CHUNKS (NOTE_PENDING + 1)
#define NOTE_CHUNKS_PER_LEASE (2 * PLAN_CHUNKS_MAX)

struct history;
struct note;
struct op;
struct world;

enum file_action { FILE_KEEP, FILE_PUT, FILE_REMOVE };

struct file_step {
    enum file_action success, failure;
    bool has_condition, is_required;
    mvcc_rev expected; /* the file's mod revision, 0 or PENDING_REV */
};

/* A last step for which the commit must be rejected. */
enum plan_flaw { FLAW_NONE, FLAW_DUPLICATE_KEY, FLAW_LEAVES_DIRECTORY };

struct plan {
    uint64_t id; /* its place in the history's plans + 1; the value of each file that it writes starts with it */
    int64_t lease;
    unsigned first, count; /* its chunks */
    struct file_step files[PLAN_FILES];
    mvcc_rev directory_rev; /* if not 0, the last chunk requires that no file is newer */
    enum plan_flaw flaw;
    size_t value_bytes;
    bool has_rollback;    /* which is the next plan */
    int64_t lease_end_ns; /* its lease does not expire before */
};

/* Adds a plan, and its rollback if it has one, to the history. `file_revs` are the mod revisions at `rev`. Returns the plan's ID. */
uint64_t plan_draw(struct history *h, struct world *w, mvcc_rev rev, const mvcc_rev file_revs[PLAN_FILES]);
/* The pointer is valid until the next plan_draw. */
const struct plan *plan_of(const struct history *h, uint64_t id);
/* Returns whether a commit of the plan must fit into that memory budget. 0 is no limit. */
bool plan_fits(const struct plan *p, uint64_t memory_bytes);

/* These encode requests; the caller frees the buffer. `number` counts the chunks of the lease. */
struct buf plan_put_chunk(const struct plan *p, unsigned number);
struct buf plan_commit(const struct history *h, const struct op *op);

/* Returns the plan that has the lease of a chunk's note. */
const struct plan *plan_of_chunk(const struct history *h, unsigned note);
unsigned plan_chunk_note(const struct plan *p, unsigned number);
/* Fills in the key and ID of a note. Returns false if the key is not a file, a chunk or the pending key. */
bool plan_parse(const struct history *h, const struct mvcc_kv *kv, bool is_delete, struct note *note);

#endif
