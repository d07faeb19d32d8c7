/* SPDX-License-Identifier: Apache-2.0 */
/* The view .leases: lookup, mkdir, rmdir, and creating and removing attached files. */
#include "fsd/views/leases.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "fsd/cache/state.h"
#include "fsd/client/catch_up.h"
#include "fsd/client/history.h"
#include "fsd/tree/won_name.h"
#include "fsd/client/fence.h"
#include "fsd/client/history.h"
#include "fsd/client/local_holder.h"
#include "fsd/client/permitted.h"
#include "fsd/client/roles.h"
#include "fsd/client/watch.h"
#include "fsd/tree/resolve.h"
#include "fsd/tree/setattr.h"
#include "fsd/views/lease_modes.h"

#define TTL_DEFAULT_S 60
#define KEYS_DIRECTORY "keys/"

/* ---- inode keys ---- */

struct lease_path lease_path_of(const struct ino *i)
{
    struct slice key = ino_key(i), name, rest;
    const uint8_t *slash;

    if (!key.len || key.data[0])
        return (struct lease_path){.place = LEASES_TOP};
    slash = memchr(key.data, '/', key.len);
    name = slice_of(key.data + 1, (size_t)(slash - key.data) - 1);
    rest = slice_of(slash + 1, key.len - name.len - 2);
    if (!rest.len)
        return (struct lease_path){LEASES_ONE, name, rest};
    if (i->kind == INO_FILE)
        return (struct lease_path){LEASES_FILE, name, rest};
    return (struct lease_path){LEASES_KEYS, name, slice_of(rest.data + strlen(KEYS_DIRECTORY), rest.len - strlen(KEYS_DIRECTORY))};
}

static void file_key_of(struct slice name, const char *file, struct buf *ret_key)
{
    buf_append_byte(ret_key, 0);
    buf_append_slice(ret_key, name);
    buf_append_byte(ret_key, '/');
    buf_append_text(ret_key, file);
}

/* Returns the directory with this prefix below keys/, or the lease's own directory if directory is NULL. */
static struct ino *dir_of(struct fs *fs, struct slice name, const struct slice *directory)
{
    CLEANUP(buf_fini) struct buf key = {0};

    file_key_of(name, directory ? KEYS_DIRECTORY : "", &key);
    if (directory)
        buf_append_slice(&key, *directory);
    return ino_get(&fs->table, VIEW_LEASES, INO_DIR, buf_slice(&key));
}

static struct ino *file_of(struct fs *fs, struct slice name, const char *file)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct ino *i;

    file_key_of(name, file, &key);
    i = ino_get(&fs->table, VIEW_LEASES, INO_FILE, buf_slice(&key));
    i->size = lease_file_size(file);
    return i;
}

const struct ino *lease_file_inode(struct fs *fs, struct slice name, const char *file)
{
    CLEANUP(buf_fini) struct buf key = {0};

    file_key_of(name, file, &key);
    return ino_find(&fs->table, VIEW_LEASES, INO_FILE, buf_slice(&key));
}

/* ---- finding a lease ---- */

static void lease_op_free(struct op *op)
{
    struct lease_op *s = lease_op_of(op);

    buf_fini(&s->keys);
    if (s->dir)
        ino_release(&op->fs->table, s->dir);
}

void *lease_op_begin(struct op *op, size_t size)
{
    op->on_end = lease_op_free;
    return op_own(op, size);
}

void lease_refuse(struct op *op, const char *cause, const char *remedy)
{
    op->reason.cause = cause;
    op->reason.remedy = remedy;
    op_fail(op, EPERM);
}

void lease_op_add_key(struct lease_op *s, struct slice key)
{
    put_bytes(put_le32(buf_reserve(&s->keys, 4 + key.len), (uint32_t)key.len), key.data, key.len);
    buf_commit(&s->keys, 4 + key.len);
    s->key_count++;
}

static void on_ttl(struct op *op, enum status st, struct slice response)
{
    struct lease_op *s = lease_op_of(op);
    const Etcdserverpb__LeaseTimeToLiveResponse *r = op_decode(op, st, response, &etcdserverpb__lease_time_to_live_response__descriptor);

    if (st == ST_PERMISSION_DENIED && s->keys_denied) {
        s->keys_denied(op);
        return;
    }
    if (!r || r->ttl < 0) {
        op_fail(op, r ? ENOENT : lease_response_error(st));
        return;
    }
    s->ttl_s = r->grantedttl;
    s->remaining_s = r->ttl;
    s->key_count = 0;
    buf_clear(&s->keys);
    for (size_t i = 0; i < r->n_keys; i++)
        lease_op_add_key(s, slice_of(r->keys[i].data, r->keys[i].len));
    s->then(op);
}

