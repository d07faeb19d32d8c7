/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/access/caller.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/planted.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/client/process.h"
#include "fsd/offline/offline_reads.h"

#define GROUPS_USUAL 32
#define POLL_NS (20 * NS_PER_MS)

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

bool caller_is_hidden(fuse_req_t req)
{
    CLEANUP(local_user_fini) struct local_user user = {0};

    caller_read_user(req, &user);
    return user.are_groups_unknown;
}

bool caller_may_open(struct op *op, struct ino *file, int flags)
{
    int access = flags & O_ACCMODE;
    bool writes = access != O_RDONLY || flags & O_TRUNC, reads = access != O_WRONLY;
    unsigned rights = (writes ? W_OK : 0u) | (reads ? R_OK : 0u);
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
    if (!file->modes_changed_ns || PLANTED(old_mode_admits_reader))
        return false;
    if (may_have_ignored_modes(op, file))
        return true;
    return op->begun_ns - file->modes_changed_ns < OLD_MODES_NS || !state_is_invalidated(op->fs, file);
}

static bool denies_reading(struct op *op, struct ino *file)
{
    uid_t owner = attr_uid(op->fs, attr_belong(file) ? &file->attributes : NULL);

    if (caller_may_open(op, file, O_RDONLY))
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

bool caller_may_write_successor(struct op *op, const struct attributes *stored)
{
    CLEANUP(local_user_fini) struct local_user user = {0};
    struct stat attr;

    if (!caller_needs_checks(op->req))
        return true;
    attr_fill_owner(op->fs, op->ino, stored, &attr);
    caller_read_user(op->req, &user);
    if (modes_allow(&(struct modes){.bits = attr.st_mode, .uid = attr.st_uid, .gid = attr.st_gid}, &user, W_OK))
        return true;
    return process_has_capability(op_pid(op), CAP_DAC_OVERRIDE, attr.st_uid);
}

/* Only the kernel knows the supplementary groups of a caller without a process ID. */
static bool may_read_as_member(const struct op *op, struct ino *file)
{
    struct stat attr;

    state_fill_newest_attr(op->fs, file, &attr);
    return !op_pid(op) && attr.st_mode & S_IRGRP;
}

/* Returns whether the kernel may have checked an open that arrives at this time against the modes of earlier content. */
static bool may_have_checked_old_content(const struct fs *fs, const struct ino *file, int64_t at_ns)
{
    if (!notifier_has_passed(fs->teller.notifier, file->modes_notice))
        return true;
    if (at_ns - file->modes_changed_ns >= OLD_MODES_NS)
        return false;
    return !file->linked || at_ns - file->changed_ns < OLD_MODES_NS;
}

/* The kernel checks its one retry against the new modes. That retry looks like any other open, so it must arrive after the doubtful ones. */
static void retry_with_new_modes(struct op *op)
{
    int64_t now_ns = loop_now_ns(op->fs->loop);

    if (now_ns < op_expiry_ns(op) && may_have_checked_old_content(op->fs, op->ino, now_ns))
        op_pause_until(op, now_ns + POLL_NS, retry_with_new_modes);
    else
        op_fail(op, ESTALE);
}

/* A chmod also applies to the opens of a bind mount that still shows overwritten content. */
static bool has_lost_access(struct op *op, int flags)
{
    struct ino *i = op->ino;

    if ((flags & O_ACCMODE) != O_RDONLY || flags & O_TRUNC)
        return caller_has_lost_write_access(op, i);
    return attr_has_later_modes(i) && denies_reading(op, i->heir) && !may_read_as_member(op, i->heir);
}

static bool may_use(fuse_req_t req, const struct stat *dir, unsigned rights)
{
    CLEANUP(local_user_fini) struct local_user user = {0};
    pid_t pid = fuse_req_ctx(req)->pid;

    caller_read_user(req, &user);
    if (modes_allow(&(struct modes){.bits = dir->st_mode, .uid = dir->st_uid, .gid = dir->st_gid}, &user, rights))
        return true;
    return process_has_capability(pid, CAP_DAC_READ_SEARCH, dir->st_uid) || process_has_capability(pid, CAP_DAC_OVERRIDE, dir->st_uid);
}

bool caller_may_use_directory(fuse_req_t req, struct ino *dir, unsigned rights)
{
    struct stat attr;

    state_fill_attr(fs_of(req), dir, &attr);
    return may_use(req, &attr, rights);
}

static bool takes_access(const struct op *op, const struct stat *before, const struct stat *after)
{
    if (before->st_mode == after->st_mode && before->st_uid == after->st_uid && before->st_gid == after->st_gid)
        return false;
    return !may_use(op->req, after, X_OK) && may_use(op->req, before, X_OK);
}

/*
 * The kernel may have checked the path of a new file against the offline cache's older modes. A caller whom those refuse too has come
 * another way, such as through a bind mount.
 */
static bool has_lost_directory(const struct op *op)
{
    struct slice root = buf_slice(&op->fs->root), prefix = ino_key(op->ino);
    struct stat cached, newer;

    if (!caller_needs_checks(op->req) || !op->ino->view->shows_tree || !offline_reads_is_ahead(op->fs, op->ino))
        return false;
    do {
        prefix = ns_parent(prefix, root);
        if (offline_reads_find_new_modes(op->fs, prefix, &cached, &newer) && takes_access(op, &cached, &newer))
            return true;
    } while (prefix.len > root.len);
    return false;
}

bool caller_confirm_open(struct op *op, int flags)
{
    if (has_lost_access(op, flags) || has_lost_directory(op)) {
        op_fail(op, EACCES);
        return false;
    }
    if ((flags & O_ACCMODE) == O_WRONLY || !may_have_checked_old_modes(op, op->ino) || !denies_reading(op, op->ino))
        return true;
    if (!may_read_as_member(op, op->ino)) {
        op_fail(op, EACCES);
        return false;
    }
    if (!may_have_checked_old_content(op->fs, op->ino, op->begun_ns))
        return true;
    retry_with_new_modes(op);
    return false;
}

bool caller_needs_current_modes(const struct op *op)
{
    const struct ino *i = op->ino;

    if (!caller_needs_checks(op->req) || !i->retired || i->removed)
        return false;
    if (!i->view->local) /* the watch brings no attributes there */
        return true;
    return !i->heir || attr_has_later_modes(i);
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
