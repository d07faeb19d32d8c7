/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/records/record_text.h"

#include <inttypes.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "ctl/client/table.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"

static void append_subject(const struct record *r, struct buf *out)
{
    buf_append(out, r->commit.data, r->commit.len < NOTE_COMMIT_DIGITS ? r->commit.len : NOTE_COMMIT_DIGITS);
    buf_append_text(out, r->commit.len && r->message.len ? " " : "");
    buf_append_slice(out, r->message);
}

static void append_author(const struct record *r, struct buf *out)
{
    buf_append_slice(out, r->by);
    buf_append_text(out, r->by.len && r->user.len ? " as " : "");
    buf_append_slice(out, r->user);
}

void record_describe(const struct record *r, struct buf *out)
{
    if (r->rev)
        buf_printf(out, "revision %" PRId64, r->rev);
    else
        buf_append_text(out, "a rollout in waves");
    if (r->commit.len || r->message.len) {
        buf_append_text(out, " (");
        append_subject(r, out);
        buf_append_byte(out, ')');
    }
    buf_append_text(out, r->by.len || r->user.len ? " by " : "");
    append_author(r, out);
}

void records_describe_rollout(struct records *rs, struct buf *out)
{
    const struct record *r = records_last_rollout(rs);

    if (!r || r->outcome == RECORD_APPLIED || (r->outcome != RECORD_RUNNING && r != &rs->list[rs->count - 1]))
        return;
    buf_printf(out, "%s: ", record_outcome_name(r->outcome));
    record_describe(r, out);
    buf_append_text(out, r->error.len ? ": " : "");
    buf_append_slice(out, r->error);
    if (r->outcome == RECORD_RUNNING && (!r->rev || r->rev == rs->live_rev)) {
        buf_append_text(out, "; to stop it, run raftctl undo ");
        key_to_shell_path(rs->prefix, out);
    }
    buf_append_byte(out, '\n');
}

static void add_text(struct table *t, struct slice text)
{
    if (text.len)
        table_add_escaped(t, text);
    else
        table_add_unknown(t);
}

static void add_known(struct table *t, void (*add_fn)(struct table *, int64_t), int64_t number)
{
    if (number)
        add_fn(t, number);
    else
        table_add_unknown(t);
}

static void add_row(struct table *t, const struct record *r, bool is_live, struct slice edits)
{
    CLEANUP(buf_fini) struct buf author = {0}, subject = {0};

    append_author(r, &author);
    append_subject(r, &subject);
    table_add_number(t, r->id);
    add_known(t, table_add_number, r->rev);
    table_add_bool(t, is_live);
    add_known(t, table_add_time, r->time_s);
    add_text(t, t->is_json ? r->by : buf_slice(&author));
    add_text(t, r->user);
    add_text(t, slice_of_text(record_action_name(r->action)));
    add_text(t, slice_of_text(record_outcome_name(r->outcome)));
    table_add_bool(t, is_live && r->confirm_s);
    add_known(t, table_add_number, r->before_rev);
    add_known(t, table_add_number, r->undone_rev);
    add_text(t, t->is_json ? r->message : buf_slice(&subject));
    add_text(t, r->commit);
    add_text(t, r->host);
    add_text(t, r->error);
    table_add_bool(t, is_live && edits.len);
    add_text(t, is_live ? edits : slice_of(NULL, 0));
}

void records_print(const struct records *rs, int64_t shown_live_rev, struct slice edits, bool is_json)
{
    const struct table_column columns[] = {
        {NULL, "id", false},
        {"REVISION", "revision", true},
        {"LIVE", "live", false},
        {"TIME", "time", false},
        {"BY", "by", false},
        {NULL, "user", false},
        {"ACTION", "action", false},
        {"OUTCOME", "outcome", false},
        {NULL, "unconfirmed", false},
        {"BEFORE", "before", true},
        {"UNDONE", "undone", true},
        {"MESSAGE", "message", false},
        {NULL, "commit", false},
        {NULL, "host", false},
        {"ERROR", "error", false},
        {NULL, "edited", false},
        {edits.len ? "EDITS" : NULL, "edits", false},
    };
    struct table t;

    table_init(&t, columns, COUNT_OF(columns), is_json);
    for (size_t i = rs->count; i--;) {
        struct record shown = rs->list[i];
        bool is_live = rs->live_rev && shown.rev == rs->live_rev;
        if (is_live)
            shown.rev = shown_live_rev;
        if (shown.before_rev == rs->live_rev)
            shown.before_rev = shown_live_rev;
        add_row(&t, &shown, is_live, edits);
    }
    table_print(&t);
    table_fini(&t);
}
