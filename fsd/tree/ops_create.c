/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Making directories, files and symbolic links. A mode or an owner that is not the default is written by the same transaction: at no time does
 * anybody see the name without it.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "fsd/access/caller.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/client/permitted.h"
#include "fsd/tree/inheritance.h"
#include "fsd/tree/late_open.h"
#include "fsd/tree/resolve.h"
#include "fsd/tree/staging.h"
#include "fsd/tree/tree.h"
#include "fsd/tree/won_name.h"

#define MARKER_ATTEMPTS_MAX 100u /* each but the first means that another client has removed or made the marker */

static struct opening *opening_of(const struct op *op)
{
    return op->own;
}

/* What is to be made: 0, or why not. */
static int begin_making(struct op *op, mode_t mode)
{
    opening_of(op)->mode = mode;
    return mode & (S_ISUID | S_ISGID) ? EPERM : 0;
}

static void add_group(const struct op *op, struct attributes_change *c)
{
    const struct fs_options *o = &op->fs->options;
    const struct opening *made = opening_of(op);
    bool is_inherited = made->group_source == GROUP_OF_DIRECTORY;

    c->gid = is_inherited ? made->directory_gid : fuse_req_ctx(op->req)->gid;
    if (is_inherited || (made->group_source == GROUP_OF_CALLER && c->gid != o->gid && !o->one_gid))
        c->set |= ATTRIBUTE_GID;
}

/* The message that keeps them; empty: they are the defaults. */
static void attributes_to_make(const struct op *op, struct buf *ret_message)
{
    const struct fs_options *o = &op->fs->options;
    const struct fuse_ctx *caller = fuse_req_ctx(op->req);
    struct attributes_change c = {.mode = opening_of(op)->mode, .uid = caller->uid};
    struct attributes_file file = {.create_rev = opening_of(op)->marker_rev};
    mode_t usual = S_ISDIR(c.mode) ? DIR_MODE_DEFAULT : FILE_MODE_DEFAULT;

    c.set = ((c.mode & 07777) != usual ? ATTRIBUTE_MODE : 0u) | (c.uid != o->uid && !o->one_uid ? ATTRIBUTE_UID : 0u);
    add_group(op, &c);
    buf_clear(ret_message);
    if (c.set || file.create_rev)
        INVARIANT(attributes_change(NULL, &c, &file, &op->fs->arena, ret_message) == 0);
    if (file.create_rev) /* all files that a marker holds share its create revision */
        attributes_set_file_id(ret_message, opening_of(op)->marker_id);
}

/* Adds them to the transaction that makes key. */
static void put_attributes(struct op *op, enum ino_kind kind, struct slice key)
{
    struct buf message = {0};

    attributes_to_make(op, &message);
    if (buf_len(&message))
        attr_put(&op->request, kind, key, buf_slice(&message));
    buf_fini(&message);
}

/* kv: what was made. */
static void note_attributes(struct op *op, enum ino_kind kind, struct slice key, const Mvccpb__KeyValue *kv)
{
    struct buf message = {0};

    attributes_to_make(op, &message);
    attr_written(op->fs, kind, key, buf_slice(&message), kv, op->rev, op->ino);
    buf_fini(&message);
}

static void reply_entry(struct op *op)
{
    op_reply_entry(op, op->ino, op->ino->known);
}

static void reply_invalidated_entry(struct op *op)
{
    op_after_invalidation(op, reply_entry);
}

/* For the kernel it is what it was made as, though somebody may put something else there before it has heard. */
static void reply_made_entry(struct op *op)
{
    fs_count_lookup(op->fs, op->ino);
    op->is_counted = true;
    won_name_catch_up(op, ino_key(op->ino), reply_invalidated_entry);
}

/* ---- directories ---- */

static void make_dir(struct op *op);

/*
 * The stamp of a directory stays if an etcd client or a lease deletes the last key. It would give the new directory the old one's
 * identity, and a transaction cannot delete and put a key. So the first attempt then only deletes the stamp.
 */
