/* SPDX-License-Identifier: Apache-2.0 */
/* With the changes goes the key that stood for them. raftctl confirm removes it, too, but that is somebody. */
#include "ctl/config/rollback_history.h"

#include <stdlib.h>

#include "common/mem.h"
#include "ctl/client/history.h"
#include "fsd/names/ns.h"
#include "proto/pending.h"

static void on_event(void *arg, const Mvccpb__Event *e)
{
    struct taken_back *t = arg;

    if (e->type != MVCCPB__EVENT__EVENT_TYPE__DELETE || e->kv->author)
        return;
    t->revs = mem_grow(t->revs, &t->cap, t->count + 1, sizeof *t->revs);
    t->revs[t->count++] = e->kv->mod_revision;
}

static int compare(const void *a, const void *b)
{
    const int64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

enum status taken_back_read(struct taken_back *t, struct client *c, struct slice key, int64_t first_rev, int64_t last_rev,
                            struct error *ret_error)
{
    static const uint8_t root = '/';
    struct buf prefix = {0}, from = {0}, end = {0};
    struct slice directory;
    enum status st = ST_OK;
    bool is_last = false;

    buf_append_slice(&prefix, key);
    if (key.data[key.len - 1] != '/')
        buf_append_byte(&prefix, '/');
    directory = buf_slice(&prefix);
    pending_range(directory, &from, &end);
    while (st == ST_OK && !is_last) {
        st = history_read(&(struct history){.from = buf_slice(&from),
                                            .end = buf_slice(&end),
                                            .first_rev = first_rev,
                                            .last_rev = last_rev,
                                            .event_fn = on_event,
                                            .arg = t},
                          c, ret_error);
        if (st == ST_PERMISSION_DENIED || st == ST_COMPACTED) /* of a directory that is not his; there is nothing left to tell */
            st = ST_OK;
        is_last = directory.len <= 1;
        directory = ns_parent(directory, slice_of(&root, 1));
        pending_range_of_one(directory, &from, &end);
    }
    if (t->count)
        qsort(t->revs, t->count, sizeof *t->revs, compare);
    buf_fini(&prefix);
    buf_fini(&from);
    buf_fini(&end);
    return st;
}

void taken_back_fini(struct taken_back *t)
{
    free(t->revs);
}

bool taken_back_has(const struct taken_back *t, int64_t rev)
{
    return t->count && bsearch(&rev, t->revs, t->count, sizeof rev, compare);
}
