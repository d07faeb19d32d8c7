/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl locks and locks break. The ID of a lock is the create revision of its key. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/holder_cells.h"
#include "ctl/admin/leases.h"
#include "ctl/admin/runner.h"
#include "ctl/tree/file_tree.h"
#include "fskeys/ns.h"
#include "fskeys/wait_queue.h"
#include "proto/lock_keys.h"

#define FILES_PER_REQUEST 64

/* ---- reading the queues ---- */

struct lock_entry {
    const Mvccpb__KeyValue *kv;
    bool is_fcntl, is_exclusive;
    struct slice ranges; /* as text; empty: the whole file */
    int64_t blocker_id;  /* 0: it holds the lock */
};

struct lock_reader {
    struct store_view view;
    struct key_set keys;     /* those of one queue are adjacent */
    struct lock_entry *list; /* by queue, oldest first */
    size_t count, cap;
};

static void lock_reader_fini(struct lock_reader *l)
{
    key_set_fini(&l->keys);
    free(l->list);
    store_view_fini(&l->view);
}

static void on_lock_key(void *arg, Mvccpb__KeyValue *kv)
{
    if (locked_file_of(slice_of_field(kv->key)).len)
        key_set_append(arg, kv);
}

/* The prefix of a file's lock keys also covers the files whose keys continue with a NUL. */
static void drop_other_files(struct key_set *keys, size_t first, struct slice file)
{
    size_t kept = first;

    for (size_t i = first; i < keys->count; i++)
        if (slice_equal(locked_file_of(slice_of_field(keys->list[i]->key)), file))
            keys->list[kept++] = keys->list[i];
    keys->count = kept;
}

/* Builds the prefix of the lock keys of a file, or of all files below a directory. */
static void lock_prefix(struct slice key, bool is_dir, struct buf *ret_prefix)
{
    buf_clear(ret_prefix);
    buf_append(ret_prefix, LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES);
    buf_append_slice(ret_prefix, key);
    if (!is_dir)
        buf_append_byte(ret_prefix, 0);
}

static enum status scan_locks(struct lock_reader *l, struct slice key, bool is_dir, struct error *ret_error)
{
    size_t first = l->keys.count;
    CLEANUP(buf_fini) struct buf prefix = {0};
    enum status st;

    lock_prefix(key, is_dir, &prefix);
    st = store_view_scan(&l->view,
                         &(struct store_scan){.prefix = buf_slice(&prefix), .needs_values = true, .key_fn = on_lock_key, .arg = &l->keys},
                         ret_error);
    if (!is_dir)
        drop_other_files(&l->keys, first, key);
    return st;
}

static enum status read_batch(struct lock_reader *l, Mvccpb__KeyValue *const *files, size_t count, struct error *ret_error)
{
    const Etcdserverpb__TxnResponse *r = NULL;
    CLEANUP(buf_fini) struct buf request = {0}, prefix = {0}, end = {0};

    for (size_t i = 0; i < count; i++) {
        lock_prefix(slice_of_field(files[i]->key), false, &prefix);
        ns_prefix_end(buf_slice(&prefix), &end);
        txn_range(&request, TXN_THEN,
                  &(struct range_args){.key = buf_slice(&prefix), .end = buf_slice(&end), .rev = l->view.rev, .authors = true});
    }
    RETURN_IF_ERROR(rpc_call(l->view.client, RPC_TXN, buf_slice(&request), &l->view.arena, &r, ret_error));
    for (size_t i = 0; i < count; i++) {
        size_t first = l->keys.count;

        for (size_t k = 0; txn_answer(r, i) && k < txn_answer(r, i)->n_kvs; k++)
            on_lock_key(&l->keys, txn_answer(r, i)->kvs[k]);
        drop_other_files(&l->keys, first, slice_of_field(files[i]->key));
    }
    return ST_OK;
}

/*
 * Reads the queue of each existing file, for a user who was denied the range of all queues. etcd denies that range to a user of the
 * directory. For the root directory, the range also has the locks of keys that do not start with '/'.
 */
static enum status read_each_file(struct lock_reader *l, struct slice prefix, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set files = {0};

    RETURN_IF_ERROR(key_set_scan(&files, &l->view, (struct store_scan){.prefix = prefix}, ret_error));
    for (size_t i = 0; i < files.count; i += FILES_PER_REQUEST)
        RETURN_IF_ERROR(
            read_batch(l, files.list + i, files.count - i < FILES_PER_REQUEST ? files.count - i : FILES_PER_REQUEST, ret_error));
    return ST_OK;
}

static struct slice queue_of(const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->key.data, kv->key.len - LOCK_NAME_BYTES);
}

static int compare_queues(const void *a, const void *b)
{
    return slice_compare(queue_of(*(Mvccpb__KeyValue *const *)a), queue_of(*(Mvccpb__KeyValue *const *)b));
}