static void require_no_stamp(struct op *op, struct slice prefix, struct slice end)
{
    struct buf stamp = {0}, cleanup = {0};

    attributes_stamp_key(prefix, &stamp);
    txn_if_create(&op->request, buf_slice(&stamp), slice_of(NULL, 0), 0);
    txn_if_there(&cleanup, buf_slice(&stamp));
    txn_if_create(&cleanup, prefix, end, 0);
    txn_delete(&cleanup, TXN_THEN, buf_slice(&stamp), slice_of(NULL, 0));
    txn_nest(&op->request, TXN_ELSE, buf_slice(&cleanup));
    buf_fini(&stamp);
    buf_fini(&cleanup);
}

static bool has_deleted_stamp(const Etcdserverpb__TxnResponse *r)
{
    return r->n_responses && r->responses[0]->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN &&
           r->responses[0]->response_txn->succeeded;
}

static void on_dir_made(struct op *op, enum status st, struct slice answer)
{
    struct fs *fs = op->fs;
    Etcdserverpb__TxnResponse *r = op_linearizable_txn_or_fail(op, st, answer);
    struct dir_keys made;
    struct ino *dir;

    if (!r)
        return;
    if (!r->succeeded && (has_deleted_stamp(r) || (op_is_marker(op) && !op->attempts++))) {
        make_dir(op);
        return;
    }
    if (!r->succeeded) {
        op_fail(op, EEXIST);
        return;
    }
    op_name_changed(op, buf_slice(&op->end), op->rev);
    dir = ino_find(&fs->table, op->parent->view, INO_DIR, buf_slice(&op->end));
    if (dir && dir->identity.seen.rev && dir->identity.seen.rev < op->rev)
        state_directory_replaced(fs, dir);
    dir = ino_get(&fs->table, op->parent->view, INO_DIR, buf_slice(&op->end));
    op_set_ino(op, dir);
    made = dir_keys_of(op->rev, op->rev, txn_kv(r, 2));
    made.is_made = true;
    dir_identity_update(&dir->identity, &made);
    dir->known = dir->marked = state_is_fresh(fs, dir->view, buf_slice(&op->end), op->rev);
    dir->create_rev = op->rev;
    dir->empty_rev = opening_of(op)->mode & (S_IRWXG | S_IRWXO) ? 0 : op->rev; /* cp -a sets the final mode last */
    dir->creator_pid = op_pid(op);
    dir->create_time_ns = txn_kv(r, 2) ? attr_commit_ns(fs, txn_kv(r, 2)) : 0;
    note_attributes(op, INO_DIR, buf_slice(&op->end), txn_kv(r, 2));
    attr_take_stamps(fs, r);
    reply_made_entry(op);
}

/* Exactly one caller in the cluster wins: the transaction holds only if nothing stands there, file or directory. */
static void make_dir(struct op *op)
{
    struct slice marker = buf_slice(&op->end);

    if (file_is_pending(op->file)) {
        op_fail(op, EEXIST);
        return;
    }
    buf_clear(&op->request);
    ns_prefix_end(marker, &op->key2);
    if (buf_len(&op->key))
        op_if_no_file(op);
    txn_if_create(&op->request, marker, buf_slice(&op->key2), 0);
    require_no_stamp(op, marker, buf_slice(&op->key2));
    txn_put(&op->request, TXN_THEN, marker, slice_of(NULL, 0), 0);
    attr_stamp_as(&op->request, marker, true); /* so that its own entries are newer, whatever clock tells their time */
    attr_stamp(op->fs, &op->request, ino_key(op->parent));
    put_attributes(op, INO_DIR, marker);
    op_call(op, PATH_TXN, false, on_dir_made);
}

static void make_dir_in_turn(struct op *op)
{
    op_take_name(op, make_dir);
}

static void inherit_for_dir(struct op *op)
{
    inheritance_take(op, make_dir_in_turn);
}

