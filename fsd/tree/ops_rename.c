/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moving names: what stands there is read, then one transaction moves it if it still does; if not, again. The kernel's number of
 * what was moved goes with it. A key that is put over another keeps the creating revision of the one below: etcd has it so.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "fsd/access/caller.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/client/conflict.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_reads.h"
#include "fsd/tree/child_keys.h"
#include "fsd/tree/commit_txn.h"
#include "fsd/tree/rename.h"
#include "fsd/tree/resolve.h"
#include "fsd/tree/sticky.h"
#include "fsd/tree/tree.h"
#include "fsd/tree/won_name.h"

#define ATTEMPTS_MAX 100u

bool rename_exchanges(const struct op *op)
{
    return rename_of(op)->flags & RENAME_EXCHANGE;
}

/* ---- what was moved, here and in the kernel ---- */

/* The inode and the handles of one key stand for another now. */
static void move_inode(struct fs *fs, struct ino *i, const struct ino *parent, struct slice key, int64_t create_rev)
{
    i->parent_id = parent->id;
    i->named_rev = 0;
    ino_set_key(&fs->table, i, key);
    ino_set_identity(i, (struct file_identity){create_rev, i->file_id}); /* the ID comes with the attributes */
}

/* A response may have made the file look lost while the rename was in flight. */
static void move_file(struct fs *fs, struct file *f, const Mvccpb__KeyValue *kv, struct slice attributes)
{
    if (!f)
        return;
    file_set_key(&fs->table.files, f, slice_of(kv->key.data, kv->key.len));
    file_set_stored(&fs->table.files, f, (struct file_identity){kv->create_revision, attributes_file_id(attributes)}, kv->mod_revision);
    file_end_move(f, kv->mod_revision);
}

/* Sets *held to the key's file unless it has one. */
static void hold_file(struct fs *fs, struct file **held, struct slice key)
{
    struct file *f = file_find(&fs->table.files, key);

    if (*held && *held != f)
        open_file_lose(fs, f);
    if (*held || !f)
        return;
    file_ref(f);
    *held = f;
}

static void hold_files(struct op *op)
{
    hold_file(op->fs, &op->file, buf_slice(&op->key));
    hold_file(op->fs, &rename_of(op)->to_file, buf_slice(&rename_of(op)->to));
}

static void release_files(struct op *op)
{
    op_set_file(op, NULL);
    file_unref(&op->fs->table.files, rename_of(op)->to_file);
    rename_of(op)->to_file = NULL;
}

/*
 * The kernel moves the inode that it has, even if that was replaced or retired during the rename. The invalidation for that change has the
 * old name. i is the inode that has the name in raftfs, or NULL.
 */
static bool may_move_other_inode(const struct ino *i)
{
    return !i || !i->lookups || !TAILQ_EMPTY(&i->retirees);
}

/* kv: what stands at the new name; other: at the old one, after an exchange. */
static void move_state(struct op *op, const Mvccpb__KeyValue *kv, const Mvccpb__KeyValue *other)
{
    struct fs *fs = op->fs;
    struct rename *m = rename_of(op);
    struct slice key = buf_slice(&op->key), to = buf_slice(&m->to);

    hold_files(op);
    if (!other)
        open_file_remove(fs, m->to_file, to);
    for (const struct view *view = NULL; (view = view_next(view));) {
        struct ino *from = ino_find(&fs->table, view, INO_FILE, key);
        struct ino *target = other ? ino_find(&fs->table, view, INO_FILE, to) : NULL;
        if (view != op->parent->view) {
            if (from)
                state_moved_elsewhere(fs, from);
            if (target)
                state_moved_elsewhere(fs, target);
            continue;
        }
        if (target)
            ino_unlink(&fs->table, target);
        if (from)
            move_inode(fs, from, op->directory, to, kv->create_revision);
        if (may_move_other_inode(from))
            state_name_changed(fs, to);
        if (from && !m->flags && buf_len(&m->to_end))
            from->named_rev = op->rev;
        if (target)
            move_inode(fs, target, m->from_parent, key, other->create_revision);
        if (other && may_move_other_inode(target))
            state_name_changed(fs, key);
    }
    move_file(fs, op->file, kv, buf_slice(&m->attributes));
    if (other)
        move_file(fs, m->to_file, other, buf_slice(&m->other_attributes));
    /* Attributes first: a value without those of a link would say that it is none any more. */
    attr_written(fs, INO_FILE, to, buf_slice(&m->attributes), kv, kv->mod_revision, NULL);
    if (other)
        attr_written(fs, INO_FILE, key, buf_slice(&m->other_attributes), other, kv->mod_revision, NULL);
    state_committed(fs, to, kv, m->value, NULL);
    if (other)
        state_committed(fs, key, other, m->other, NULL);
}

