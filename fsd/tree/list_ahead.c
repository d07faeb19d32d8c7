/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/list_ahead.h"

#include <errno.h>

#include "fsd/client/watch.h"
#include "fsd/tree/resolve.h"

/* A prefetch follows the first and the 16th lookup of a run, and may list so many names for each lookup so far. */
#define SHORT_RUN 1u
#define LONG_RUN 16u
#define NAMES_PER_LOOKUP 256u

struct prefetch { /* op->own */
    void (*done)(struct op *op, int error);
};

void list_ahead_count(struct op *op)
{
    struct ino *dir = op->parent;

    dir->lookup_run = dir->lookup_pid == op_pid(op) ? dir->lookup_run + 1 : 1;
    dir->lookup_pid = op_pid(op);
}

static void release_listing(struct op *op)
{
    struct listing *l = op->listing.list;

    if (l->dir && !l->is_loaded)
        listing_cache_drop(&op->fs->table.kept, l->dir);
    listing_unref(l);
    op->listing = (struct op_listing){0};
    op->on_end = NULL;
}

static void on_listed(struct op *op, int error)
{
    const struct prefetch *p = op->own;
    bool fails_call = error == ETIMEDOUT || error == EHOSTUNREACH || error == EINTR;

    if (!error)
        listing_set_loaded(op);
    release_listing(op);
    p->done(op, fails_call ? error : 0);
}

bool list_ahead_start(struct op *op, void (*done)(struct op *op, int error))
{
    struct listing_cache *cache = &op->fs->table.kept;
    struct ino *dir = op->parent;
    struct listing *l;

    if (dir->lookup_pid != op_pid(op) || (dir->lookup_run != SHORT_RUN && dir->lookup_run != LONG_RUN))
        return false;
    if (dir->view != VIEW_PLAIN || dir->listing || !fs_watch_is_up(op->fs))
        return false;
    l = listing_cache_new_listing(cache);
    l->names_max = dir->lookup_run * NAMES_PER_LOOKUP;
    dir->lookup_run++; /* so that a directory that does not fit is not tried again */
    listing_cache_insert(cache, dir, l);
    *(struct prefetch *)op_own(op, sizeof(struct prefetch)) = (struct prefetch){done};
    op->on_end = release_listing;
    listing_fetch(op, l, on_listed);
    return true;
}
