/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/revert_checks.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/config/rollback_history.h"
#include "ctl/rollout/hosts/publication.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/sign/signing.h"
#include "ctl/tree/path.h"
#include "ctl/tree/path_history.h"
#include "ctl/tree/undo_leases.h"
#include "proto/attributes.h"

/* ---- one revision ---- */

/* Appends the first file that has changed again since the revision, if there is one. */
static void describe_outdated(const struct undo *u, struct buf *out)
{
    size_t count = 0;

    for (size_t i = 0; i < u->count; i++) {
        int64_t rev;
        if (!undo_is_outdated(u, &u->list[i], &rev) || count++)
            continue;
        key_to_path(u->list[i].key, out);
        if (rev)
            buf_printf(out, " was changed again by revision %" PRId64, rev);
        else
            buf_append_text(out, " was removed later");
    }
    if (count > 1)
        buf_printf(out, ", and %zu more", count - 1);
}

/* Advises --force only if the hosts would accept its result. */
static enum status refuse(struct undo *u, struct client *c, const char *problem, const char *effect, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf broken = {0}, path = {0}, return_advice = {0};
    CLEANUP(changes_fini) struct changes ch = {0};
    bool was_altered = false;

    undo_build(u, true, &ch);
    RETURN_IF_ERROR(signing_find_broken(&ch, c, &broken, ret_error));
    if (!buf_len(&broken))
        return error_set(ret_error, ST_STALE, "%s: nothing was reverted; use --force to %s", problem, effect);
    key_to_shell_path(buf_slice(&broken), &path);
    RETURN_IF_ERROR(signing_is_altered(c, buf_slice(&broken), u->rev - 1, &was_altered, ret_error));
    if (!was_altered) /* otherwise that revision may be the middle of a save */
        buf_printf(&return_advice, ", or raftctl revert --to %" PRId64 " %s", u->rev - 1, buf_text(&path));
    return error_set(ret_error, ST_STALE,
                     "%s: nothing was reverted. The directory is signed, so hosts accept only a whole version: run raftctl undo %s "
                     "--edits after an edit, the same without --edits for the previous publication%s",
                     problem, buf_text(&path), buf_text(&return_advice));
}

static enum status read_one(struct undo *u, const struct revert_request *q, struct client *c, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf problem = {0};
    bool is_rollback = false;

    RETURN_IF_ERROR(undo_read(u, c, q->key, q->rev, ret_error));
    if (!u->count)
        RETURN_IF_ERROR(path_check_not_denied(c, q->key, ret_error));
    if (!u->count)
        return error_set(ret_error, ST_NOT_FOUND,
                         "revision %" PRId64 " changed nothing at that path; raftctl log lists the revisions that did", q->rev);
    if (q->is_forced)
        return undo_check_leases(u, c, ret_error);
    RETURN_IF_ERROR(rollback_history_find(c, q->key, q->rev, &is_rollback, ret_error));
    if (is_rollback) {
        buf_printf(&problem, "revision %" PRId64 " is the rollback of a publication that failed or was not confirmed", q->rev);
        return refuse(u, c, buf_text(&problem), "restore the publication", ret_error);
    }
    RETURN_IF_ERROR(undo_check_leases(u, c, ret_error));
    RETURN_IF_ERROR(undo_forget_expired(u, c, ret_error));
    describe_outdated(u, &problem);
    if (!buf_len(&problem))
        return ST_OK;
    return refuse(u, c, buf_text(&problem),
                  "overwrite the later changes. To take back a save, which is several revisions, find the last one before it with raftctl "
                  "log, and run raftctl revert --to REVISION FILE",
                  ret_error);
}

/* ---- all revisions since one ---- */

/* A mistyped revision must not delete the whole directory. */
static enum status read_since(struct undo *u, const struct revert_request *q, struct client *c, int64_t rev, int64_t current_rev,
                              struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing then = {0};

    RETURN_IF_ERROR(undo_read_since(u, c, q->key, rev, current_rev, ret_error));
    if (!u->count)
        RETURN_IF_ERROR(path_check_not_denied(c, q->key, ret_error));
    if (q->is_forced || key_set_find(u->before, q->key) || key_set_has_prefix(u->before, u->top) || !u->count)
        return ST_OK;
    RETURN_IF_ERROR(listing_read(&then, c, u->top, rev, ret_error));
    if (!listing_has_files(&then))
        return error_set(ret_error, ST_NOT_FOUND,
                         "that path did not exist in revision %" PRId64 ", so nothing was reverted; use --force to delete it", rev);
    return ST_OK;
}

