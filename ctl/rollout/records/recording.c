/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/records/recording.h"

#include "common/cleanup.h"

static bool is_open(const struct record *r)
{
    return r && (r->outcome == RECORD_RUNNING || r->outcome == RECORD_ABANDONED);
}

bool recording_abort(struct records *rs, struct record *r)
{
    CLEANUP(buf_fini) struct buf reason = {0};

    if (!is_open(r))
        return false;
    buf_append_text(&reason, "it was aborted by ");
    buf_append_slice(&reason, record_begin(ACTION_UNDO).by);
    records_end(rs, r, RECORD_ABORTED, slice_of(NULL, 0), buf_slice(&reason));
    return true;
}

enum status recording_check_aborted(const struct recording *g, struct buf *ret_reason, struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};
    const struct record *r;

    RETURN_IF_ERROR(records_read(&rs, g->client, g->prefix, 0, ret_error));
    r = records_find(&rs, g->record.id);
    if (r && r->outcome == RECORD_ABORTED)
        buf_append_slice(ret_reason, r->error);
    return ST_OK;
}

/* ---- the waves ---- */

static bool on_begin(void *arg, struct records *rs)
{
    struct record *r = records_add(rs, &((struct recording *)arg)->record);

    r->before_rev = rs->live_rev;
    r->confirm_s = 0;
    return true;
}

static bool on_resume(void *arg, struct records *rs)
{
    struct recording *g = arg;
    struct record *r = records_last_rollout(rs);

    g->record.id = THIS_REV;
    if (!is_open(r) || r->rev)
        return on_begin(g, rs);
    g->record.id = r->id;
    r->outcome = RECORD_RUNNING;
    r->lease = g->record.lease;
    return true;
}

static void take_id(struct recording *g, int64_t rev)
{
    if (rev && g->record.id == THIS_REV)
        g->record.id = rev;
}

void recording_begin_waves(struct recording *g, bool is_resumed)
{
    take_id(g, records_update(&(struct record_edit){g->prefix, is_resumed ? on_resume : on_begin, g}, g->client));
}

/* ---- the commit ---- */

static bool on_publish(void *arg, struct records *rs)
{
    const struct recording *g = arg;
    struct record *r = records_find(rs, g->record.id);

    r = r ? r : records_add(rs, &g->record);
    r->confirm_s = g->record.confirm_s;
    records_publish(rs, r, THIS_REV);
    return true;
}

static bool on_return(void *arg, struct records *rs)
{
    const struct recording *g = arg;
    struct record *r = records_add(rs, &g->record);

    r->before_rev = rs->live_rev;
    rs->last_rev = r->rev = THIS_REV;
    if (g->record.action == ACTION_UNDO)
        recording_abort(rs, records_find_rev(rs, rs->live_rev));
    if (g->sets_live && g->restored && !records_find_rev(rs, g->restored->rev))
        records_add(rs, g->restored);
    if (g->sets_live)
        records_return(rs, g->restored ? g->restored->rev : 0, THIS_REV);
    return true;
}

enum status recording_commit(struct recording *g, struct changes *ch, int64_t *ret_rev, struct error *ret_error)
{
    const struct record_edit edit = {g->prefix, g->record.action == ACTION_PUBLISH ? on_publish : on_return, g};

    if (!g->prefix.len)
        return changes_commit(ch, g->client, ret_rev, ret_error);
    RETURN_IF_ERROR(records_commit(&edit, ch, g->client, ret_rev, ret_error));
    if (!ch->is_dry_run)
        take_id(g, *ret_rev);
    return ST_OK;
}

/* ---- the outcome ---- */

static bool on_rollback(void *arg, struct records *rs)
{
    const struct recording *g = arg;
    struct record *r = records_find(rs, g->record.id);

    if (!r)
        return false;
    records_end(rs, r, RECORD_ROLLED_BACK, g->record.host, g->record.error);
    records_return(rs, r->rev == rs->live_rev ? r->before_rev : rs->live_rev, THIS_REV);
    return true;
}

enum status recording_commit_rollback(struct recording *g, struct changes *ch, int64_t *ret_rev, struct error *ret_error)
{
    return records_commit(&(struct record_edit){g->prefix, on_rollback, g}, ch, g->client, ret_rev, ret_error);
}

static bool on_end(void *arg, struct records *rs)
{
    const struct recording *g = arg;
    struct record *r = records_find(rs, g->record.id);

    if (!r || r->outcome == RECORD_ABORTED || r->outcome == RECORD_ROLLED_BACK)
        return false;
    records_end(rs, r, g->record.outcome, g->record.host, g->record.error);
    return true;
}

void recording_end(struct recording *g, enum record_outcome outcome)
{
    g->record.outcome = outcome;
    if (g->record.id != THIS_REV && !g->client->has_lost_history)
        records_update(&(struct record_edit){g->prefix, on_end, g}, g->client);
}