bool rename_leaves(const struct op *op)
{
    struct slice dir = ns_parent(buf_slice(&op->key), buf_slice(&op->fs->root));

    return !rename_exchanges(op) && !slice_has_prefix(buf_slice(&rename_of(op)->to), dir);
}

bool rename_finds_room(const struct op *op, const Etcdserverpb__RangeResponse *below)
{
    struct slice prefix = buf_slice(&rename_of(op)->to_end);

    if (below->more || below->n_kvs > 1 || file_table_has_pending(&op->fs->table.files, prefix))
        return false;
    return !below->n_kvs || (!kv_size(below->kvs[0]) && slice_equal(slice_of(below->kvs[0]->key.data, below->kvs[0]->key.len), prefix));
}

/* The watch may tell of it before the answer comes. */
void rename_send(struct op *op, const char *path, op_then_fn then)
{
    if (!rename_of(op)->holds)
        watch_hold(op->fs);
    rename_of(op)->holds = true;
    rename_of(op)->received_bytes = grpc_channel_counters(op->fs->channel)->received_bytes;
    op_call(op, path, false, then);
}

static void release_watch(struct op *op)
{
    if (rename_of(op)->holds)
        watch_release(op->fs);
    rename_of(op)->holds = false;
}

static void reply_done(struct op *op)
{
    op_done(op, 0);
}

static void catch_up_and_reply(struct op *op)
{
    if (rename_of(op)->flags & RENAME_NOREPLACE)
        won_name_catch_up(op, buf_slice(rename_of(op)->has_moved_stamps ? &rename_of(op)->to_end : &rename_of(op)->to), reply_done);
    else
        reply_done(op);
}

void rename_succeed(struct op *op)
{
    release_watch(op);
    rename_await_offline_cache(op, catch_up_and_reply);
}

void rename_add_parents(struct op *op)
{
    struct rename *m = rename_of(op);
    struct slice from = ino_key(m->from_parent);
    struct buf to = {0};

    if (buf_len(&m->to_end)) {
        buf_append_slice(&to, ns_parent(buf_slice(&m->to_end), buf_slice(&op->fs->root)));
    } else { /* %value */
        buf_append_slice(&to, buf_slice(&m->to));
        buf_append_byte(&to, '/');
    }
    attr_stamp(op->fs, &op->request, from);
    if (!slice_equal(from, buf_slice(&to)))
        attr_stamp(op->fs, &op->request, buf_slice(&to));
    buf_append_slice(&op->request, buf_slice(&op->sticky.conditions));
    buf_fini(&to);
}

/* ---- one file ---- */

Etcdserverpb__TxnResponse *rename_answer(struct op *op, enum status st, struct slice answer)
{
    Etcdserverpb__TxnResponse *r = op_linearizable_txn_or_fail(op, st, answer);

    if (!r || r->succeeded)
        return r;
    rename_again(op);
    return NULL;
}

static void on_moved(struct op *op, enum status st, struct slice answer)
{
    Etcdserverpb__TxnResponse *r = rename_answer(op, st, answer);
    const Mvccpb__KeyValue *kv, *other;

    if (!r)
        return;
    kv = txn_kv(r, 2);
    other = rename_exchanges(op) ? txn_kv(r, 3) : NULL;
    if (!kv || (rename_exchanges(op) && !other)) {
        op_fail(op, EIO);
        return;
    }
    op_name_changed(op, buf_slice(&op->key), op->rev);
    op_name_changed(op, buf_slice(&rename_of(op)->to), op->rev);
    move_state(op, kv, other);
    attr_take_stamps(op->fs, r);
    rename_succeed(op);
}

/*
 * Those of from, as they are kept for what stands at key after that; to: what stands there now, or NULL. They go by its creating revision: so the
 * transaction compares that, and that nobody has changed them meanwhile.
 */