/* Raises *last_rev to the mod revision that a key has at `rev`. A user may have permission for only the file, or only the directory. */
static enum status read_mod_rev(struct client *c, struct slice key, int64_t rev, int64_t *last_rev, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    enum status st;

    key_set_init(&k);
    k.rev = rev;
    k.is_keys_only = true;
    st = key_set_read(&k, c, key, slice_of(NULL, 0), ret_error);
    if (k.count && k.list[0]->mod_revision > *last_rev)
        *last_rev = k.list[0]->mod_revision;
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

/* Finds the oldest revision that is not compacted, by bisection. */
static enum status find_oldest(const struct revert_request *q, struct client *c, struct slice top, int64_t current_rev, int64_t *ret_rev,
                               struct error *ret_error)
{
    int64_t compacted = q->rev, readable = current_rev, ignored = 0;

    while (compacted + 1 < readable) {
        int64_t middle = compacted + (readable - compacted) / 2;
        enum status st = read_mod_rev(c, top, middle, &ignored, ret_error);
        if (st == ST_OK)
            st = read_mod_rev(c, q->key, middle, &ignored, ret_error);
        if (st == ST_OK)
            readable = middle;
        else if (st == ST_COMPACTED)
            compacted = middle;
        else
            return st;
    }
    *ret_rev = readable;
    return ST_OK;
}

/* Finds the last write to the path up to `rev`, or 0 if it did not exist. */
static enum status find_last_write(const struct revert_request *q, struct client *c, struct slice top, int64_t rev, int64_t *ret_rev,
                                   struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf attributes = {0};
    CLEANUP(listing_fini) struct listing l = {0};
    enum status st = listing_read(&l, c, top, rev, ret_error);

    if (st != ST_OK && st != ST_PERMISSION_DENIED)
        return st;
    *ret_rev = st == ST_OK && listing_has_files(&l) ? l.version.changed_rev : 0;
    RETURN_IF_ERROR(read_mod_rev(c, q->key, rev, ret_rev, ret_error));
    if (!*ret_rev)
        return ST_OK;
    attributes_key(false, q->key, &attributes);
    return read_mod_rev(c, buf_slice(&attributes), rev, ret_rev, ret_error);
}

/* A compaction keeps the files that were current at its revision. If none was written after the wanted revision, they are the wanted ones. */
static enum status read_since_compacted(struct undo *u, const struct revert_request *q, struct client *c, int64_t current_rev,
                                        struct error *ret_error)
{
    int64_t oldest = 0, written = 0;

    RETURN_IF_ERROR(find_oldest(q, c, u->top, current_rev, &oldest, ret_error));
    RETURN_IF_ERROR(find_last_write(q, c, u->top, oldest, &written, ret_error));
    if ((!written || written > q->rev) && q->undone_rev)
        return error_set(ret_error, ST_COMPACTED,
                         "cannot undo revision %" PRId64 ": the publication before it has been compacted; publish the old files again",
                         q->undone_rev);
    if (!written || written > q->rev)
        return error_set(ret_error, ST_COMPACTED,
                         "cannot revert to revision %" PRId64 ": it has been compacted, and the path was changed before revision %" PRId64
                         ", the oldest one left. Revert to that one, run raftctl undo PATH for the previous publication or with --edits "
                         "for the live one, or publish the "
                         "old files again",
                         q->rev, oldest);
    fprintf(stderr,
            "note: revision %" PRId64 " has been compacted, so its files are taken from revision %" PRId64
            "; none was written in between, but a key that an etcd client deleted then stays deleted\n",
            q->rev, oldest);
    undo_fini(u);
    return read_since(u, q, c, oldest, current_rev, ret_error);
}

enum status revert_read(struct undo *u, const struct revert_request *q, struct client *c, int64_t current_rev, struct error *ret_error)
{
    enum status st = q->is_to ? read_since(u, q, c, q->rev, current_rev, ret_error) : read_one(u, q, c, ret_error);

    if (st != ST_COMPACTED)
        return st;
    if (q->is_to)
        return read_since_compacted(u, q, c, current_rev, ret_error);
    return error_set(ret_error, st,
                     "cannot revert revision %" PRId64
                     ": the history before it has been compacted; publish the old files again, or take them from a backup",
                     q->rev);
}

/* ---- rollouts in waves ---- */

static enum status refer_to_abort(const struct revert_request *q, struct running_waves *w, struct error *ret_error)
{
    if (q->waits)
        return error_set(ret_error, ST_BUSY, "%s, so nothing was reverted; run raftctl rollout %s --abort , and repeat this command",
                         buf_text(&w->text), buf_text(&w->path));
    fprintf(stderr, "raftctl: warning: %s; run raftctl rollout %s --abort\n", buf_text(&w->text), buf_text(&w->path));
    return ST_OK;
}

/*
 * A candidate has no revision, so the newest line of raftctl log is the last good change. Without --wait, every release has let a revert
 * end the waves, and scripts rely on that.
 */
enum status revert_check_waves(const struct revert_request *q, const struct changes *ch, struct client *c, struct error *ret_error)
{
    CLEANUP(running_waves_fini) struct running_waves w = {0};
    CLEANUP(publication_fini) struct publication changed = {0};

    if (q->is_to || q->is_forced)
        return ST_OK;
    RETURN_IF_ERROR(running_waves_find(&w, c, ch->directory, ret_error));
    if (!buf_len(&w.directory))
        return ST_OK;
    publication_of_changes(&changed, ch);
    if (!changed.count || !publication_touches(&changed, buf_slice(&w.directory)))
        return ST_OK;
    if (w.is_stopped)
        return refer_to_abort(q, &w, ret_error);
    buf_printf(&w.text, ". Revision %" PRId64 " is an earlier change", q->rev);
    if (q->waits)
        return error_set(ret_error, ST_BUSY, "%s, so nothing was reverted; to stop the rollout, run raftctl undo %s", buf_text(&w.text),
                         buf_text(&w.path));
    fprintf(stderr, "raftctl: warning: %s, and reverting it also stops the rollout; raftctl undo %s would stop only that\n",
            buf_text(&w.text), buf_text(&w.path));
    return ST_OK;
}
