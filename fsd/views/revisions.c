/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The view .revisions: one directory for each revision that the store still has.
 *
 *     .revisions/N         the whole tree at revision N, read-only (past_view_ops)
 *     .revisions/current   a symbolic link to the newest revision
 *     .revisions/oldest    a symbolic link to the oldest revision that is not compacted
 *
 * Only the two links are listed.
 */
#include "fsd/views/virtual_dir.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "fsd/access/caller.h"
#include "fsd/client/permitted.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/tree/resolve.h"
#include "fsd/views/watch_path.h"

static const char *const links[] = {"current", "oldest"};
enum { CURRENT, OLDEST, LINKS };

/* ---- probing a revision ---- */

struct probe {
    int64_t rev; /* the revision to probe; 0: the newest */
    /* inclusive bounds of the search for the oldest revision */
    int64_t from, to;
    void (*then)(struct op *op, enum status st);
};

static struct probe *probe_of(const struct op *op)
{
    return op->own;
}

static void send_probe(struct op *op);

/* An outage shows only the offline cache's own revision, and no event raises that after a write outside the mount. */
static void advance_offline_cache(const struct op *op)
{
    bool is_newest = !probe_of(op)->rev || probe_of(op)->rev == op->rev;

    if (is_newest && offline_cache_awaits(op->fs, op->rev))
        watch_ask_progress(op->fs);
}

static void on_response(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__RangeResponse *r;

    if (op_retries_future_rev(op, st)) {
        send_probe(op);
        return;
    }
    r = op_range_response(op, &st, response);
    if (r && op_is_behind(op, VIEW_PLAIN, r->header)) { /* the newest revision must include this mount's own writes */
        send_probe(op);
        return;
    }
    if (r)
        advance_offline_cache(op);
    probe_of(op)->then(op, st);
}

/* Reads any key at the revision, to learn whether the store has that revision. */
static void send_probe(struct op *op)
{
    struct range_args a = {.rev = probe_of(op)->rev, .serializable = !op->linearizable, .count_only = true};

    a.key = permitted_any_key(op->fs);
    op_call_range(op, &a, on_response);
}

/* ---- lookup ---- */

/* A denial does not fail the lookup: the user may be allowed to read other keys, and each file is checked separately. */
static void on_found(struct op *op, enum status st)
{
    struct fs *fs = op->fs;

    if (st != ST_OK && st != ST_PERMISSION_DENIED) {
        const struct ino *top = ino_find_past_directory(&fs->table, probe_of(op)->rev, buf_slice(&fs->root));

        if (top)
            *ino_revision_checks(top) = (struct revision_checks){0};
        if (st == ST_FUTURE_REV || st == ST_COMPACTED)
            op_fail(op, ENOENT);
        else
            op_fail_status(op, st);
        return;
    }
    op_set_ino(op, ino_get(&fs->table, ino_view_at(&fs->table, probe_of(op)->rev), INO_DIR, buf_slice(&fs->root)));
    revision_checks_record(ino_revision_checks(op->ino), op_pid(op), loop_now_ns(fs->loop));
    op_reply_entry(op, op->ino, false); /* not cached, because the revision may be compacted */
}

/* A caller whose modes are checked (fsd/fuse/view_guard.h) never reuses a probe. */
static void look_up_revision(struct op *op)
{
    struct fs *fs = op->fs;
    struct ino *top = caller_needs_checks(op->req) ? NULL : ino_find_past_directory(&fs->table, probe_of(op)->rev, buf_slice(&fs->root));

    if (top && revision_checks_are_reusable(ino_revision_checks(top), op_pid(op), loop_now_ns(fs->loop))) {
        op_set_ino(op, top);
        op_reply_entry(op, top, false);
        return;
    }
    send_probe(op);
}

static void revisions_lookup(struct op *op, const char *name)
{
    struct probe *l = op_own(op, sizeof *l);

    for (unsigned n = 0; n < LINKS; n++)
        if (strcmp(name, links[n]) == 0) {
            op_set_ino(op, ino_get(&op->fs->table, VIEW_REVISIONS, INO_FILE, slice_of_text(links[n])));
            op_reply_entry(op, op->ino, false);
            return;
        }
    l->then = on_found;
    if (watch_path_parse_revision(slice_of_text(name), &l->rev) && l->rev)
        look_up_revision(op);
    else
        op_fail(op, ENOENT);
}

static void revisions_list(struct op *op, struct virtual_dir *d)
{
    for (unsigned n = 0; n < LINKS; n++)
        virtual_dir_add(d, S_IFLNK, slice_of_text(links[n]));
    virtual_dir_reply(op, d);
}

/* ---- readlink ---- */

static void reply_link(struct op *op, int64_t rev)
{
    char text[sizeof "9223372036854775807"];

    snprintf(text, sizeof text, "%" PRId64, rev);
    fuse_reply_readlink(op->req, text);
    op_end(op);
}

/* Continues the binary search for the oldest revision. No response of the store reports the compaction revision. */
static void on_search_step(struct op *op, enum status st)
{
    struct probe *l = probe_of(op);

    if (st == ST_COMPACTED) {
        l->from = l->rev + 1;
    } else if (st == ST_OK) {
        l->to = l->rev;
    } else {
        op_fail_status(op, st);
        return;
    }
    if (l->from >= l->to) {
        reply_link(op, l->to);
        return;
    }
    l->rev = l->from + (l->to - l->from) / 2;
    send_probe(op);
}

static void on_newest(struct op *op, enum status st)
{
    struct probe *l = probe_of(op);

    if (st != ST_OK) {
        op_fail_status(op, st);
    } else if (slice_equal(ino_key(op->ino), slice_of_text(links[CURRENT]))) {
        reply_link(op, op->rev);
    } else {
        l->from = l->rev = 1; /* try 1 first: often nothing has been compacted */
        l->to = op->rev;
        l->then = on_search_step;
        send_probe(op);
    }
}

static void revisions_readlink(struct op *op)
{
    ((struct probe *)op_own(op, sizeof(struct probe)))->then = on_newest;
    send_probe(op);
}

/* The kernel follows a symbolic link instead of opening it. */
static void revisions_open(struct op *op, const struct fuse_file_info *fi)
{
    (void)fi;
    op_fail(op, EINVAL);
}

static void revisions_opendir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi)
{
    virtual_dir_open(req, dir, fi, revisions_list);
}

const struct view_ops revisions_view_ops = {READ_ONLY_VIEW_OPS,
                                            .lookup = revisions_lookup,
                                            .getattr = tree_getattr,
                                            .readlink = revisions_readlink,
                                            .open = revisions_open,
                                            .opendir = revisions_opendir,
                                            .adjust_attr = virtual_read_only_attr};
