/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/records/unrecorded.h"

#include <inttypes.h>

#include "common/cleanup.h"
#include "ctl/client/history.h"
#include "ctl/tree/note.h"
#include "ctl/tree/undo.h"
#include "proto/attributes.h"

struct search {
    struct unrecorded *found;
    struct records *records;
};

/* A full list has dropped its oldest records, except for the live publication and the one before it. */
static bool may_have_had_record(struct records *rs, int64_t rev)
{
    return records_find_rev(rs, rev) || (rs->count == RECORDS_MAX && rev < rs->list[2].id);
}

static void on_stamp(void *arg, const Mvccpb__Event *e)
{
    const struct search *s = arg;
    struct unrecorded *u = s->found;
    struct note n;

    if (!note_decode(e->kv, &s->records->keys.arena, &n) || n.pending_key.len || n.revert_of)
        return;
    if (u->count && n.rollback_of == u->revs[u->count - 1]) {
        u->count--;
        u->rolled_back_rev = n.rollback_of > s->records->last_rev ? n.rollback_of : 0;
    }
    if (n.rollback_of || may_have_had_record(s->records, e->kv->mod_revision))
        return;
    if (u->count == UNRECORDED_MAX) {
        u->count--;
        memmove(u->revs, u->revs + 1, u->count * sizeof *u->revs);
    }
    u->revs[u->count++] = e->kv->mod_revision;
}

static enum status clear_if_returned(struct unrecorded *u, struct client *c, struct slice prefix, int64_t base_rev, int64_t rev,
                                     struct error *ret_error)
{
    CLEANUP(undo_fini) struct undo difference = {0};

    if (!u->count || rev < u->revs[u->count - 1])
        return ST_OK;
    RETURN_IF_ERROR(undo_read_since(&difference, c, prefix, base_rev, rev, ret_error));
    if (!difference.count)
        u->count = 0;
    return ST_OK;
}

enum status unrecorded_find(struct unrecorded *u, struct records *rs, struct client *c, int64_t base_rev, struct error *ret_error)
{
    struct search s = {u, rs};
    struct history_query h = {
        .first_rev = base_rev + 1, .last_rev = rs->keys.rev, .is_exact = true, .needs_values = true, .event_fn = on_stamp, .arg = &s};
    CLEANUP(buf_fini) struct buf stamp = {0};

    *u = (struct unrecorded){0};
    if (h.first_rev > h.last_rev)
        return ST_OK;
    attributes_stamp_key(rs->prefix, &stamp);
    h.from = buf_slice(&stamp);
    RETURN_IF_ERROR(history_read(&h, c, ret_error));
    for (size_t i = 0; i < rs->count; i++)
        if (rs->list[i].action != ACTION_PUBLISH)
            RETURN_IF_ERROR(clear_if_returned(u, c, rs->prefix, base_rev, rs->list[i].rev, ret_error));
    return clear_if_returned(u, c, rs->prefix, base_rev, rs->keys.rev, ret_error);
}

void unrecorded_describe(const struct unrecorded *u, struct buf *out)
{
    buf_append_text(out, u->count == 1 ? "revision" : "revisions");
    for (size_t i = 0; i < u->count; i++)
        buf_printf(out, "%s %" PRId64, i ? "," : "", u->revs[i]);
    buf_printf(out, " %s published without a record, as by a raftctl before 0.7.0", u->count == 1 ? "was" : "were");
    if (u->rolled_back_rev)
        buf_printf(out, ", and revision %" PRId64 " was rolled back", u->rolled_back_rev);
}
