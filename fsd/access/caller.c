/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/access/caller.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/client/process.h"

#define GROUPS_USUAL 32
#define OLD_MODES_NS NS_PER_S /* from the kernel's check to its open request, at most */

bool caller_needs_checks(fuse_req_t req)
{
    return fs_of(req)->options.kernel_checks && fuse_req_ctx(req)->uid != 0;
}

void caller_read_user(fuse_req_t req, struct local_user *ret_user)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    gid_t *groups = NULL;
    int capacity, count = GROUPS_USUAL;

    do {
        capacity = count;
        free(groups);
        groups = mem_alloc((size_t)capacity * sizeof *groups);
        count = fuse_req_getgroups(req, capacity, groups);
    } while (count > capacity);
    *ret_user = (struct local_user){.uid = caller->uid,
                                    .gid = caller->gid,
                                    .groups = groups,
                                    .group_count = count > 0 ? (size_t)count : 0,
                                    .are_groups_unknown = count < 0};
}

bool caller_may_open(struct op *op, struct ino *file, int flags)
{
    int access = flags & O_ACCMODE;
    unsigned rights = (access != O_RDONLY || flags & O_TRUNC ? W_OK : 0u) | (access != O_WRONLY ? R_OK : 0u);
    CLEANUP(local_user_fini) struct local_user user = {0};
    struct stat attr;

    if (!caller_needs_checks(op->req))
        return true;
    state_fill_attr(op->fs, file, &attr);
    caller_read_user(op->req, &user);
    return modes_allow(&(struct modes){.bits = attr.st_mode, .uid = attr.st_uid, .gid = attr.st_gid}, &user, rights);
}

/* The kernel is made to ignore attributes that would change the size of pinned pages, unless the caller has no process ID. */
static bool may_have_ignored_modes(const struct op *op, const struct ino *file)
{
    return op_pid(op) && file->modes_changed_ns && ino_has_old_pin(file);
}

static bool may_have_checked_old_modes(const struct op *op, const struct ino *file)
{
    if (!file->modes_changed_ns)
        return false;
    if (may_have_ignored_modes(op, file))
        return true;
    return op->begun_ns - file->modes_changed_ns < OLD_MODES_NS || !state_is_invalidated(op->fs, file);
}

bool caller_has_lost_read_access(struct op *op, struct ino *file, int flags)
{
    uid_t owner = attr_uid(op->fs, attr_belong(file) ? &file->attributes : NULL);

    if ((flags & O_ACCMODE) == O_WRONLY || !may_have_checked_old_modes(op, file) || caller_may_open(op, file, O_RDONLY))
        return false;
    return !process_has_capability(op_pid(op), CAP_DAC_READ_SEARCH, owner) && !process_has_capability(op_pid(op), CAP_DAC_OVERRIDE, owner);
}

bool caller_has_lost_write_access(struct op *op, struct ino *file)
{
    uid_t owner = attr_uid(op->fs, attr_belong(file) ? &file->attributes : NULL);

    if (!may_have_ignored_modes(op, file) || caller_may_open(op, file, O_WRONLY))
        return false;
    return !process_has_capability(op_pid(op), CAP_DAC_OVERRIDE, owner);
}

bool caller_is_bound_by_sticky_bit(struct op *op, struct ino *dir)
{
    struct stat attr;

    if (!dir || !op->req || !caller_needs_checks(op->req))
        return false;
    state_fill_attr(op->fs, dir, &attr);
    return attr.st_mode & S_ISVTX && fuse_req_ctx(op->req)->uid != attr.st_uid;
}

bool caller_may_attach(struct op *op, struct ino *file, int flags)
{
    struct stat attr;

    state_fill_attr(op->fs, file, &attr);
    if (caller_is_bound_by_sticky_bit(op, op->parent) && fuse_req_ctx(op->req)->uid != attr.st_uid)
        return false;
    return caller_may_open(op, file, (flags & O_ACCMODE) == O_WRONLY ? O_WRONLY : O_RDWR);
}
