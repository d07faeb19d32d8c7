/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/publish_checks.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/rollout/hosts/publication.h"
#include "ctl/rollout/records/edit_text.h"
#include "ctl/rollout/records/record_store.h"
#include "ctl/rollout/records/record_text.h"
#include "ctl/tree/git.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "proto/signature_key.h"

void publish_checks_fini(struct publish_checks *k)
{
    buf_fini(&k->named_edits);
}

/* ---- commits ---- */

/*
 * Returns the live publication, but passes over those that have only accepted edits and have no commit. The earlier commit still describes
 * the files that were edited.
 */
static const struct record *find_live_source(struct records *rs)
{
    const struct record *live = records_find_rev(rs, rs->live_rev), *change = records_live_change(rs);

    if (!change)
        return live;
    for (const struct record *r = live; r > change; r--) {
        bool accepts_same_change = r->accepts_edits && r->before_rev == change->rev && !r->undone_rev;
        if (accepts_same_change && r->commit.len)
            return r;
    }
    return change;
}

/* Returns the newest publication with a commit among the live one and those that it has replaced, or NULL. */
static const struct record *find_last_commit(const struct records *rs)
{
    int64_t rev = rs->live_rev;

    for (size_t i = rs->count; i--;) {
        const struct record *r = &rs->list[i];
        if (r->action != ACTION_PUBLISH || !r->rev || r->rev > rev || (r->rev < rev && r->undone_rev))
            continue;
        if (r->commit.len)
            return r;
        rev = r->before_rev ? r->before_rev : r->rev;
    }
    return NULL;
}

/*
 * A shallow clone cannot compare histories, but dates show a job that a later one has overtaken. A user whose clone has both commits can
 * have chosen the older one. This must precede git_find_ancestry, which makes a partial clone fetch the live commit.
 */
static enum status check_not_outdated(const struct publish_checks *k, const struct record *live, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};
    bool has_live = false;

    if (!k->commit_time_s || k->commit_time_s >= live->commit_time_s)
        return ST_OK;
    RETURN_IF_ERROR(git_has_commit(k->source, live->commit, &has_live, ret_error));
    if (has_live)
        return ST_OK;
    record_describe(live, &text);
    return error_set(ret_error, ST_STALE,
                     "commit %.*s is older than the live one, which this clone lacks, so nothing was published; fetch and merge that, or "
                     "discard it with --ff-only=false. Live is %s",
                     NOTE_COMMIT_DIGITS, k->commit, buf_text(&text));
}

/* --ff-only has always accepted any commit if the live publication has none. */
static enum status compare_commit(const struct publish_checks *k, const struct record *last, bool is_live, struct error *ret_error)
{
    enum git_ancestry ancestry = GIT_CONTAINS;
    CLEANUP(buf_fini) struct buf text = {0};

    RETURN_IF_ERROR(git_find_ancestry(k->source, k->commit, last->commit, &ancestry, ret_error));
    buf_printf(&text, "commit %.*s %s not contain the %s one, ", NOTE_COMMIT_DIGITS, k->commit, ancestry == GIT_SHALLOW ? "may" : "does",
               is_live ? "live" : "last published");
    record_describe(last, &text);
    if (ancestry != GIT_CONTAINS && k->policy == REFUSE_UNMERGED && is_live)
        return error_set(ret_error, ST_STALE, "--ff-only: %s; nothing was published. %s", buf_text(&text),
                         ancestry == GIT_SHALLOW ? "This clone is shallow; run git fetch --unshallow"
                                                 : "Fetch and merge that commit first");
    if (ancestry == GIT_LACKS || (ancestry == GIT_SHALLOW && k->policy == REFUSE_UNMERGED))
        fprintf(stderr, "raftctl: warning: %s, so publishing it discards that change; --ff-only %s\n", buf_text(&text),
                is_live ? "refuses such a commit" : "does not refuse it, because the live publication has no commit");
    return ST_OK;
}