static void on_dir_resolved(struct op *op)
{
    if (!buf_len(&op->end))
        op_fail(op, EINVAL); /* %value is never a directory */
    else
        op_enter(op, inherit_for_dir);
}

void tree_mkdir(struct op *op, const char *name, mode_t mode)
{
    int error;

    op_own(op, sizeof(struct opening));
    error = begin_making(op, S_IFDIR | (mode & 07777));
    if (error)
        op_fail(op, error);
    else
        op_resolve(op, op->parent, name, on_dir_resolved);
}

/* ---- files ---- */

static bool is_exclusive(const struct op *op)
{
    return !opening_of(op)->wants_handle || (opening_of(op)->fi.flags & O_EXCL);
}

static void open_made(struct op *op)
{
    op_open(op, true);
}

static void reply_made(struct op *op)
{
    if (!opening_of(op)->wants_handle)
        reply_made_entry(op);
    else if (is_exclusive(op))
        won_name_catch_up(op, ino_key(op->ino), open_made);
    else
        open_made(op);
}

static void make_file(struct op *op);
static void on_found(struct op *op, struct ino *i);

/*
 * The key of %empty is the marker of its directory, and is no file while it is empty. Attributes name the create revision of their key, so
 * the transaction has to know it. Returns true, and notes the revision, if kv is still no file but is not what the transaction expected.
 */
static bool has_other_marker(struct op *op, const Mvccpb__KeyValue *kv)
{
    int64_t rev = kv ? kv->create_revision : 0;

    if ((kv && kv_size(kv)) || rev == opening_of(op)->marker_rev)
        return false;
    opening_of(op)->marker_rev = rev;
    opening_of(op)->marker_id = attributes_new_id();
    return true;
}

static void on_file_made(struct op *op, enum status st, struct slice answer)
{
    struct fs *fs = op->fs;
    Etcdserverpb__TxnResponse *r = op_linearizable_txn_or_fail(op, st, answer);
    const Mvccpb__KeyValue *kv;
    struct file_identity made;
    struct blob *value;

    if (!r)
        return;
    if (!r->succeeded && op_is_marker(op) && has_other_marker(op, txn_kv(r, 0))) {
        if (op->attempts++ < MARKER_ATTEMPTS_MAX)
            make_file(op);
        else
            op_fail(op, EAGAIN);
        return;
    }
    if (!r->succeeded && !is_exclusive(op)) { /* somebody was faster: that is the one to open */
        op->linearizable = true;
        op_find_child(op, on_found);
        return;
    }
    kv = r->succeeded ? txn_kv(r, 1) : NULL;
    if (!kv) {
        op_fail(op, r->succeeded ? EIO : EEXIST);
        return;
    }
    op_name_changed(op, buf_slice(&op->key), op->rev);
    made = (struct file_identity){kv->create_revision, opening_of(op)->marker_rev ? opening_of(op)->marker_id : 0};
    state_identify(fs, buf_slice(&op->key), made, op->rev);
    op_set_ino(op, ino_get(&fs->table, op->parent->view, INO_FILE, buf_slice(&op->key)));
    op_set_ino(op, state_take(fs, op->ino, kv, true, op->rev));
    value = blob_new(blob_slice(opening_of(op)->target));
    state_committed(fs, buf_slice(&op->key), kv, value, op->ino);
    blob_unref(value);
    note_attributes(op, INO_FILE, buf_slice(&op->key), kv);
    attr_take_stamps(fs, r);
    if (attr_is_link(op->ino) != S_ISLNK(opening_of(op)->mode)) {
        op_fail(op, EIO); /* the answer contradicts itself */
        return;
    }
    opening_of(op)->fi.flags &= ~O_TRUNC; /* there is nothing to empty */
    opening_of(op)->made = true;
    reply_made(op);
}

