/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/lease_owner.h"

#include <errno.h>
#include <unistd.h>

#include "common/codec.h"
#include "fsd/client/identity.h"
#include "fsd/client/permitted.h"
#include "fsd/client/roles.h"
#include "fsd/views/leases.h"
#include "proto/attributes.pb-c.h"

/* ---- the record ---- */

static uint64_t mount_id(const struct fs *fs)
{
    return (uint64_t)fs->mounted_ns + (uint64_t)getpid();
}

/* Cuts a user name as raftd does in author records. */
static struct slice stored_name(struct slice name)
{
    return slice_of(name.data, name.len < AUTHOR_NAME_BYTES_MAX ? name.len : AUTHOR_NAME_BYTES_MAX);
}

void lease_owner_encode(const struct op *op, struct buf *out)
{
    Raftfs__LeaseOwner record = RAFTFS__LEASE_OWNER__INIT;
    Raftfs__Owner uid = RAFTFS__OWNER__INIT, gid = RAFTFS__OWNER__INIT;
    struct slice user = stored_name(slice_of_text(identity_name(op->fs)));

    uid.id = fuse_req_ctx(op->req)->uid;
    gid.id = fuse_req_ctx(op->req)->gid;
    record.uid = &uid;
    record.gid = &gid;
    record.store_user = (ProtobufCBinaryData){.len = user.len, .data = (uint8_t *)(uintptr_t)user.data};
    record.mount = mount_id(op->fs);
    buf_commit(out, raftfs__lease_owner__pack(&record, buf_reserve(out, raftfs__lease_owner__get_packed_size(&record))));
}

static void set_store_user(struct lease_owner *owner, ProtobufCBinaryData user)
{
    struct slice name = stored_name(slice_of(user.data, user.len));

    owner->store_user_len = name.len;
    put_bytes(owner->store_user, name.data, name.len);
}

static void take_author(struct lease_owner *owner, const Mvccpb__KeyValue *kv)
{
    if (kv->author && kv->author->who_case == MVCCPB__AUTHOR__WHO_USER)
        set_store_user(owner, kv->author->user);
}

void lease_owner_decode(struct fs *fs, const Mvccpb__KeyValue *name_key, struct lease_owner *ret_owner)
{
    const Raftfs__LeaseOwner *record = raftfs__lease_owner__unpack(&fs->arena.allocator, name_key->value.len, name_key->value.data);

    *ret_owner = (struct lease_owner){0};
    take_author(ret_owner, name_key);
    if (!record || !record->uid || !record->gid)
        return;
    ret_owner->has_local_user = true;
    ret_owner->uid = record->uid->id;
    ret_owner->gid = record->gid->id;
    ret_owner->is_this_mount = record->mount == mount_id(fs);
    if (!name_key->author)
        set_store_user(ret_owner, record->store_user);
}

/* ---- authorization ---- */

bool lease_owner_admits(const struct fs *fs, const struct lease_owner *owner, uid_t uid)
{
    if (uid == 0)
        return true;
    if (owner->has_local_user)
        return uid == owner->uid;
    return uid == getuid() || uid == fs->options.uid;
}

/* A mount that does not know its store user or that user's roles leaves the decision to the store. */
static bool checks_store_user(const struct fs *fs)
{
    return identity_has_name(fs) && fs->store->permissions && !roles_include_root(fs);
}

/* The root role may have been granted a moment ago, so the rights are fetched again before a refusal. */
static void check_store_user(struct op *op)
{
    struct fs *fs = op->fs;
    const struct lease_op *s = lease_op_of(op);
    struct slice owner = slice_of(s->owner.store_user, s->owner.store_user_len);

    if (!owner.len || !checks_store_user(fs) || slice_equal(owner, stored_name(slice_of_text(identity_name(fs)))))
        s->authorized(op);
    else if (roles_are_known(fs, op->deadline_ns - fs->options.timeout_ns))
        op_fail(op, EACCES);
    else if (!op_pause(op, check_store_user))
        op_fail(op, ETIMEDOUT);
}

static void on_lock_key(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__RangeResponse *r = op_range_or_fail(op, st, response);

    if (!r)
        return;
    if (r->n_kvs)
        take_author(&lease_op_of(op)->owner, r->kvs[0]);
    check_store_user(op);
}

/* A lock session belongs to the author of its lock keys. Any other lease without a name needs write permission on its keys, as in etcd. */
static void check_keys(struct op *op)
{
    struct reader keys = reader_of(buf_slice(&lease_op_of(op)->keys));

    while (reader_left(&keys)) {
        uint32_t len = read_le32(&keys);
        struct slice key = read_slice(&keys, len);
        if (lease_is_lock_key(key)) {
            op_call_range(op, &(struct range_args){.key = key, .keys_only = true, .authors = true}, on_lock_key);
            return;
        }
        if (key.len && key.data[0] && !permitted_to_write(op, key, check_keys))
            return;
    }
    lease_op_of(op)->authorized(op);
}

static void check_local_user(struct op *op)
{
    const struct lease_op *s = lease_op_of(op);

    if (!lease_owner_admits(op->fs, &s->owner, s->caller))
        op_fail(op, EACCES);
    else if (!s->has_name && checks_store_user(op->fs))
        lease_fetch_keys(op, check_keys);
    else
        check_store_user(op);
}

void lease_find_owned(struct op *op, struct slice name, uid_t uid, void (*then)(struct op *op))
{
    struct lease_op *s = lease_op_of(op);

    s->caller = uid;
    s->authorized = then;
    lease_find(op, name, check_local_user);
}