static void add_entry(struct lock_reader *l, const Mvccpb__KeyValue *kv, const struct wait_queue *queue, const struct wait_queue_entry *p)
{
    const struct wait_queue_entry *blocker = wait_queue_blocker(queue, p);
    struct lock_entry e = {.kv = kv,
                           .is_fcntl = kv->key.data[queue_of(kv).len - 1] == 'p',
                           .is_exclusive = ranges_find_conflict(&p->ranges, &ALL_BYTES(RANGE_SHARED)) != NULL,
                           .blocker_id = blocker ? blocker->create_rev : 0};
    CLEANUP(buf_fini) struct buf text = {0};

    for (size_t i = 0; i < p->ranges.count; i++) {
        const struct range *r = &p->ranges.list[i];
        if (r->from || r->to != LAST_BYTE)
            buf_printf(&text, "%s%" PRIu64 "-", i ? "," : "", r->from);
        if (r->to != LAST_BYTE)
            buf_printf(&text, "%" PRIu64, r->to);
    }
    e.ranges = arena_copy(&l->view.arena, buf_slice(&text));
    l->list = mem_grow(l->list, &l->cap, l->count + 1, sizeof *l->list);
    l->list[l->count++] = e;
}

static void add_queue(struct lock_reader *l, Mvccpb__KeyValue **kvs, size_t count)
{
    struct wait_queue queue;

    wait_queue_read(&queue, &(Etcdserverpb__RangeResponse){.kvs = kvs, .n_kvs = count}, queue_of(kvs[0]));
    for (size_t i = 0; i < queue.count; i++)
        for (size_t k = 0; k < count; k++)
            if (kvs[k]->key.data == queue.list[i].key.data)
                add_entry(l, kvs[k], &queue, &queue.list[i]);
    wait_queue_fini(&queue);
}

/* A locked file may have been removed, or may not be committed yet. So a missing path can have locks, as a file or as a directory. */
static enum status scan_missing(struct lock_reader *l, const char *path, struct slice key, bool takes_dir, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf prefix = {0};
    enum status st = scan_locks(l, key, false, ret_error);

    buf_append_slice(&prefix, key);
    buf_append_byte(&prefix, '/');
    if (st == ST_OK && takes_dir)
        st = scan_locks(l, buf_slice(&prefix), true, ret_error);
    if (st != ST_OK && st != ST_PERMISSION_DENIED)
        return st;
    return l->keys.count ? ST_OK
                         : error_set(ret_error, ST_NOT_FOUND, "%s: no such file or directory; PATH is a key, not a path in a mount", path);
}

/* Reads the locks at or below a path. */
static enum status read_locks(struct lock_reader *l, const char *path, bool takes_dir, struct error *ret_error)
{
    struct entry e = {0};
    enum status st;

    RETURN_IF_ERROR(file_tree_find(&l->view, path, true, &e, ret_error));
    if (e.kind == ENTRY_DIR && !takes_dir)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: is a directory; give a file that raftctl locks lists", path);
    l->view.client->scope = e.key;
    if (e.kind == ENTRY_MISSING)
        st = scan_missing(l, path, e.key, takes_dir, ret_error);
    else /* the root also covers mounts whose prefix does not start with '/' */
        st = scan_locks(l, e.key.len > 1 ? e.key : slice_of(NULL, 0), e.kind == ENTRY_DIR, ret_error);
    if (st == ST_PERMISSION_DENIED && e.kind == ENTRY_DIR)
        st = read_each_file(l, e.key, ret_error);
    RETURN_IF_ERROR(st);
    if (l->keys.count) /* in key order, the queue of another file can lie inside a queue */
        qsort(l->keys.list, l->keys.count, sizeof(Mvccpb__KeyValue *), compare_queues);
    for (size_t first = 0, end = 0; first < l->keys.count; first = end) {
        while (end < l->keys.count && slice_equal(queue_of(l->keys.list[end]), queue_of(l->keys.list[first])))
            end++;
        add_queue(l, l->keys.list + first, end - first);
    }
    return ST_OK;
}

/* ---- list ---- */

static void add_row(struct table *t, const struct lock_entry *e)
{
    table_add_number(t, e->kv->create_revision);
    admin_add_path(t, locked_file_of(slice_of_field(e->kv->key)));
    table_add_text(t, slice_of_text(e->blocker_id ? "waiting" : "held"));
    table_add_text(t, slice_of_text(e->is_exclusive ? "exclusive" : "shared"));
    table_add_text(t, slice_of_text(e->is_fcntl ? "fcntl" : "flock"));
    table_add_text(t, e->ranges.len ? e->ranges : slice_of_text("all"));
    holder_cells_add(t, e->kv);
    admin_add_number(t, e->blocker_id);
}

static enum status list_locks(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    static const struct table_column columns[] = {{"ID", "id", true},      {"PATH", "path", false},         {"STATE", "state", false},
                                                  {"MODE", "mode", false}, {"TYPE", "type", false},         {"BYTES", "bytes", false},
                                                  HOLDER_COLUMNS,          {"WAITS FOR", "waits_for", true}};
    CLEANUP(lock_reader_fini) struct lock_reader l = {0};
    bool has_unknown = false;
    struct holder holder;
    CLEANUP(table_fini) struct table t = {0};

    store_view_init(&l.view, call->client);
    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    RETURN_IF_ERROR(read_locks(&l, a->words[0] ? a->words[0] : "/", true, ret_error));
    for (size_t i = 0; i < l.count; i++) {
        add_row(&t, &l.list[i]);
        has_unknown |= !holder_of_key(l.list[i].kv, &holder);
    }
    table_print(&t);
    if (has_unknown)
        fputs("raftctl: some holders are unknown: only raftd records them, and only for the locks of mounts\n", stderr);
    return ST_OK;
}

