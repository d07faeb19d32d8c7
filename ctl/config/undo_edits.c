/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/undo_edits.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/rollout/records/edit_text.h"
#include "ctl/rollout/records/record_text.h"
#include "ctl/rollout/steps/procedure.h"
#include "ctl/sign/signing.h"
#include "ctl/tree/path.h"

#define ATTEMPTS_MAX 8 /* after conflicts with other writers */

/* Returns a revision in which the key is the file of its live publication, or 0. */
static int64_t find_published_file(const struct edits *e, struct slice key, struct client *c)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    struct error ignored; /* the result is only for advice */

    if (!e->base_count)
        return 0;
    key_set_init(&k);
    k.rev = e->bases[0].files_rev;
    k.is_keys_only = true;
    if (key_set_read(&k, c, key, NO_END, &ignored) != ST_OK || !k.count)
        return 0;
    return k.list[0]->mod_revision <= e->bases[0].rev ? k.rev : 0;
}

/* PATH may be a file, which revert does not find with a final slash. */
static enum status refuse_unpublished(const struct edits *e, struct client *c, struct error *ret_error)
{
    struct slice key = prefix_without_slash(e->prefix);
    int64_t rev = find_published_file(e, key, c);
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_shell_path(key, &path);
    if (rev)
        return error_set(ret_error, ST_NOT_FOUND,
                         "%s is not a directory, so nothing was undone; to get the published file back, run raftctl revert --to %" PRId64
                         " %s",
                         buf_text(&path), rev, buf_text(&path));
    return error_set(ret_error, ST_NOT_FOUND,
                     "%s has no record of a live publication, so nothing was undone; find the last revision before the edit with raftctl "
                     "log, and run raftctl revert --to REVISION %s",
                     buf_text(&path), buf_text(&path));
}

static enum status check_possible(const struct edits *e, struct client *c, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf advice = {0};

    if (!e->base_count || (e->bases[0].is_absent && !e->count))
        return refuse_unpublished(e, c, ret_error);
    if ((e->has_recent || !e->has_old) && !e->unrecorded.count)
        return ST_OK;
    edits_advise(e, &advice);
    return error_set(ret_error, ST_STALE, "nothing was undone, because %s", buf_text(&advice));
}

static enum status explain(const struct revert_request *q, struct client *c, struct buf *out, struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};
    const struct record *live;

    RETURN_IF_ERROR(records_read(&rs, c, q->base->published, q->edits->rev, ret_error));
    live = records_find_rev(&rs, rs.live_rev);
    if (live) {
        buf_append_text(out, "live: ");
        record_describe(live, out);
        buf_append_text(out, q->edits->count ? "\n" : ", which has no edits\n");
    }
    return ST_OK;
}

static void warn_of_deadline(const struct edit_base *base, struct buf *out)
{
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_shell_path(base->published, &path);
    buf_printf(out,
               "raftctl: warning: revision %" PRId64 " is not confirmed, and its automatic rollback would skip the edited files\n"
               "to keep all of it, run raftctl confirm %s\n"
               "to roll all of it back now, run raftctl undo %s\n"
               "to complete the rollback after the deadline, run raftctl undo %s --edits\n",
               base->rev, buf_text(&path), buf_text(&path), buf_text(&path));
}

static enum status add_warnings(const struct revert_request *q, struct client *c, struct buf *out, struct error *ret_error)
{
    CLEANUP(running_waves_fini) struct running_waves w = {0};

    if (q->base->edit_count)
        RETURN_IF_ERROR(running_waves_find(&w, c, q->key, ret_error));
    if (w.is_stopped)
        buf_printf(out, "raftctl: warning: %s; run raftctl rollout %s --abort\n", buf_text(&w.text), buf_text(&w.path));
    else if (buf_len(&w.directory))
        buf_printf(out, "raftctl: warning: %s; a change of its files stops that rollout\n", buf_text(&w.text));
    if (q->base->edit_count && q->base->is_unconfirmed)
        warn_of_deadline(q->base, out);
    if (q->edits->has_old) {
        buf_append_text(out, "raftctl: warning: the edits that are older than the history stay; publish again to remove those to ");
        edits_describe(q->edits, EDITS_OLD, out);
        buf_append_byte(out, '\n');
    }
    if (q->rev != q->base->rev)
        buf_printf(out,
                   "note: revision %" PRId64 " has been compacted, so a deletion or a new mode from before revision %" PRId64 " stays\n",
                   q->base->rev, q->rev);
    return ST_OK;
}

/* Without edits, only a signature that an editor's file has broken is worth a revision, and not if that would stop a rollout. */
static enum status skip_if_needless(struct revert_request *q, struct client *c, struct error *ret_error)
{
    CLEANUP(running_waves_fini) struct running_waves w = {0};
    bool is_altered = false;

    RETURN_IF_ERROR(signing_is_altered(c, q->key, q->edits->rev, &is_altered, ret_error));
    if (is_altered)
        RETURN_IF_ERROR(running_waves_find(&w, c, q->key, ret_error));
    if (!is_altered || buf_len(&w.directory))
        q->rev = q->edits->rev;
    return ST_OK;
}

static enum status revert_base(struct revert_request q, bool is_last, const char *path, struct client *c, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf explanation = {0}, warnings = {0}, redo = {0};

    q.key = q.base->prefix;
    q.rev = q.base->files_rev;
    RETURN_IF_ERROR(add_warnings(&q, c, &warnings, ret_error));
    if (!q.base->edit_count)
        RETURN_IF_ERROR(skip_if_needless(&q, c, ret_error));
    if (is_last)
        RETURN_IF_ERROR(explain(&q, c, &explanation, ret_error));
    if (!q.is_dry_run)
        buf_printf(&redo, "to redo: raftctl revert --to %" PRId64 " %s\n", q.edits->rev, path);
    q.redo = is_last ? buf_text(&redo) : NULL;
    q.explanation = buf_text(&explanation);
    q.warnings = buf_text(&warnings);
    return revert_run(&q, c, ret_error);
}

/* Each subdirectory that was published later takes a revision of its own. */
static enum status revert_bases(const struct revert_request *options, const struct edits *e, const char *path, struct client *c,
                                struct error *ret_error)
{
    struct revert_request q = *options;
    size_t last = e->base_count - 1;

    while (last && !e->bases[last].edit_count)
        last--;
    q.edits = e;
    q.waits &= e->base_count == 1;
    for (size_t i = 0; i <= last; i++) {
        q.base = &e->bases[i];
        if (q.base->edit_count || i == last)
            RETURN_IF_ERROR(revert_base(q, i == last, path, c, ret_error));
    }
    if (q.waits || !options->waits || q.is_dry_run)
        return ST_OK;
    return rollout_wait(c, e->prefix, &(struct rollout_options){.waves.answer_ns = q.wait_timeout_ns, .is_revert = true}, ret_error);
}

static enum status try_undo_edits(const struct revert_request *options, const char *path, struct client *c, struct error *ret_error)
{
    CLEANUP(edits_fini) struct edits e = {0};

    RETURN_IF_ERROR(edits_read(&e, c, options->key, 0, ret_error));
    RETURN_IF_ERROR(check_possible(&e, c, ret_error));
    return revert_bases(options, &e, path, c, ret_error);
}

enum status undo_edits(const struct revert_request *options, const char *path, struct client *c, struct error *ret_error)
{
    enum status st = ST_BUSY;

    for (unsigned i = 0; st == ST_BUSY && i < ATTEMPTS_MAX; i++)
        st = try_undo_edits(options, path, c, ret_error);
    return st;
}