static void move_attributes(struct op *op, const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *kept, struct slice key,
                            const Mvccpb__KeyValue *to, struct buf *ret_message)
{
    struct arena *arena = &op->fs->arena;
    struct attributes_file then = {from->create_revision, from->mod_revision}, now = {to ? to->create_revision : 0, 0};
    struct attributes a = {0};
    struct buf name = {0};

    attributes_read_retained(&a, kept, kept ? attr_commit_ns(op->fs, kept) : 0, arena);
    attributes_rename(&a, &then, &now, rename_of(op)->file_id, arena, ret_message);
    txn_if_create(&op->request, key, slice_of(NULL, 0), now.create_rev);
    attributes_key(false, slice_of(from->key.data, from->key.len), &name);
    txn_if_mod(&op->request, buf_slice(&name), a.rev);
    attributes_fini(&a);
    buf_fini(&name);
}

struct names_read { /* what stands at both, and the attributes that are kept for them; NULL: nothing */
    const Mvccpb__KeyValue *from, *to, *from_attributes, *to_attributes;
};

static void require_no_directory(struct op *op, struct slice prefix)
{
    if (!prefix.len)
        return;
    ns_prefix_end(prefix, &op->key2);
    txn_if_create(&op->request, prefix, buf_slice(&op->key2), 0);
}

static void move_file_key(struct op *op, const struct names_read *n)
{
    const Mvccpb__KeyValue *from = n->from, *to = n->to;
    struct rename *m = rename_of(op);
    struct slice key = buf_slice(&op->key), target = buf_slice(&m->to);
    struct range_args after = {.key = target, .keys_only = true};

    op->renames_busy_file = m->source_rev && m->source_rev != from->mod_revision && !rename_exchanges(op);
    m->source_rev = from->mod_revision;
    blob_unref(m->value);
    blob_unref(m->other);
    m->value = blob_new(slice_of(from->value.data, from->value.len));
    m->other = rename_exchanges(op) ? blob_new(slice_of(to->value.data, to->value.len)) : NULL;
    buf_clear(&op->request);
    txn_if_mod(&op->request, key, from->mod_revision);
    if (rename_of(op)->flags) /* RENAME_NOREPLACE, RENAME_EXCHANGE */
        txn_if_mod(&op->request, target, to ? to->mod_revision : 0);
    require_no_directory(op, buf_slice(&op->end));
    require_no_directory(op, buf_slice(&m->to_end));
    move_attributes(op, from, n->from_attributes, target, to, &m->attributes);
    if (rename_exchanges(op))
        move_attributes(op, to, n->to_attributes, key, from, &m->other_attributes);
    txn_put(&op->request, TXN_THEN, target, blob_slice(m->value), from->lease);
    if (rename_exchanges(op))
        txn_put(&op->request, TXN_THEN, key, blob_slice(m->other), to->lease);
    else if (op_is_marker(op)) /* the key of %empty: the directory stays */
        txn_put(&op->request, TXN_THEN, key, slice_of(NULL, 0), 0);
    else
        txn_delete(&op->request, TXN_THEN, key, slice_of(NULL, 0));
    txn_range(&op->request, TXN_THEN, &after);
    after.key = key;
    if (rename_exchanges(op))
        txn_range(&op->request, TXN_THEN, &after);
    attr_put(&op->request, INO_FILE, target, buf_slice(&m->attributes));
    attr_put(&op->request, INO_FILE, key, buf_slice(&m->other_attributes));
    if (rename_leaves(op) && !op_is_marker(op))
        parent_marker_add_write(op);
    rename_add_parents(op);
    offline_reads_request_modes(op, target);
    if (rename_exchanges(op))
        offline_reads_request_modes(op, key);
    rename_send(op, PATH_TXN, on_moved);
}

/* ---- what stands at both names ---- */

static void take_turns(struct op *op);

/* Nothing has moved, so the calls in the directory go first. They must not wait through the pauses between attempts. */
static void yield_tree(struct op *op)
{
    release_watch(op);
    op_drop_turns(op);
    if (!conflict_pauses(op, take_turns))
        take_turns(op);
}