/* As make_dir. */
static void make_file(struct op *op)
{
    struct range_args kv = {.key = buf_slice(&op->key), .keys_only = true};

    buf_clear(&op->request);
    txn_if_create(&op->request, kv.key, slice_of(NULL, 0), opening_of(op)->marker_rev);
    if (opening_of(op)->marker_rev)
        txn_if_value(&op->request, kv.key, slice_of(NULL, 0));
    if (buf_len(&op->end)) {
        ns_prefix_end(buf_slice(&op->end), &op->key2);
        txn_if_create(&op->request, buf_slice(&op->end), buf_slice(&op->key2), 0);
    }
    txn_put(&op->request, TXN_THEN, kv.key, blob_slice(opening_of(op)->target), opening_of(op)->lease);
    txn_range(&op->request, TXN_THEN, &kv);
    put_attributes(op, INO_FILE, kv.key);
    attr_stamp(op->fs, &op->request, ino_key(op->parent));
    if (op_is_marker(op))
        txn_range(&op->request, TXN_ELSE, &(struct range_args){.key = kv.key});
    op_call(op, PATH_TXN, false, on_file_made);
}

static void open_pending(struct op *op)
{
    op_set_ino(op, op_pending_ino(op, op->file));
    if (opening_of(op)->is_creator && !is_exclusive(op) && !opening_of(op)->lease && buf_len(&op->end))
        op->ino->named_rev = op->rev;
    op_open(op, true);
}

/* What is there goes over to the lease as it is: who registers again takes the place of who he was before. */
static void on_attached(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__TxnResponse *r = op_linearizable_txn_or_fail(op, st, answer);

    if (!r)
        return;
    op->linearizable = true;
    op_find_child(op, on_found); /* with its new revision; or somebody was faster */
}

static void attach(struct op *op, const struct ino *i)
{
    buf_clear(&op->request);
    txn_if_mod(&op->request, buf_slice(&op->key), i->mod_rev);
    txn_attach(&op->request, buf_slice(&op->key), opening_of(op)->lease);
    op_call(op, PATH_TXN, false, on_attached);
}

static void make_pending(struct op *op)
{
    struct file *f = open_file_create(op->fs, buf_slice(&op->key), op->rev);

    opening_of(op)->is_creator = true;
    op_set_file(op, f);
    file_unref(&op->fs->table.files, f);
    attributes_to_make(op, &f->attributes);
    attr_await_entry(op->fs, ino_key(op->parent));
    op_name_changed(op, buf_slice(&op->key), 0);
    open_pending(op);
}

/*
 * The kernel has just looked the name up, and the commit checks it in the store. The watch may have reported a file since. An inode of an
 * earlier file would share the pending one.
 */
static bool may_delay_create(struct op *op)
{
    const struct fs_options *o = &op->fs->options;

    for (const struct view *view = NULL; (view = view_next(view));) {
        const struct ino *i = ino_find(&op->fs->table, view, INO_FILE, buf_slice(&op->key));
        if (i && i->create_rev)
            return false;
    }
    return opening_of(op)->is_staged && o->commit == COMMIT_CLOSE && o->batch_copies;
}

/*
 * What is opened to be written anew is not in the store before its first write, or the end of the handle: then `echo v > f` is one
 * revision. Anything else is there from now on.
 */
static void on_found(struct op *op, struct ino *i)
{
    int flags = opening_of(op)->fi.flags;

    if (!i) /* the watch may lag, and the inode of a removed file below .linearizable/ would share the new file */
        state_absent(op->fs, VIEW_LINEARIZABLE, buf_slice(&op->key), slice_of(NULL, 0), op->rev);
    if (i && i->kind == INO_DIR) {
        op_fail(op, EISDIR);
    } else if (i && attr_is_link(i)) {
        op_fail(op, ESTALE); /* the kernel did not know of it: it looks the name up again, and follows */
    } else if (i && opening_of(op)->lease && !caller_may_attach(op, i, flags)) {
        op_fail(op, EACCES);
    } else if (i && opening_of(op)->lease && i->lease != opening_of(op)->lease) {
        attach(op, i);
    } else if (i) {
        op_open(op, true);
    } else if ((flags & O_TRUNC) && (flags & O_ACCMODE) != O_RDONLY) {
        make_pending(op);
    } else {
        op->attempts = 0;
        make_file(op);
    }
}

