/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/permitted.h"

#include "common/cleanup.h"
#include "fsd/client/roles.h"

#define READ_MODES 0444
#define WRITE_MODES 0222

static bool has_any(const struct fs *fs, unsigned right, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf end = {0};
    struct slice from, to;

    ns_prefix_end(prefix, &end);
    return key_permissions_next(fs->store->permissions, right, prefix, buf_slice(&end), &from, &to);
}

static bool has_all(const struct fs *fs, unsigned right, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf end = {0};

    ns_prefix_end(prefix, &end);
    return key_permissions_cover(fs->store->permissions, right, prefix, buf_slice(&end));
}

static bool has_key(const struct fs *fs, unsigned right, struct slice key)
{
    CLEANUP(buf_fini) struct buf next = {0};

    buf_append_slice(&next, key);
    buf_append_byte(&next, 0);
    return key_permissions_cover(fs->store->permissions, right, key, buf_slice(&next));
}

bool permitted_key(const struct fs *fs, struct slice key)
{
    return !fs->store->is_limited || !fs->store->permissions || has_key(fs, KEY_PERMISSION_READ, key);
}

/* Returns whether the store user may read only some keys of the mount, and the mount knows which. */
static bool has_known_limits(const struct fs *fs)
{
    return fs->store->is_limited && fs->store->permissions;
}

bool permitted_directory(const struct fs *fs, struct slice prefix)
{
    if (slice_equal(prefix, buf_slice(&fs->root)))
        return !fs->store->is_limited;
    return !has_known_limits(fs) || has_all(fs, KEY_PERMISSION_READ, prefix);
}

struct slice permitted_any_key(const struct fs *fs)
{
    CLEANUP(buf_fini) struct buf end = {0};
    struct slice first, from, to;

    fs_root_range(fs, &first, &end);
    if (!has_known_limits(fs))
        return first;
    if (!key_permissions_next(fs->store->permissions, KEY_PERMISSION_READ, first, buf_slice(&end), &from, &to))
        return first;
    return from;
}

/* Creating or removing a name writes the directory's marker or its stamp, which has the same permission. */
static bool may_write(const struct fs *fs, const struct ino *i)
{
    static const uint8_t first = 1; /* of a mount without a prefix */
    struct slice key = ino_key(i);

    return has_key(fs, KEY_PERMISSION_WRITE, key.len ? key : slice_of(&first, 1));
}

mode_t permitted_denied_modes(const struct fs *fs, const struct ino *i)
{
    bool may_read;

    if (!fs->store->permissions || !i->view->shows_tree)
        return 0;
    may_read = i->kind == INO_DIR ? has_any(fs, KEY_PERMISSION_READ, ino_key(i)) : has_key(fs, KEY_PERMISSION_READ, ino_key(i));
    return (may_read ? 0 : READ_MODES) | (may_write(fs, i) ? 0 : WRITE_MODES);
}

bool permitted_to_write(struct op *op, struct slice key, op_go_fn again)
{
    struct fs *fs = op->fs;

    if (!fs->store->permissions || has_key(fs, KEY_PERMISSION_WRITE, key))
        return true;
    if (roles_are_known(fs, op->deadline_ns - fs->options.timeout_ns))
        op_fail_denied(op, true);
    else if (!op_pause(op, again))
        op_fail_status(op, grpc_channel_is_connected(fs->channel) ? ST_TIMEOUT : ST_UNREACHABLE);
    return false;
}

bool permitted_is_partial(const struct fs *fs, struct slice prefix)
{
    if (!has_known_limits(fs) || has_all(fs, KEY_PERMISSION_READ, prefix))
        return false;
    return has_any(fs, KEY_PERMISSION_READ, prefix) || slice_equal(prefix, buf_slice(&fs->root));
}

enum permitted permitted_name(struct op *op)
{
    struct fs *fs = op->fs;
    bool may_file, may_dir;

    if (!has_known_limits(fs))
        return PERMITTED_REQUEST;
    may_file = buf_len(&op->key) && has_key(fs, KEY_PERMISSION_READ, buf_slice(&op->key));
    may_dir = buf_len(&op->end) && has_all(fs, KEY_PERMISSION_READ, buf_slice(&op->end));
    if (!may_dir && buf_len(&op->end) && has_any(fs, KEY_PERMISSION_READ, buf_slice(&op->end)))
        return PERMITTED_DIRECTORY;
    if (!may_file)
        buf_clear(&op->key);
    if (!may_dir)
        buf_clear(&op->end);
    return may_file || may_dir ? PERMITTED_REQUEST : PERMITTED_NOTHING;
}

bool permitted_next_range(struct op *op, struct slice prefix, struct slice at)
{
    CLEANUP(buf_fini) struct buf end = {0};
    struct slice from, to;
    bool has;

    ns_prefix_end(prefix, &end);
    has = key_permissions_next(op->fs->store->permissions, KEY_PERMISSION_READ, at, buf_slice(&end), &from, &to);
    if (has) { /* `at` may point into op->key or op->end */
        struct buf first = {0}, last = {0};
        buf_append_slice(&first, from);
        buf_append_slice(&last, to);
        buf_fini(&op->key);
        buf_fini(&op->end);
        op->key = first;
        op->end = last;
    }
    return has;
}

bool permitted_has_none(const struct fs *fs)
{
    struct slice from, first, last;
    CLEANUP(buf_fini) struct buf to = {0};

    fs_root_range(fs, &from, &to);
    return fs->store->permissions &&
           !key_permissions_next(fs->store->permissions, KEY_PERMISSION_READ, from, buf_slice(&to), &first, &last) &&
           !key_permissions_next(fs->store->permissions, KEY_PERMISSION_WRITE, from, buf_slice(&to), &first, &last);
}