void rename_again(struct op *op)
{
    if (op->attempts++ >= ATTEMPTS_MAX || conflict_is_hopeless(op))
        op_fail(op, EAGAIN);
    else if (name_lock_find(&op->fs->ops->names, buf_slice(&op->key))->scope != LOCKS_KEY)
        yield_tree(op);
    else if (conflict_pauses(op, rename_read))
        release_watch(op);
    else
        rename_read(op);
}

/* A marker is no file: D's own key, as the name %empty in D, without a value. */
static const Mvccpb__KeyValue *file_kv(const Mvccpb__KeyValue *kv)
{
    return kv && !kv_is_empty_marker(kv) ? kv : NULL;
}

/* The end of the lease would delete the directory's marker, and with it the directory's mode. */
static bool leases_marker(const Mvccpb__KeyValue *file, struct slice new_key)
{
    return file->lease && slice_ends_with_slash(new_key);
}

void rename_identify(struct fs *fs, struct slice key, const Mvccpb__KeyValue *kv, const Mvccpb__KeyValue *attributes, int64_t rev)
{
    struct attributes a;
    struct file *f;

    attributes_read(&a, attributes, 0, &fs->arena);
    state_identify(fs, key, file_identity_of(file_kv(kv), &a), rev);
    f = file_find(&fs->table.files, key);
    if (f && kv)
        file_begin_move(f, kv->mod_revision);
}

static void get_names(const struct op *op, struct sticky_name ret_names[2])
{
    const struct rename *m = rename_of(op);

    ret_names[0] = (struct sticky_name){m->from_parent, buf_slice(&op->key), buf_slice(&op->end)};
    ret_names[1] = (struct sticky_name){op->directory, buf_slice(&m->to), buf_slice(&m->to_end)};
}

static void on_names_read(struct op *op, enum status st, struct slice answer)
{
    struct rename *m = rename_of(op);
    bool has_end = buf_len(&op->end), has_to_end = buf_len(&m->to_end);
    const Mvccpb__KeyValue *from, *to;
    const Mvccpb__KeyValue *from_dir, *to_dir;
    struct sticky_name names[2];
    size_t dirs;
    int denial;
    Etcdserverpb__TxnResponse *r = op_linearizable_txn_or_fail(op, st, answer);

    if (!r)
        return;
    get_names(op, names);
    denial = sticky_check(op, names, 2, r);
    dirs = 2u + has_end + has_to_end;
    if (r->n_responses < dirs + 2) {
        op_fail(op, EIO);
        return;
    }
    parent_marker_parse_reads(op, r, dirs + 2);
    rename_identify(op->fs, buf_slice(&op->key), txn_kv(r, 0), txn_kv(r, dirs), op->rev);
    rename_identify(op->fs, buf_slice(&m->to), txn_kv(r, 1), txn_kv(r, dirs + 1), op->rev);
    release_files(op);
    hold_files(op);
    from = file_kv(txn_kv(r, 0));
    to = file_kv(txn_kv(r, 1));
    from_dir = has_end ? txn_kv(r, 2) : NULL;
    to_dir = has_to_end ? txn_kv(r, 2 + has_end) : NULL;
    if (!from && !from_dir)
        op_fail(op, ENOENT);
    else if ((rename_of(op)->flags & RENAME_NOREPLACE) && (to || to_dir))
        op_fail(op, EEXIST);
    else if (rename_exchanges(op) && !to && !to_dir)
        op_fail(op, ENOENT);
    else if (denial)
        op_fail(op, denial);
    else if ((from_dir && !has_to_end) || (to_dir && !has_end))
        op_fail(op, EINVAL); /* %value is never a directory */
    else if (rename_exchanges(op) && (from_dir || to_dir))
        rename_tree(op, from_dir ? from_dir : from, to_dir ? to_dir : to);
    else if (from_dir && to_dir && !rename_finds_room(op, txn_answer(r, 2 + has_end)))
        op_fail(op, ENOTEMPTY);
    else if (from_dir && to)
        op_fail(op, to_dir ? ENOTEMPTY : ENOTDIR);
    else if (from_dir)
        rename_tree(op, from_dir, to_dir);
    else if (to_dir)
        op_fail(op, EISDIR);
    else if (leases_marker(from, buf_slice(&m->to)) || (rename_exchanges(op) && leases_marker(to, buf_slice(&op->key))))
        op_fail(op, EPERM);
    else
        move_file_key(op, &(struct names_read){from, txn_kv(r, 1), txn_kv(r, dirs), txn_kv(r, dirs + 1)});
}