/* ---- break ---- */

static enum status choose_holder(const struct lock_reader *l, const struct admin_args *a, const Mvccpb__KeyValue **ret_kv,
                                 struct error *ret_error)
{
    const Mvccpb__KeyValue *found = NULL;

    for (size_t i = 0; i < l->count; i++) {
        if (l->list[i].blocker_id || (a->id && a->id != l->list[i].kv->create_revision))
            continue;
        if (found)
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s: several locks are held; choose one from raftctl locks with --id",
                             a->words[0]);
        found = l->list[i].kv;
    }
    if (!found)
        return error_set(ret_error, ST_NOT_FOUND, "%s: no lock%s is held; see raftctl locks", a->words[0], a->id ? " with this ID" : "");
    *ret_kv = found;
    return ST_OK;
}

static enum status delete_key(struct store_view *v, const Mvccpb__KeyValue *kv, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    enum status st;

    txn_delete(&request, TXN_THEN, slice_of_field(kv->key), slice_of(NULL, 0)); /* no later lock has the same key */
    st = rpc_send(v->client, RPC_TXN, buf_slice(&request), ret_error);
    return st == ST_PERMISSION_DENIED ? error_set(ret_error, st, RPC_NEEDS_ROOT_TEXT) : st;
}

/*
 * A mount with more than HOLDER_FENCES_MAX locks may not fence a write with the broken one, and nothing is known of a holder without a
 * record, as on etcd. Only the end of the session is certain to fence those.
 */
static enum status break_holder(struct store_view *v, const struct admin_args *a, const Mvccpb__KeyValue *kv, struct error *ret_error)
{
    const Etcdserverpb__LeaseTimeToLiveResponse *session = NULL;
    struct holder holder;
    bool has_keys = false;
    enum status st;

    v->client->scope = slice_of(NULL, 0); /* a denial is not about the file: the lock belongs to another user */
    RETURN_IF_ERROR(lease_read(v, kv->lease, &session, &has_keys, ret_error));
    if (!has_keys)
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "permission denied: the holder's mount has other locks, so this needs the root role");
    if (!kv->lease || (holder_of_key(kv, &holder) && session->n_keys <= HOLDER_FENCES_MAX))
        return delete_key(v, kv, ret_error);
    if (session->n_keys > 1 && !a->is_forced)
        return error_set(ret_error, ST_BUSY,
                         "%s: the holder can be fenced only by breaking all %zu locks of its mount (lease %016" PRIx64
                         " in raftctl leases); add --force to do that",
                         a->words[0], session->n_keys, (uint64_t)kv->lease);
    st = rpc_revoke_lease(v->client, kv->lease, ret_error);
    return st == ST_LEASE_NOT_FOUND ? ST_OK : st;
}

static enum status break_lock(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    const Mvccpb__KeyValue *kv = NULL;
    CLEANUP(lock_reader_fini) struct lock_reader l = {0};
    CLEANUP(buf_fini) struct buf who = {0};
    struct holder h;

    store_view_init(&l.view, call->client);
    RETURN_IF_ERROR(read_locks(&l, a->words[0], false, ret_error));
    RETURN_IF_ERROR(choose_holder(&l, a, &kv, ret_error));
    RETURN_IF_ERROR(break_holder(&l.view, a, kv, ret_error));
    if (holder_of_key(kv, &h))
        buf_printf(&who, " of process %d on %.*s", (int)h.pid, (int)h.host.len, (const char *)h.host.data);
    admin_print("%s: lock %" PRId64 "%s is broken; the process keeps running, but its writes to the mount fail", a->words[0],
                kv->create_revision, buf_text(&who));
    return ST_OK;
}

const struct command locks_command = {
    .name = "locks",
    .arguments = "[PATH]",
    .summary = "List the holders and waiters of file locks.",
    .details = "PATH is / by default.",
    .example = "raftctl locks /app",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(admin_json_rows),
    .run_fn = list_locks,
};

static const struct option_row locks_break_rows[] = {
    {"id", OPTION_NUMBER, offsetof(struct admin_args, id), "0", 0, INT64_MAX, "Break only the lock with this ID; 0 is the only holder."},
    ADMIN_SWITCH("force", is_forced, "Break all locks of the holder's mount, if the holder cannot be fenced otherwise."),
};
const struct command locks_break_command = {
    .name = "locks break",
    .arguments = "PATH",
    .summary = "Take a lock from its holder, and fence the holder's writes.",
    .details = "The next waiter gets the lock.",
    .example = "raftctl locks break /app/deploy.lock",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(locks_break_rows),
    .run_fn = break_lock,
};
