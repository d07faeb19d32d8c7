/* SPDX-License-Identifier: Apache-2.0 */
/* Lookup below .watch (watch_path.h). */
#include <errno.h>

#include "common/cleanup.h"
#include "fsd/client/permitted.h"
#include "fsd/tree/resolve.h"
#include "fsd/views/watch_reader.h"

/* ---- probing for keys ---- */

static struct watch_lookup *lookup_of(struct op *op)
{
    return op->own ? op->own : op_own(op, sizeof(struct watch_lookup));
}

static void on_response(struct op *op, enum status st, struct slice response);

static void send_probe(struct op *op)
{
    const struct watch_lookup *s = lookup_of(op);
    struct range_args a = {.key = buf_slice(&op->end),
                           .end = buf_slice(&op->key2),
                           .rev = s->rev,
                           .serializable = !op->linearizable,
                           .keys_only = true,
                           .limit = 1};

    op_call_range(op, &a, on_response);
}

static void on_response(struct op *op, enum status st, struct slice response)
{
    Etcdserverpb__RangeResponse *r = op_range_response(op, &st, response);

    if (st == ST_COMPACTED || (st == ST_FUTURE_REV && op->linearizable)) {
        op_fail(op, ESTALE);
    } else if (st == ST_FUTURE_REV) {
        op->linearizable = true; /* this member may be behind */
        send_probe(op);
    } else if (!r) {
        op_fail_status(op, st);
    } else if (op_is_behind(op, VIEW_PLAIN, r->header)) {
        send_probe(op);
    } else {
        lookup_of(op)->then(op, r->n_kvs > 0);
    }
}

void watch_probe(struct op *op, int64_t rev, void (*then)(struct op *op, bool exists))
{
    struct watch_lookup *s = lookup_of(op);

    s->rev = rev;
    s->then = then;
    send_probe(op);
}

/* ---- lookup ---- */

static void reply(struct op *op, enum ino_kind kind, const struct watch_path *w)
{
    CLEANUP(buf_fini) struct buf key = {0};

    watch_path_encode(w, &key);
    op_set_ino(op, ino_get(&op->fs->table, VIEW_WATCH, kind, buf_slice(&key)));
    op->ino->is_value = kind == INO_FILE && lookup_of(op)->is_value;
    op_reply_entry(op, op->ino, false);
}

static void reply_name(struct op *op, enum ino_kind kind)
{
    struct watch_path w = {WATCH_PATH_NAME, lookup_of(op)->since, buf_slice(kind == INO_DIR ? &op->end : &op->key)};

    if (w.key.len)
        reply(op, kind, &w);
    else
        op_fail(op, ENOENT); /* the empty key does not exist */
}

static void on_probed_now(struct op *op, bool exists)
{
    reply_name(op, exists ? INO_DIR : INO_FILE);
}

/* A directory that existed at the start revision is shown even if it has been removed since. */
static void on_probed_past(struct op *op, bool exists)
{
    if (exists)
        reply_name(op, INO_DIR);
    else
        watch_probe(op, 0, on_probed_now);
}

static void find(struct op *op)
{
    int64_t since = lookup_of(op)->since;
    enum permitted permitted;

    lookup_of(op)->is_value = !buf_len(&op->end);
    permitted = permitted_name(op);
    if (permitted == PERMITTED_NOTHING) {
        op_fail_status(op, ST_PERMISSION_DENIED);
        return;
    }
    if (permitted == PERMITTED_DIRECTORY || !buf_len(&op->end)) {
        reply_name(op, permitted == PERMITTED_DIRECTORY ? INO_DIR : INO_FILE);
        return;
    }
    ns_prefix_end(buf_slice(&op->end), &op->key2);
    if (since == SINCE_NOW)
        watch_probe(op, 0, on_probed_now);
    else
        watch_probe(op, since ? since : 1, on_probed_past);
}

struct ino *watch_tree_dir(struct fs *fs, struct ino *dir)
{
    struct watch_path w = watch_path_decode(ino_key(dir));

    return w.kind == WATCH_PATH_NAME ? ino_get(&fs->table, VIEW_WATCH, INO_DIR, w.key) : NULL;
}

void watch_lookup_name(struct op *op, const char *name)
{
    struct watch_path dir = watch_path_decode(ino_key(op->parent)), found = dir;
    CLEANUP(buf_fini) struct buf tree_name = {0};

    if (dir.kind == WATCH_PATH_SINCE) {
        found.kind = WATCH_PATH_NAME;
        if (watch_path_parse_revision(slice_of_text(name), &found.since))
            reply(op, INO_DIR, &found);
        else
            op_fail(op, ENOENT);
        return;
    }
    found.kind = watch_path_parse_name(slice_of_text(name), &tree_name);
    lookup_of(op)->since = dir.since;
    if (found.kind == WATCH_PATH_NAME)
        op_resolve(op, watch_tree_dir(op->fs, op->parent), buf_text(&tree_name), find);
    else if (found.kind == WATCH_PATH_EVENTS)
        reply(op, INO_FILE, &found);
    else if (dir.since == SINCE_NOW && fs_is_top(op->fs, op->parent))
        reply(op, INO_DIR, &found);
    else
        op_fail(op, ENOENT);
}