void rename_read(struct op *op)
{
    struct rename *m = rename_of(op);
    struct range_args from = {.key = buf_slice(&op->key)}, to = {.key = buf_slice(&m->to)};
    struct range_args dir = {.key = buf_slice(&op->end), .keys_only = true, .limit = 1};
    struct sticky_name names[2];

    to.keys_only = !rename_exchanges(op);
    buf_clear(&op->request);
    txn_range(&op->request, TXN_THEN, &from);
    txn_range(&op->request, TXN_THEN, &to);
    if (dir.key.len) {
        ns_prefix_end(dir.key, &op->key2);
        dir.end = buf_slice(&op->key2);
        txn_range(&op->request, TXN_THEN, &dir);
    }
    dir.key = buf_slice(&m->to_end);
    if (dir.key.len) {
        ns_prefix_end(dir.key, &op->key2);
        dir.end = buf_slice(&op->key2);
        txn_range(&op->request, TXN_THEN, &dir);
    }
    attr_request(&op->request, INO_FILE, from.key, 0, false);
    attr_request(&op->request, INO_FILE, to.key, 0, false);
    if (rename_leaves(op))
        parent_marker_add_reads(op, false);
    get_names(op, names);
    sticky_add_reads(op, names, 2, false);
    op_call(op, PATH_TXN, true, on_names_read);
}

/* ---- one file, without a read ---- */

/* Returns whether the name is that of an ordinary file without handles, whose identity only a read could check. */
static bool is_simple_name(struct op *op, struct ino *dir, struct slice key, struct slice prefix)
{
    const struct ino *i = ino_find(&op->fs->table, VIEW_PLAIN, INO_FILE, key);

    if (!prefix.len || slice_ends_with_slash(key) || caller_is_bound_by_sticky_bit(op, dir) || file_find(&op->fs->table.files, key))
        return false;
    return !(i && ino_is_open(i)) && !ino_find(&op->fs->table, VIEW_LINEARIZABLE, INO_FILE, key);
}

static ProtobufCBinaryData binary_of(struct slice s)
{
    return (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)s.data, .len = s.len};
}

static Mvccpb__KeyValue kv_of(const struct ino *i)
{
    return (Mvccpb__KeyValue){.key = binary_of(ino_key(i)),
                              .value = binary_of(blob_slice(i->value)),
                              .create_revision = i->create_rev,
                              .mod_revision = i->mod_rev};
}

/* The transaction compares all that it takes from the cache, and a conflict leads to the read. Returns false if too little is cached. */
static bool move_cached_file(struct op *op)
{
    struct rename *m = rename_of(op);
    const struct ino *from = ino_find(&op->fs->table, VIEW_PLAIN, INO_FILE, buf_slice(&op->key));
    const struct ino *to = ino_find(&op->fs->table, VIEW_PLAIN, INO_FILE, buf_slice(&m->to));
    Mvccpb__KeyValue source, target, attributes;

    if (op->parent->view != VIEW_PLAIN || rename_exchanges(op) || (to && m->flags))
        return false;
    if (!from || !from->known || !from->attributes_known || !from->value || from->lease)
        return false;
    if (!is_simple_name(op, m->from_parent, buf_slice(&op->key), buf_slice(&op->end)) ||
        !is_simple_name(op, op->directory, buf_slice(&m->to), buf_slice(&m->to_end)))
        return false;
    if (rename_leaves(op) && !parent_marker_use_cache(op))
        return false;
    source = kv_of(from);
    target = to ? kv_of(to) : (Mvccpb__KeyValue){0};
    attributes = (Mvccpb__KeyValue){
        .value = binary_of(blob_slice(from->attributes.bytes)), .mod_revision = from->attributes.rev, .mod_time = from->attributes.time_ns};
    move_file_key(op, &(struct names_read){&source, &target, from->attributes.rev ? &attributes : NULL, NULL});
    return true;
}

/* ---- beginning ---- */

static void on_source_published(struct op *op, int error)
{
    op->attempts = 0;
    if (error)
        op_fail(op, error);
    else
        rename_read(op);
}