static void request_ttl(struct op *op)
{
    Etcdserverpb__LeaseTimeToLiveRequest r = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;

    r.id = lease_op_of(op)->id;
    r.keys = lease_op_of(op)->wants_keys;
    op->call.expects_denial = lease_op_of(op)->keys_denied != NULL;
    op_call_message(op, PATH_LEASE_LEFT, &r.base, on_ttl);
}

void lease_fetch_keys(struct op *op, void (*then)(struct op *op))
{
    lease_op_of(op)->then = then;
    lease_op_of(op)->wants_keys = true;
    request_ttl(op);
}

/* A name key is attached to its lease, and so proves that it exists. Each further request waits for the leader, and delays a renewal. */
static void finish_finding(struct op *op)
{
    const struct lease_op *s = lease_op_of(op);

    if (s->wants_ttl || s->wants_keys || !s->has_name || !s->id)
        request_ttl(op);
    else
        s->then(op);
}

static void take_name_key(struct op *op, const Mvccpb__KeyValue *kv)
{
    lease_op_of(op)->has_name = true;
    lease_owner_decode(op->fs, kv, &lease_op_of(op)->owner);
}

/* etcd may deny a user the name keys. It then also denies that user every change of a named lease. */
static void on_names(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__RangeResponse *r = op_range_response(op, &st, response);
    const struct lease_op *s = lease_op_of(op);

    if (!r && st != ST_PERMISSION_DENIED) {
        op_fail_status(op, st);
        return;
    }
    for (size_t i = 0; r && i < r->n_kvs && !s->has_name; i++)
        if (r->kvs[i]->lease == s->id)
            take_name_key(op, r->kvs[i]);
    finish_finding(op);
}

static void on_named(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__RangeResponse *r = op_range_response(op, &st, response);

    if (!r || !r->n_kvs) {
        op_fail(op, r ? ENOENT : status_errno(st));
        return;
    }
    lease_op_of(op)->id = r->kvs[0]->lease;
    lease_op_of(op)->name_rev = r->kvs[0]->create_revision;
    take_name_key(op, r->kvs[0]);
    finish_finding(op);
}

bool lease_parse_id(struct slice name, int64_t *ret_id)
{
    uint64_t id = 0;

    for (size_t i = 0; i < name.len; i++) {
        const char *digits = "0123456789abcdef", *found = name.data[i] ? strchr(digits, tolower(name.data[i])) : NULL;
        if (!found)
            return false;
        id = id << 4 | (uint64_t)(found - digits);
    }
    *ret_id = (int64_t)id; /* 0 is invalid; IDs may be negative */
    return name.len == LEASE_ID_DIGITS;
}

bool lease_name_is_id(struct slice name)
{
    int64_t id;

    return lease_parse_id(name, &id);
}

void lease_name_key(struct slice name, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append(ret_key, LEASE_NAME_BEGIN, LEASE_NAME_BEGIN_BYTES);
    buf_append_slice(ret_key, name);
}

void lease_fetch_names(struct op *op, op_then_fn then)
{
    struct range_args a = {.key = slice_of(LEASE_NAME_BEGIN, LEASE_NAME_BEGIN_BYTES),
                           .end = slice_of(LEASE_NAMES_END, LEASE_NAME_BEGIN_BYTES),
                           .authors = true};

    op_call_range(op, &a, then);
}

void lease_find(struct op *op, struct slice name, void (*then)(struct op *op))
{
    struct lease_op *s = lease_op_of(op);
    struct range_args a = {.authors = true};

    s->then = then;
    if (lease_parse_id(name, &s->id)) {
        lease_fetch_names(op, on_names); /* a named lease has the same owner under its id */
        return;
    }
    lease_name_key(name, &op->key2);
    a.key = buf_slice(&op->key2);
    op_call_range(op, &a, on_named);
}

/* Copies the name to s->name. The length limit for keys does not cover the names in this view. */
static bool copy_name(struct op *op, struct lease_op *s, const char *name)
{
    size_t len = strlen(name);

    if (len >= sizeof s->name) {
        op_fail(op, ENAMETOOLONG);
        return false;
    }
    memcpy(s->name, name, len + 1);
    return true;
}

