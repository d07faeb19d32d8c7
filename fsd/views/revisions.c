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

#include "fsd/client/permitted.h"
#include "fsd/tree/resolve.h"

static const char *const links[] = {"current", "oldest"};
enum { CURRENT, OLDEST, LINKS };

/* ---- is a revision there? ---- */

struct looking {
    int64_t rev; /* that is asked for */
    /* for the oldest one: it is neither before nor behind these */
    int64_t from, to;
    void (*then)(struct op *op, enum status st);
};

static struct looking *looking_of(const struct op *op)
{
    return op->own;
}

static void ask(struct op *op);

static void on_answer(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__RangeResponse *r;

    if (op_retries_future_rev(op, st)) {
        ask(op);
        return;
    }
    r = op_range_response(op, &st, answer);
    if (r && op_is_behind(op, VIEW_PLAIN, r->header)) /* the newest one has all that was done here */
        ask(op);
    else
        looking_of(op)->then(op, st);
}

/* The key itself does not matter. */
static void ask(struct op *op)
{
    struct range_args a = {.rev = looking_of(op)->rev, .serializable = !op->linearizable, .count_only = true};

    a.key = permitted_any_key(op);
    op_call_range(op, &a, on_answer);
}

/* ---- names ---- */

/* 0: no revision is called so. */
static int64_t read_revision(const char *name)
{
    int64_t rev = 0;

    if (*name == '0')
        return 0;
    for (; *name >= '0' && *name <= '9' && rev <= (INT64_MAX - 9) / 10; name++)
        rev = rev * 10 + (*name - '0');
    return *name ? 0 : rev;
}

/* Who may not read all keys may have been refused for that: then each file says for itself. */
static void on_found(struct op *op, enum status st)
{
    struct fs *fs = op->fs;

    if (st != ST_OK && st != ST_PERMISSION_DENIED) {
        if (st == ST_FUTURE_REV || st == ST_COMPACTED)
            op_fail(op, ENOENT);
        else
            op_fail_status(op, st);
        return;
    }
    op_set_ino(op, ino_get(&fs->table, ino_view_at(&fs->table, looking_of(op)->rev), INO_DIR, buf_slice(&fs->root)));
    op_reply_entry(op, op->ino, false); /* asked for anew each time: it may have been compacted */
}

static void revisions_look_up(struct op *op, const char *name)
{
    struct looking *l = op_own(op, sizeof *l);

    for (unsigned n = 0; n < LINKS; n++)
        if (strcmp(name, links[n]) == 0) {
            op_set_ino(op, ino_get(&op->fs->table, VIEW_REVISIONS, INO_FILE, slice_of_text(links[n])));
            op_reply_entry(op, op->ino, false);
            return;
        }
    l->rev = read_revision(name);
    l->then = on_found;
    if (l->rev)
        ask(op);
    else
        op_fail(op, ENOENT);
}

static void revisions_list(struct op *op, struct virtual_dir *d)
{
    for (unsigned n = 0; n < LINKS; n++)
        virtual_dir_add(d, S_IFLNK, slice_of_text(links[n]));
    virtual_dir_reply(op, d);
}

/* ---- where the links lead ---- */

static void reply_link(struct op *op, int64_t rev)
{
    char text[sizeof "9223372036854775807"];

    snprintf(text, sizeof text, "%" PRId64, rev);
    fuse_reply_readlink(op->req, text);
    op_end(op);
}

/* No answer tells which revisions are gone: so it is looked for between the first one and the newest. */
static void on_tried(struct op *op, enum status st)
{
    struct looking *l = looking_of(op);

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
    ask(op);
}

static void on_newest(struct op *op, enum status st)
{
    struct looking *l = looking_of(op);

    if (st != ST_OK) {
        op_fail_status(op, st);
    } else if (slice_equal(ino_key(op->ino), slice_of_text(links[CURRENT]))) {
        reply_link(op, op->rev);
    } else {
        l->from = l->rev = 1; /* mostly nothing was compacted, or much */
        l->to = op->rev;
        l->then = on_tried;
        ask(op);
    }
}

static void revisions_read_link(struct op *op)
{
    ((struct looking *)op_own(op, sizeof(struct looking)))->then = on_newest;
    ask(op);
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
                                            .lookup = revisions_look_up,
                                            .getattr = tree_getattr,
                                            .readlink = revisions_read_link,
                                            .open = revisions_open,
                                            .opendir = revisions_opendir,
                                            .adjust_attr = virtual_read_only_attr};