static void begin(struct op *op)
{
    struct rename *m = rename_of(op);

    hold_files(op);
    if (file_is_pending(m->to_file) && rename_of(op)->flags)
        op_fail(op, rename_of(op)->flags & RENAME_NOREPLACE ? EEXIST : EBUSY);
    else if (op->file && file_needs_commit(op->file))
        publish(op, on_source_published); /* what was only here goes to the store first */
    else if (!move_cached_file(op))
        rename_read(op);
}

/* Returns true if the op lacks the turn of its current keys, because it has waited for the rename of a directory. It then starts again. */
static bool retakes_turns(struct op *op, struct slice key)
{
    struct rename *m = rename_of(op);
    bool has_turn = op_with_turn(op->fs, key) == op;
    bool has_moved = child_keys_follow(ino_key(op->directory), buf_slice(&m->to_name), &m->to, &m->to_end);

    has_moved |= op_follow_parent(op);
    if (has_turn && !has_moved)
        return false;
    op_drop_turns(op);
    take_turns(op);
    return true;
}

static void on_second_turn(struct op *op)
{
    struct rename *m = rename_of(op);

    if (!retakes_turns(op, buf_slice(m->from_first ? &m->to : &op->key)))
        begin(op);
}

static void take_second(struct op *op)
{
    struct rename *m = rename_of(op);

    if (!retakes_turns(op, buf_slice(m->from_first ? &op->key : &m->to)))
        op_take_turn(op, buf_slice(m->from_first ? &m->to : &op->key), on_second_turn);
}

/* In the order of the keys, so that two renames never wait for each other. */
static void take_turns(struct op *op)
{
    struct rename *m = rename_of(op);

    m->from_first = slice_compare(buf_slice(&op->key), buf_slice(&m->to)) < 0;
    op_take_turn(op, buf_slice(m->from_first ? &op->key : &m->to), take_second);
}

static void on_source_resolved(struct op *op)
{
    struct rename *m = rename_of(op);

    if (!buf_len(&op->key) || !buf_len(&m->to))
        op_fail(op, EINVAL); /* the one name that no key can stand for */
    else if (slice_equal(buf_slice(&op->key), buf_slice(&m->to)))
        op_fail(op, 0);
    else
        take_turns(op);
}

static void on_target_there(struct op *op)
{
    struct rename *m = rename_of(op);

    op_follow_parent(op);
    buf_append_slice(&m->to, buf_slice(&op->key));
    buf_append_slice(&m->to_end, buf_slice(&op->end));
    buf_append_slice(&m->to_name, buf_slice(&op->resolving.name));
    op_resolve(op, m->from_parent, m->from_name, on_source_resolved);
}

static void on_target_resolved(struct op *op)
{
    op_enter(op, on_target_there);
}

static void rename_end(struct op *op)
{
    struct rename *m = rename_of(op);

    release_watch(op);
    ino_release(&op->fs->table, m->from_parent);
    free(m->from_name);
    file_unref(&op->fs->table.files, m->to_file);
    buf_fini(&m->to_name);
    buf_fini(&m->to);
    buf_fini(&m->to_end);
    buf_fini(&m->attributes);
    buf_fini(&m->other_attributes);
    blob_unref(m->value);
    blob_unref(m->other);
    buf_fini(&m->created);
    buf_fini(&m->unchecked);
}

void fs_rename(fuse_req_t req, fuse_ino_t parent_id, const char *name, fuse_ino_t newparent_id, const char *newname, unsigned int flags)
{
    struct op *op = op_changing(req, newparent_id, "rename");
    struct ino *parent = op ? ino_by_id(&op->fs->table, parent_id) : NULL;
    struct rename *m;

    if (!op)
        return;
    if (!parent || flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE)) {
        op_fail(op, parent ? EINVAL : ESTALE);
        return;
    }
    if (parent->view != op->parent->view) {
        op_fail(op, view_is_writable(parent->view) ? EXDEV : EROFS);
        return;
    }
    m = op_own(op, sizeof *m);
    m->flags = flags;
    m->file_id = attributes_new_id();
    m->from_parent = parent;
    op_set_directory(op, op->parent); /* the target's; op->parent becomes the source's */
    m->from_name = mem_text(name);
    ino_hold(parent);
    op->on_end = rename_end;
    op_resolve(op, op->parent, newname, on_target_resolved);
}
