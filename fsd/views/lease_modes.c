/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/lease_modes.h"

#include "fsd/cache/attr_state.h"
#include "fsd/tree/setattr.h"
#include "fsd/views/leases.h"

#define SEARCH_BITS (S_IXUSR | S_IXGRP | S_IXOTH)
#define OTHERS_WRITE_BITS (S_IWGRP | S_IWOTH)

/* ---- attributes: the inodes of this view have none in the store, so their mode, uid and gid fields are free ---- */

void lease_modes_set_owner(const struct fs *fs, struct ino *i, const struct lease_owner *owner)
{
    i->attributes.uid = owner->has_local_user ? owner->uid : fs->options.uid;
    i->attributes.gid = owner->has_local_user ? owner->gid : fs->options.gid;
}

void lease_modes_copy(struct fs *fs, struct ino *i, struct ino *tree_dir)
{
    struct stat attr;

    state_fill_attr(fs, tree_dir, &attr);
    i->attributes.mode = attr.st_mode;
    i->attributes.uid = attr.st_uid;
    i->attributes.gid = attr.st_gid;
}

void lease_modes_fill(const struct fs *fs, const struct ino *i, struct stat *attr)
{
    struct lease_path path = lease_path_of(i);

    if (path.place == LEASES_TOP) {
        attr->st_mode |= S_ISVTX | (attr->st_mode & SEARCH_BITS) << 1; /* each class that may search may also write */
        virtual_restrict_root(fs, i, attr);
        return;
    }
    if (!lease_may_change(i))
        attr->st_mode &= ~(mode_t)S_IWUSR;
    attr->st_uid = i->attributes.uid;
    attr->st_gid = i->attributes.gid;
    if (path.place == LEASES_KEYS)
        attr->st_mode = S_IFDIR | i->attributes.mode;
    else if (path.place == LEASES_FILE && lease_is_hold(path.rest))
        attr->st_mode &= ~(mode_t)(S_IRWXG | S_IRWXO);
    else
        attr->st_mode &= ~(mode_t)OTHERS_WRITE_BITS;
}

static void on_tree_attributes(struct op *op, struct ino *tree_dir)
{
    lease_modes_copy(op->fs, op->parent, tree_dir);
    op_set_ino(op, op->parent);
    op_reply_attributes(op);
}

void lease_modes_getattr(struct op *op)
{
    struct ino *tree_dir = op->ino->tree_dir;

    if (!tree_dir) {
        op_reply_attributes(op);
        return;
    }
    op_set_parent(op, op->ino);
    op_set_ino(op, tree_dir);
    op_find_attributes(op, on_tree_attributes);
}
