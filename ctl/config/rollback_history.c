/* SPDX-License-Identifier: Apache-2.0 */
/* A rollback deletes its rollback key in the same revision. raftctl confirm deletes the key too, but that deletion has an author. */
#include "ctl/config/rollback_history.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/client/history.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "ctl/tree/path_history.h"
#include "fskeys/reserved_ranges.h"
#include "proto/pending.h"

struct history_reader {
    struct rollback_history *history;
    struct slice prefix;
};

static void on_event(void *arg, const Mvccpb__Event *e)
{
    const struct history_reader *r = arg;
    struct rollback_history *t = r->history;

    if (e->type != MVCCPB__EVENT__EVENT_TYPE__DELETE || e->kv->author || !pending_key_concerns(slice_of_field(e->kv->key), r->prefix))
        return;
    t->revs = mem_grow(t->revs, &t->cap, t->count + 1, sizeof *t->revs);
    t->revs[t->count++] = e->kv->mod_revision;
}

enum status rollback_history_read(struct rollback_history *t, struct client *c, struct slice key, int64_t first_rev, int64_t last_rev,
                                  struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf prefix = {0}, from = {0}, end = {0};
    struct slice directory;
    bool is_last = false;

    buf_append_slice(&prefix, key);
    if (!slice_ends_with_slash(key))
        buf_append_byte(&prefix, '/');
    directory = buf_slice(&prefix);
    pending_range(directory, &from, &end);
    while (!is_last) {
        struct history_reader reader = {t, buf_slice(&prefix)};
        struct history_query query = {.from = buf_slice(&from),
                                      .end = buf_slice(&end),
                                      .first_rev = first_rev,
                                      .last_rev = last_rev,
                                      .event_fn = on_event,
                                      .arg = &reader};
        enum status st = history_read(&query, c, ret_error);

        if (st != ST_OK && st != ST_PERMISSION_DENIED && st != ST_COMPACTED) /* history that cannot be read is skipped */
            return st;
        is_last = directory.len <= 1;
        directory = parent_prefix(directory);
        pending_range_of_one(directory, &from, &end);
    }
    if (t->count)
        qsort(t->revs, t->count, sizeof *t->revs, order_int64s);
    return ST_OK;
}

void rollback_history_fini(struct rollback_history *t)
{
    free(t->revs);
}

bool rollback_history_has(const struct rollback_history *t, int64_t rev)
{
    return t->count && bsearch(&rev, t->revs, t->count, sizeof rev, order_int64s);
}

static void on_change(void *arg, struct slice key, bool is_attributes, const Mvccpb__Event *e)
{
    (void)arg;
    (void)key;
    (void)is_attributes;
    (void)e;
}

static void on_stamp(void *arg, const Mvccpb__Event *e)
{
    note_history_take(arg, e);
}

enum status rollback_history_find(struct client *c, struct slice key, int64_t rev, bool *ret_is_rollback, struct error *ret_error)
{
    CLEANUP(rollback_history_fini) struct rollback_history t = {0};
    CLEANUP(note_history_fini) struct note_history notes = {0};
    const struct path_query query = {
        .key = key, .first_rev = rev, .last_rev = rev, .change_fn = on_change, .stamp_fn = on_stamp, .arg = &notes};

    note_history_init(&notes);
    RETURN_IF_ERROR(rollback_history_read(&t, c, key, rev, rev, ret_error));
    RETURN_IF_ERROR(history_read_path(&query, c, ret_error));
    RETURN_IF_ERROR(note_history_read_above(&notes, c, key, rev, rev, ret_error));
    *ret_is_rollback = t.count || note_history_find(&notes, rev).rollback_of;
    return ST_OK;
}