static void warn_of_hotfix(const struct record *live, const struct record *last, const struct listing *current, const struct changes *ch)
{
    CLEANUP(publication_fini) struct publication changed = {0};
    CLEANUP(buf_fini) struct buf text = {0};
    size_t count = 0;

    publication_of_changes(&changed, ch);
    for (size_t i = current->first_file; i < current->keys.count; i++) {
        const Mvccpb__KeyValue *kv = current->keys.list[i];
        if (kv->mod_revision <= last->rev || !key_is_file(kv) || signature_is_key(key_of(kv)) || !publication_touches(&changed, key_of(kv)))
            continue;
        if (!count)
            key_to_path(key_of(kv), &text);
        count++;
    }
    if (count > 1)
        buf_printf(&text, " and %zu more", count - 1);
    buf_append_text(&text, " of ");
    record_describe(live, &text);
    if (count)
        fprintf(stderr, "raftctl: warning: publishing overwrites %s, which was published without --git; commit that change to keep it\n",
                buf_text(&text));
}

enum status publish_check_commit(struct publish_checks *k, const struct listing *current, const struct changes *ch, struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};
    const struct record *live, *source, *last;
    int64_t compared_rev = k->compared_rev;
    enum status st;

    RETURN_IF_ERROR(records_read(&rs, k->client, ch->directory, 0, ret_error));
    if (rs.is_denied && k->policy == REFUSE_UNMERGED)
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "--ff-only: this user may not read the records; on etcd, add the grant under USERS in raftfs(8)");
    k->compared_rev = rs.live_rev;
    live = records_find_rev(&rs, rs.live_rev);
    if (!live || live->rev == compared_rev)
        return ST_OK;
    source = find_live_source(&rs);
    last = source->commit.len ? source : find_last_commit(&rs);
    if (!last)
        return ST_OK;
    if (k->policy == REFUSE_OUTDATED && last == source)
        RETURN_IF_ERROR(check_not_outdated(k, last, ret_error));
    st = compare_commit(k, last, last == source, ret_error);
    if (st == ST_OK && last != live)
        warn_of_hotfix(live, last, current, ch);
    return st;
}

/* ---- edits ---- */

static void keep_overwritten(struct edits *e, const struct changes *ch)
{
    CLEANUP(publication_fini) struct publication changed = {0};
    size_t kept = 0;

    publication_of_changes(&changed, ch);
    for (size_t i = 0; i < e->count; i++)
        if (publication_touches(&changed, e->list[i].key))
            e->list[kept++] = e->list[i];
    e->count = kept;
}

static void warn_of_edits(struct publish_checks *k, const struct edits *e)
{
    CLEANUP(buf_fini) struct buf files = {0}, diff = {0};

    edits_describe(e, EDITS_ALL, &files);
    edits_append_diff(e, &diff);
    if (!slice_equal(buf_slice(&files), buf_slice(&k->named_edits)))
        fprintf(stderr,
                "raftctl: warning: publishing overwrites the edits to %s; to keep them, add them to the source. To see them, run %s\n",
                buf_text(&files), buf_text(&diff));
    buf_fini(&k->named_edits);
    k->named_edits = TAKE(files);
}

bool publish_check_edits(struct publish_checks *k, const struct listing *current, const struct changes *ch)
{
    CLEANUP(edits_fini) struct edits e = {0};
    struct error why;
    bool is_edited;

    if (!listing_has_files(current) || edits_are_ruled_out(current, k->client, ch->directory))
        return false;
    if (edits_of_listing(&e, k->client, ch->directory, current, &why) != ST_OK)
        fprintf(stderr, "raftctl: warning: cannot look for edits that publishing overwrites: %s\n", why.text);
    is_edited = e.count && !e.unrecorded.count;
    keep_overwritten(&e, ch);
    if (is_edited && e.count)
        warn_of_edits(k, &e);
    return is_edited;
}