/* Copies a lease's name, with an ID in lower case. Each lease must have one inode, because its holders are tracked there. */
static bool copy_lease_name(struct op *op, struct lease_op *s, const char *name)
{
    int64_t id;

    if (!copy_name(op, s, name))
        return false;
    if (lease_parse_id(slice_of_text(name), &id))
        snprintf(s->name, sizeof s->name, "%016" PRIx64, (uint64_t)id);
    return true;
}

/* ---- lookup ---- */

static struct ino *plain_dir(struct fs *fs, struct slice prefix)
{
    return ino_get(&fs->table, VIEW_PLAIN, INO_DIR, prefix);
}

static void reply(struct op *op, struct ino *i)
{
    lease_modes_set_owner(op->fs, i, &lease_op_of(op)->owner);
    op_set_ino(op, i);
    op_reply_entry(op, i, false);
}

static void reply_keys_dir(struct op *op, struct ino *tree_dir)
{
    struct slice prefix = ino_key(tree_dir);
    struct slice name = lease_path_of(lease_op_of(op)->dir).name;
    struct ino *i = dir_of(op->fs, name, &prefix);

    if (i->tree_dir && i->tree_dir != tree_dir) { /* processes in the earlier directory of this name stay there */
        ino_unlink(&op->fs->table, i);
        i = dir_of(op->fs, name, &prefix);
    }
    if (!i->tree_dir)
        ino_hold(tree_dir);
    i->tree_dir = tree_dir;
    i->lease = lease_op_of(op)->id; /* for forget.c */
    lease_modes_copy(op->fs, i, tree_dir);
    op_set_ino(op, i);
    op_reply_entry(op, i, false);
}

static void find_keys_dir(struct op *op, struct slice prefix)
{
    op_set_ino(op, plain_dir(op->fs, prefix));
    op_find_attributes(op, reply_keys_dir);
}

static void reply_lease_dir(struct op *op)
{
    reply(op, dir_of(op->fs, slice_of_text(lease_op_of(op)->name), NULL));
}

static void on_file_found(struct op *op)
{
    const char *file = lease_op_of(op)->name;

    if (strcmp(file, "keys") == 0)
        find_keys_dir(op, buf_slice(&op->fs->root));
    else
        reply(op, file_of(op->fs, lease_path_of(op->parent).name, file));
}

/* Shows a file only if it is attached to the lease. Shows every directory, so that files can be created in it. */
static void on_key_found(struct op *op, struct ino *i)
{
    if (!i || (i->kind == INO_FILE && i->lease != lease_op_of(op)->id)) {
        op_fail(op, ENOENT);
    } else if (i->kind == INO_FILE) {
        open_retries_add(&op->fs->tree->lease_lookups, ino_key(i), op_pid(op), i->id, false, loop_now_ns(op->fs->loop));
        op_reply_entry(op, i, false);
    } else {
        reply_keys_dir(op, i);
    }
}

static void find_key(struct op *op)
{
    op->linearizable = true;
    switch (permitted_name(op)) {
    case PERMITTED_REQUEST:
        op_find_child(op, on_key_found);
        break;
    case PERMITTED_DIRECTORY:
        find_keys_dir(op, buf_slice(&op->end));
        break;
    case PERMITTED_NOTHING:
        roles_refresh_if_due(op->fs);
        op_fail_status(op, ST_PERMISSION_DENIED);
        break;
    }
}

static void on_keys_lease_found(struct op *op)
{
    op_resolve(op, lease_op_of(op)->dir->tree_dir, lease_op_of(op)->name, find_key);
}

static void lease_lookup(struct op *op, const char *name)
{
    struct lease_op *s = lease_op_begin(op, sizeof *s);
    struct lease_path path = lease_path_of(op->parent);

    if (!(path.place == LEASES_TOP ? copy_lease_name : copy_name)(op, s, name))
        return;
    s->dir = op->parent;
    ino_hold(s->dir);
    switch (path.place) {
    case LEASES_TOP:
        lease_find(op, slice_of_text(s->name), reply_lease_dir);
        break;
    case LEASES_ONE:
        if (strcmp(name, "keys") == 0 || lease_is_file(slice_of_text(name)))
            lease_find(op, path.name, on_file_found);
        else
            op_fail(op, ENOENT);
        break;
    default:
        lease_find(op, path.name, on_keys_lease_found);
    }
}

/* ---- granting and revoking ---- */

static void on_duplicate_revoked(struct op *op, enum status st, struct slice response)
{
    (void)st;
    (void)response;
    op_fail(op, EEXIST);
}

