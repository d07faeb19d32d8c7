/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs searches for modes (mode_search.h) against the store. The mount caches the facts about the MODE_HISTORY_NAMES_MAX files and directories
 * that were searched last, so a search that is repeated reads only what has happened since.
 */
#ifndef FSD_ACCESS_MODE_HISTORY_H
#define FSD_ACCESS_MODE_HISTORY_H

#include "fsd/access/mode_search.h"
#include "fsd/client/op.h"
#include "fsd/client/subscriber.h"

#define MODE_HISTORY_NAMES_MAX 4096u

struct mode_history {
    struct mode_record *files, *dirs;
    uint64_t generation; /* counts how often both tables were emptied */
};

struct mode_query {
    struct mode_search search; /* the caller sets question, is_dir, rev and head_rev_min */
    struct slice key;          /* of the file, or the directory's prefix */
    bool needs_new_head;       /* a cached head does not count */
    /* The rest is private. */
    void (*done)(struct op *op, enum status st);
    uint64_t generation;
    int64_t plan[MODE_SEARCH_PLAN_MAX];
    size_t plan_count;
};

/* Returns true if the search is complete without a request to the store. The query needs no mode_query_fini() for this. */
bool mode_query_try(struct fs *fs, struct mode_query *q);
/*
 * Completes the search and calls done, possibly before it returns. op->own must begin with the query, and op->on_end must call
 * mode_query_fini(). Copies the key to op->key. The op's timeout counts from the last response.
 */
void mode_query_start(struct op *op, void (*done)(struct op *op, enum status st));
/* Caches what the query has learnt, also if it did not complete, and frees its memory. */
void mode_query_fini(struct fs *fs, struct mode_query *q);

/* Empties the cache. To be called when revision numbers change their meaning, and when the mount ends. */
void mode_history_clear(struct fs *fs);

/* Empties the cache when the store is restored. */
extern const struct subscriber mode_history_subscriber;

#endif
