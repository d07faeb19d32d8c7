/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/inheritance.h"

#include "fsd/cache/attr_state.h"
#include "fsd/client/watch.h"
#include "fsd/tree/setattr.h"
#include "fsd/tree/tree.h"

/* Uses the stored group, so that the option gid of this mount does not reach the others. */
static void inherit(struct op *op)
{
    const struct attributes *a = &op->parent->attributes;
    struct opening *o = op->own;

    if (attr_belong(op->parent) && a->set & ATTRIBUTE_MODE && a->mode & S_ISGID) {
        o->mode |= S_ISDIR(o->mode) ? S_ISGID : 0;
        o->group_source = a->set & ATTRIBUTE_GID ? GROUP_OF_DIRECTORY : GROUP_DEFAULT;
        o->directory_gid = a->gid;
    }
    o->after_inheritance(op);
}

static void on_directory_read(struct op *op, struct ino *)
{
    op_set_ino(op, NULL);
    inherit(op);
}

/* Where nothing is cached, the kernel has just looked the directory up. */
static bool has_current_mode(const struct fs *fs, const struct ino *dir)
{
    if (!dir->attributes_rev)
        return false;
    return dir->attributes_known || !dir->view->local || !fs_watch_is_up(fs);
}

void inheritance_take(struct op *op, op_go_fn go)
{
    ((struct opening *)op->own)->after_inheritance = go;
    if (has_current_mode(op->fs, op->parent)) {
        inherit(op);
        return;
    }
    op_set_ino(op, op->parent);
    op_find_attributes(op, on_directory_read);
}