void lease_revoke(struct op *op, int64_t id, op_then_fn then)
{
    Etcdserverpb__LeaseRevokeRequest r = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;

    r.id = id;
    op_call_message(op, PATH_LEASE_REVOKE, &r.base, then);
}

static void on_name_created(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);

    if (!r) {
        lease_revoke_in_background(op->fs, lease_op_of(op)->id); /* no caller has learned its ID */
        op_fail_status(op, st);
    } else if (!r->succeeded) {
        lease_revoke(op, lease_op_of(op)->id, on_duplicate_revoked); /* another lease has that name */
    } else {
        op->rev = r->header ? r->header->revision : 0;
        fs_note_revision(op->fs, r->header);
        won_name_catch_up(op, slice_of(NULL, 0), reply_lease_dir);
    }
}

static void create_name_key(struct op *op, struct slice owner, op_then_fn then)
{
    const struct lease_op *s = lease_op_of(op);

    lease_name_key(slice_of_text(s->name), &op->key2);
    buf_clear(&op->request);
    txn_if_create(&op->request, buf_slice(&op->key2), slice_of(NULL, 0), 0);
    txn_put(&op->request, TXN_THEN, buf_slice(&op->key2), owner, s->id);
    op_call(op, PATH_TXN, false, then);
}

/*
 * Below cluster version 5, raftd accepts the owner record only from a user with write permission on the name key. A caller that
 * controls leases without a record can do without it.
 */
static void on_owner_recorded(struct op *op, enum status st, struct slice response)
{
    struct lease_op *s = lease_op_of(op);
    const struct fuse_ctx *caller = fuse_req_ctx(op->req);

    if (st == ST_OK)
        s->owner = (struct lease_owner){.has_local_user = true, .uid = caller->uid, .gid = caller->gid};
    if (st != ST_PERMISSION_DENIED || !lease_owner_admits(op->fs, &s->owner, caller->uid))
        on_name_created(op, st, response);
    else if (lease_name_is_id(slice_of_text(s->name)))
        reply_lease_dir(op);
    else
        create_name_key(op, slice_of(NULL, 0), on_name_created);
}

static void on_granted(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__LeaseGrantResponse *r = op_decode(op, st, response, &etcdserverpb__lease_grant_response__descriptor);
    CLEANUP(buf_fini) struct buf owner = {0};

    if (!r) {
        op_fail(op, st == ST_LEASE_EXISTS ? EEXIST : lease_response_error(st));
        return;
    }
    lease_op_of(op)->id = r->id;
    if (r->id == LEASE_KEPT) { /* txn_put cannot attach a key to this id, so it gets no owner record */
        on_owner_recorded(op, ST_PERMISSION_DENIED, response);
        return;
    }
    local_holder_describe(op->fs, fuse_req_ctx(op->req)->uid, local_holder_of_lease(op_pid(op)), &op->holder);
    lease_owner_encode(op, &owner);
    create_name_key(op, buf_slice(&owner), on_owner_recorded);
}

static void lease_mkdir(struct op *op, const char *name, mode_t mode)
{
    Etcdserverpb__LeaseGrantRequest r = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    struct lease_op *s = lease_op_begin(op, sizeof *s);

    (void)mode;
    if (lease_path_of(op->parent).place != LEASES_TOP) {
        lease_refuse(op, "a directory cannot be attached to a lease; keys/ only mirrors the directories of the tree",
                     "create the directory outside .leases first, and then the file below keys/");
        return;
    }
    if (!copy_lease_name(op, s, name))
        return;
    r.ttl = TTL_DEFAULT_S;
    if (!lease_parse_id(slice_of_text(name), &r.id)) {
        r.id = 0; /* the store chooses one */
    } else if (!r.id) {
        op_fail(op, EINVAL);
        return;
    }
    op_call_message(op, PATH_LEASE_GRANT, &r.base, on_granted);
}

/* Only the watch reports which files ended with the lease. If it is down or too slow, the plain tree lags as it does for any change. */
static void reply_when_files_are_gone(struct op *op)
{
    if (!fs_watch_is_up(op->fs) || watch_has_heard(op->fs, op->rev) || !catch_up_pause(op, op->rev, reply_when_files_are_gone))
        op_done(op, 0);
}

