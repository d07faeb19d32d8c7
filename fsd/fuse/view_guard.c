/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/fuse/view_guard.h"

#include <errno.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "fsd/access/caller.h"
#include "fsd/access/mode_history.h"
#include "fsd/client/store.h"
#include "fsd/view_ops.h"
#include "fsd/views/watch_path.h"

#define OPEN_FOR_EXEC 040 /* the kernel's __FMODE_EXEC among the flags of an open; open(2) cannot set it */

struct check {               /* op->own */
    struct mode_query query; /* first */
    struct saved_call call;
    unsigned rights;
    saved_call_fn next;
};

/* ---- the rules: each fills in the query and returns the rights that the call needs; 0: none ---- */

static unsigned rule_of_revision(const struct ino *i, const struct saved_call *call, struct mode_query *q)
{
    bool is_exec = call->kind == CALL_OPEN && call->fi.flags & OPEN_FOR_EXEC;

    q->key = ino_key(i);
    q->search = (struct mode_search){.question = MODES_SINCE_REV, .is_dir = i->kind == INO_DIR, .rev = i->view->rev};
    return call->kind == CALL_LOOKUP || is_exec ? X_OK : R_OK;
}

/* Following a file needs no right on the file: stat(2) shows its changes, too. watch_filter.h checks each line. */
static unsigned rule_of_watch(const struct ino *i, const struct saved_call *call, struct mode_query *q)
{
    struct watch_path w = watch_path_decode(ino_key(i));

    q->key = w.key;
    q->search = (struct mode_search){.question = MODES_LATEST, .is_dir = true};
    if (w.since != SINCE_NOW)
        q->search.rev = w.since ? w.since : 1;
    if (w.kind == WATCH_PATH_EVENTS)
        return call->kind == CALL_OPEN ? R_OK | X_OK : 0;
    if (w.kind == WATCH_PATH_SINCE || i->kind != INO_DIR)
        return 0;
    return call->kind == CALL_LOOKUP ? X_OK : R_OK;
}

/* ---- checking ---- */

static void end_check(struct op *op)
{
    struct check *c = op->own;

    mode_query_fini(op->fs, &c->query);
    saved_call_fini(&c->call);
}

static bool is_allowed(const struct op *op)
{
    const struct check *c = op->own;
    CLEANUP(local_user_fini) struct local_user user = {0};

    caller_read_user(op->req, &user);
    return mode_search_allows(&c->query.search, &user, c->rights);
}

static void fail_search(struct op *op, enum status st)
{
    if (st == ST_COMPACTED || st == ST_FUTURE_REV)
        op_fail(op, ESTALE);
    else
        op_fail_status(op, st);
}

/*
 * A file whose name is gone may have become private under another name, which the history does not tell. The minute lets a program finish
 * its read of one revision.
 */
static bool is_long_gone(const struct op *op)
{
    const struct check *c = op->own;
    const struct mode_search *s = &c->query.search;
    int64_t rev = s->is_dir ? 0 : mode_search_gone_rev(s, fuse_req_ctx(op->req)->uid);

    return rev && !recent_revisions_has(&op->fs->store->recent, rev, loop_now_ns(op->fs->loop));
}

static void on_directory_modes(struct op *op, enum status st)
{
    struct check *c = op->own;
    CLEANUP(local_user_fini) struct local_user user = {0};

    if (st != ST_OK) {
        fail_search(op, st);
        return;
    }
    caller_read_user(op->req, &user);
    if (mode_search_allows_removal(&c->query.search, &user)) {
        saved_call_resume(&c->call, op, c->next);
        return;
    }
    op->reason.cause = "the file was removed or moved after that revision";
    op->reason.remedy = "read it as root, as its owner, or as a user who may write its directory";
    op_fail(op, EACCES);
}

/* Continues the check of a file with the modes of its directory. The key of a file %empty is that directory's prefix. */
static void check_directory(struct op *op)
{
    struct mode_query *q = op->own;
    struct mode_search search = {.question = MODES_SINCE_REV, .is_dir = true, .rev = q->search.rev};
    CLEANUP(buf_fini) struct buf prefix = {0};

    buf_append_slice(&prefix, slice_ends_with_slash(q->key) ? q->key : ns_parent(q->key, buf_slice(&op->fs->root)));
    mode_query_fini(op->fs, q);
    buf_clear(&op->key);
    *q = (struct mode_query){.search = search, .key = buf_slice(&prefix), .needs_new_head = true};
    mode_query_start(op, on_directory_modes);
}

static void on_modes(struct op *op, enum status st)
{
    struct check *c = op->own;

    if (st != ST_OK)
        fail_search(op, st);
    else if (!is_allowed(op))
        op_fail(op, EACCES);
    else if (is_long_gone(op))
        check_directory(op);
    else
        saved_call_resume(&c->call, op, c->next);
}

/* The kernel checks no mode for these namespaces, which ls(1) reads for every file. raftfs stores nothing in them. */
static bool is_unchecked_xattr(const char *name)
{
    return slice_has_prefix(slice_of_text(name), slice_of_text("security.")) ||
           slice_has_prefix(slice_of_text(name), slice_of_text("system."));
}

static bool is_exempt(const struct saved_call *call)
{
    return call->kind == CALL_GETXATTR && is_unchecked_xattr(call->name);
}

void view_guard_check(fuse_req_t req, struct saved_call *call, saved_call_fn next)
{
    struct fs *fs = fs_of(req);
    const struct ino *i = caller_needs_checks(req) ? ino_by_id(&fs->table, call->id) : NULL;
    struct mode_query query;
    unsigned rights = 0;
    struct check *c;
    struct op *op;

    if (i && view_checks_lookups(fs, i->view) && !is_exempt(call)) {
        query = (struct mode_query){.needs_new_head = true};
        rights = i->view->rev ? rule_of_revision(i, call, &query) : rule_of_watch(i, call, &query);
    }
    if (!rights) {
        next(req, call);
        return;
    }
    op = op_new(fs, req, "permission check");
    if (!op)
        return;
    c = op_own(op, sizeof *c);
    *c = (struct check){.query = query, .rights = rights, .next = next};
    saved_call_init(&c->call, call);
    op->on_end = end_check;
    mode_query_start(op, on_modes);
}