static void make(struct op *op)
{
    struct opening *o = opening_of(op);

    o->is_staged = o->wants_handle && !o->lease && !op_is_marker(op) && buf_len(&op->end) &&
                   staging_applies(op, o->fi.flags, o->mode);
    if (file_is_pending(op->file) && is_exclusive(op)) {
        op_fail(op, EEXIST);
    } else if (file_is_pending(op->file) && opening_of(op)->lease) {
        op_set_ino(op, op_pending_ino(op, op->file));
        if (caller_may_attach(op, op->ino, opening_of(op)->fi.flags))
            open_pending(op);
        else
            op_fail(op, EACCES);
    } else if (file_is_pending(op->file)) {
        open_pending(op);
    } else if (may_delay_create(op)) {
        make_pending(op);
    } else if (is_exclusive(op)) {
        make_file(op);
    } else if (known_name_is_absent(op)) {
        on_found(op, NULL);
    } else {
        op_find_child(op, on_found);
    }
}

static void make_in_turn(struct op *op)
{
    op_take_name(op, make);
}

static void inherit_for_file(struct op *op)
{
    inheritance_take(op, make_in_turn);
}

static void on_file_resolved(struct op *op)
{
    if (!buf_len(&op->key))
        op_fail(op, EINVAL); /* the one name that no key can stand for */
    else if (opening_of(op)->lease && op_is_marker(op))
        op_fail(op, EPERM); /* the end of the lease would delete the directory's marker, and with it the directory's mode */
    else if (!opening_of(op)->wants_handle || !opening_changes(opening_of(op)->fi.flags) ||
             permitted_to_write(op, buf_slice(&op->key), on_file_resolved))
        op_enter(op, inherit_for_file);
}

void tree_create(struct op *op, const char *name, const struct fuse_file_info *fi, mode_t mode)
{
    tree_create_with_lease(op, name, fi, mode, 0);
}

void tree_create_with_lease(struct op *op, const char *name, const struct fuse_file_info *fi, mode_t mode, int64_t lease)
{
    int error;

    *(struct opening *)op_own(op, sizeof(struct opening)) = (struct opening){.fi = *fi, .wants_handle = true, .lease = lease};
    error = begin_making(op, S_IFREG | (mode & 07777));
    if (error)
        op_fail(op, error);
    else
        op_resolve(op, op->parent, name, on_file_resolved);
}

void fs_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev)
{
    struct op *op = op_changing(req, parent, "mknod");

    (void)rdev;
    if (!op)
        return;
    op_own(op, sizeof(struct opening));
    if (!S_ISREG(mode) || begin_making(op, mode))
        op_fail(op, EPERM); /* no devices, FIFOs, sockets */
    else
        op_resolve(op, op->parent, name, on_file_resolved);
}

/* ---- symbolic links: files that hold their target ---- */

static void release_target(struct op *op)
{
    blob_unref(opening_of(op)->target);
}

void fs_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    struct op *op = op_changing(req, parent, "symlink");

    if (!op)
        return;
    *(struct opening *)op_own(op, sizeof(struct opening)) =
        (struct opening){.mode = S_IFLNK | 0777, .target = blob_new(slice_of_text(target))};
    op->on_end = release_target;
    op_resolve(op, op->parent, name, on_file_resolved);
}

/* ---- what the store has no place for ---- */

void fs_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent, const char *name)
{
    struct failed_call call = {.uid = fuse_req_ctx(req)->uid,
                               .operation = "link",
                               .ino = ino_by_id(&fs_of(req)->table, ino),
                               .error = EPERM,
                               .reason = {.cause = "raftfs does not support hard links", .remedy = "use a symbolic link or a copy"}};

    (void)parent;
    (void)name;
    failures_record(fs_of(req), &call);
    fuse_reply_err(req, EPERM);
}