/* The kernel finds nothing in a removed directory that is still in use, so the next lease of this name needs another inode. */
static void on_revoked(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__LeaseRevokeResponse *r = op_decode(op, st, response, &etcdserverpb__lease_revoke_response__descriptor);

    if (!r || !r->header) {
        op_fail(op, lease_response_error(st));
        return;
    }
    op_set_ino(op, dir_of(op->fs, slice_of_text(lease_op_of(op)->name), NULL));
    ino_unlink(&op->fs->table, op->ino);
    op->rev = r->header->revision;
    fs_note_revision(op->fs, r->header);
    reply_when_files_are_gone(op);
}

static void on_lock_held(struct op *op, enum status st, struct slice response)
{
    if (op_txn_response(op, &st, response))
        lease_op_of(op)->then(op);
    else
        op_fail_status(op, st);
}

void lease_check_fence(struct op *op, void (*then)(struct op *op))
{
    if (!fence_of_op(op)) {
        then(op);
        return;
    }
    lease_op_of(op)->then = then;
    buf_clear(&op->request);
    op_call(op, PATH_TXN, false, on_lock_held);
}

static void send_revoke(struct op *op)
{
    lease_revoke(op, lease_op_of(op)->id, on_revoked);
}

static void revoke_found(struct op *op)
{
    lease_check_fence(op, send_revoke);
}

static void refuse_removal(struct op *op)
{
    lease_refuse(op, "the control files and directories of a lease cannot be removed one by one",
                 "end the lease with rmdir .leases/NAME instead of rm -r; that also deletes its files");
}

static void lease_rmdir(struct op *op, const char *name)
{
    struct lease_op *s = lease_op_begin(op, sizeof *s);

    if (lease_path_of(op->parent).place != LEASES_TOP)
        refuse_removal(op);
    else if (copy_lease_name(op, s, name))
        lease_find_owned(op, slice_of_text(s->name), fuse_req_ctx(op->req)->uid, revoke_found);
}

/* ---- attached files ---- */

struct creation {
    struct lease_op step;
    struct fuse_file_info fi;
    mode_t mode;
};

/* Authorizes a change of the file `name` in op->parent, a directory below keys/, and calls then(op). */
static void begin_key_change(struct op *op, const char *name, void (*then)(struct op *op))
{
    struct lease_op *s = lease_op_of(op);
    struct lease_path path = lease_path_of(op->parent);

    if (!copy_name(op, s, name))
        return;
    if (path.place == LEASES_KEYS)
        lease_find_owned(op, path.name, fuse_req_ctx(op->req)->uid, then);
    else
        op_fail(op, EPERM);
}

/* Hands op over to a call on the tree, which replaces op->own. */
static void leave_view(struct op *op, struct ino *tree_dir)
{
    op_set_parent(op, tree_dir);
    op_set_ino(op, NULL);
    lease_op_free(op);
    op->on_end = NULL;
}

static void create_in_tree(struct op *op, struct ino *tree_dir)
{
    const struct creation c = *(const struct creation *)op->own;

    lease_note_attach(op->fs, c.step.id, c.step.caller);
    leave_view(op, tree_dir);
    tree_create_with_lease(op, c.step.name, &c.fi, c.mode, c.step.id);
}

static void create_found(struct op *op)
{
    op_set_ino(op, op->parent->tree_dir);
    op_find_attributes(op, create_in_tree); /* for caller_may_attach */
}

static void lease_create(struct op *op, const char *name, const struct fuse_file_info *fi, mode_t mode)
{
    struct creation *c = lease_op_begin(op, sizeof *c);

    c->fi = *fi;
    c->mode = mode;
    begin_key_change(op, name, create_found);
}

static void unlink_found(struct op *op)
{
    const struct lease_op s = *lease_op_of(op);

    leave_view(op, op->parent->tree_dir);
    tree_unlink(op, s.name);
}

static void lease_unlink(struct op *op, const char *name)
{
    lease_op_begin(op, sizeof(struct lease_op));
    if (lease_path_of(op->parent).place == LEASES_KEYS)
        begin_key_change(op, name, unlink_found);
    else
        refuse_removal(op);
}

static void lease_opendir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi)
{
    virtual_dir_open(req, dir, fi, lease_list);
}

const struct view_ops leases_view_ops = {.lookup = lease_lookup,
                                         .mkdir = lease_mkdir,
                                         .create = lease_create,
                                         .unlink = lease_unlink,
                                         .rmdir = lease_rmdir,
                                         .other_change_error = EPERM,
                                         .getattr = lease_modes_getattr,
                                         .setattr = lease_touch,
                                         .readlink = virtual_readlink,
                                         .open = lease_open,
                                         .opendir = lease_opendir,
                                         .adjust_attr = lease_modes_fill};
