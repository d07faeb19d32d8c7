/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a mirror: decides the layout, and creates, moves, locks and loads the state directory. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"
#include "ctl/sync/state/mirror_internal.h"

/* Only in a volume that is shared as a whole: in a directory like /tmp, another user of the group could have planted it. */
static bool is_handed_over(int fd, const struct stat *s)
{
    struct stat parent;

    return rights_are_handed_over(s) && fstatat(fd, "..", &parent, 0) == 0 && parent.st_gid == s->st_gid &&
           (parent.st_mode & (S_ISGID | S_ISVTX | S_IWGRP)) == (S_ISGID | S_IWGRP);
}

static enum status lock_state(struct mirror *m, struct error *ret_error)
{
    const char *path = buf_text(&m->state_path);
    struct stat s;

    if (buf_len(&m->state_parent)) /* it may have been removed */
        mkdir(buf_text(&m->state_parent), S_IRWXU);
    if (mkdir(path, S_IRWXU) < 0 && errno != EEXIST)
        return error_set(ret_error, ST_IO, "cannot create %s: %s; sync needs write access there, or --state-dir", path, strerror(errno));
    m->state_fd = walk_open_dir(AT_FDCWD, path);
    if (m->state_fd < 0 || fstat(m->state_fd, &s) < 0)
        return error_set(ret_error, ST_IO, "cannot open the state directory %s: %s", path, strerror(errno));
    if ((s.st_uid != geteuid() && !is_handed_over(m->state_fd, &s)) || s.st_mode & S_IWOTH)
        return error_set(ret_error, ST_IO, "%s belongs to another user, or others may write to it; run sync as its owner, or remove it",
                         path);
    if (s.st_uid == geteuid() && s.st_mode & S_IWGRP && fchmod(m->state_fd, s.st_mode & (S_ISGID | S_IRWXU)) < 0)
        return mirror_fail(m, "protect", "", ret_error);
    rights_drop_default(m->state_fd); /* the trees in it must not inherit one */
    if (flock(m->state_fd, LOCK_EX | LOCK_NB) == 0)
        return ST_OK;
    if (errno == EWOULDBLOCK)
        return error_set(ret_error, ST_BUSY, "another raftctl sync is running for %s; stop it first", buf_text(&m->path));
    return error_set(ret_error, ST_IO, "cannot lock %s: %s", path, strerror(errno));
}

/* If the manifest is missing or corrupt, the one in memory takes its place. Without one, all of DIR is foreign, and nothing is lost. */
static enum status lock_and_load_state(struct mirror *m, struct error *ret_error)
{
    RETURN_IF_ERROR(lock_state(m, ret_error));
    m->edits_due_ns = 0;
    RETURN_IF_ERROR(mirror_load(m, MIRROR_MANIFEST, &m->next, ret_error));
    if (m->next.count)
        manifest_swap(&m->current, &m->next);
    else if (m->current.count)
        RETURN_IF_ERROR(mirror_save(m, MIRROR_MANIFEST, &m->current, ret_error));
    RETURN_IF_ERROR(mirror_upgrade(m, ret_error));
    return mirror_load_machine(m, ret_error);
}

static void close_state(struct mirror *m)
{
    walk_close(fd_take(&m->state_fd));
}

static enum status open_state(struct mirror *m, struct error *ret_error)
{
    enum status st = lock_and_load_state(m, ret_error);

    if (st != ST_OK)
        close_state(m);
    return st;
}

enum status mirror_reopen(struct mirror *m, struct error *ret_error)
{
    RETURN_IF_ERROR(mirror_locate(m, ret_error));
    if (mirror_choose_state_path(m, buf_len(&m->state_parent) > 0) && mirror_is_own_state(m, AT_FDCWD, buf_text(&m->state_path)))
        return ST_OK;
    close_state(m);
    return open_state(m, ret_error);
}

/* Decides the layout as far as the local files allow. */
static void find_layout(struct mirror *m)
{
    const struct manifest *known = m->machine.phase == PHASE_IDLE ? &m->current : &m->next;
    enum layout of_dir = m->options.is_in_place ? LAYOUT_IN_PLACE : LAYOUT_EXCHANGE;
    struct stat s;

    if (lstat(buf_text(&m->path), &s) == 0)
        m->layout = S_ISDIR(s.st_mode) || (known->count && known->layout != LAYOUT_FILE) ? of_dir : LAYOUT_FILE;
    else if (known->count)
        m->layout = known->layout == LAYOUT_FILE ? LAYOUT_FILE : of_dir;
}

static enum status refuse_foreign(struct mirror *m, struct error *ret_error)
{
    if (m->layout == LAYOUT_FILE && !m->options.is_forced)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s is a file or a symbolic link that was not created by raftctl sync; name a directory or, if PATH is one file, "
                         "pass --force to replace it",
                         buf_text(&m->path));
    return m->layout == LAYOUT_EXCHANGE ? mirror_scan(m, ret_error) : ST_OK;
}

/* Nothing else can work where a container has a volume, or a read-only root. */
static void fall_back_to_in_place(struct mirror *m)
{
    bool is_mount_point = file_is_mount_point(AT_FDCWD, buf_text(&m->path));

    if (m->layout != LAYOUT_EXCHANGE || !(is_mount_point || mirror_has_read_only_parent(m)))
        return;
    m->options.is_in_place = true;
    m->layout = LAYOUT_IN_PLACE;
    log_warning("sync.in_place",
                "cannot exchange %s, so files are replaced one by one; pass --in-place, or sync to a directory below it dir=\"%s\"",
                is_mount_point ? "a mount point" : "a directory whose parent is read-only", buf_text(&m->path));
}

/* Another user who may write to --state-dir could have prepared the directory, to receive the files. */
static enum status claim_partial(const char *path, struct error *ret_error)
{
    struct stat s;

    if ((mkdir(path, S_IRWXU) < 0 && errno != EEXIST) || lstat(path, &s) < 0)
        return error_set(ret_error, ST_IO, "cannot create %s: %s", path, strerror(errno));
    if (S_ISDIR(s.st_mode) && s.st_uid == geteuid())
        return ST_OK;
    return error_set(ret_error, ST_IO, "%s was not created by this sync; remove it, or choose another --state-dir", path);
}

/* When --state-dir is added, the state directory moves there. It gets its name last, so an interrupted move continues at the next start. */
static enum status move_state(struct mirror *m, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf to = {0}, partial = {0};

    buf_append_text(&to, buf_text(&m->state_path));
    buf_printf(&partial, "%s/.partial.%s", buf_text(&m->state_parent), strrchr(buf_text(&to), '/') + 1);
    if (mirror_choose_state_path(m, false)) {
        RETURN_IF_ERROR(lock_state(m, ret_error));
        RETURN_IF_ERROR(claim_partial(buf_text(&partial), ret_error));
        if (!walk_move((struct place){AT_FDCWD, buf_text(&m->state_path)}, (struct place){AT_FDCWD, buf_text(&partial)}, &m->yield))
            return error_set(ret_error, ST_IO, "cannot move %s to --state-dir: %s", buf_text(&m->state_path), strerror(errno));
    }
    if (rename(buf_text(&partial), buf_text(&to)) < 0 && errno != ENOENT)
        return error_set(ret_error, ST_IO, "cannot create %s: %s", buf_text(&to), strerror(errno));
    close_state(m); /* after a failure, mirror_close does it */
    return ST_OK;
}

static enum status init_and_locate(struct mirror *m, const struct mirror_options *options, struct error *ret_error)
{
    char cwd[PATH_MAX];

    *m = (struct mirror){.options = *options, .state_fd = -1};
    manifest_init(&m->current);
    manifest_init(&m->next);
    manifest_init(&m->previous);
    if (*options->target != '/' && !getcwd(cwd, sizeof cwd))
        return error_set(ret_error, ST_IO, "cannot find the working directory: %s; give DIR as an absolute path", strerror(errno));
    if (*options->target != '/')
        buf_printf(&m->given, "%s/", cwd);
    buf_append_text(&m->given, options->target);
    while (buf_len(&m->given) > 1 && m->given.data[m->given.end - 1] == '/')
        m->given.end--;
    return *options->state_dir ? mirror_locate_apart(m, ret_error) : mirror_locate(m, ret_error);
}

enum status mirror_open(struct mirror *m, const struct mirror_options *options, struct error *ret_error)
{
    bool is_apart = *options->state_dir;

    RETURN_IF_ERROR(init_and_locate(m, options, ret_error));
    find_layout(m);
    fall_back_to_in_place(m);
    if (m->layout == LAYOUT_EXCHANGE)
        RETURN_IF_ERROR(mirror_check_exchange(m, ret_error));
    if (is_apart && !mirror_choose_state_path(m, true))
        RETURN_IF_ERROR(move_state(m, ret_error));
    if (!mirror_choose_state_path(m, is_apart))
        RETURN_IF_ERROR(refuse_foreign(m, ret_error)); /* leaves no state directory beside a target that is refused */
    RETURN_IF_ERROR(open_state(m, ret_error));
    find_layout(m);
    return m->current.count || machine_step(m->machine) != STEP_NONE ? ST_OK : refuse_foreign(m, ret_error);
}

void mirror_close(struct mirror *m)
{
    walk_close(m->state_fd);
    manifest_fini(&m->current);
    manifest_fini(&m->next);
    manifest_fini(&m->previous);
    buf_fini(&m->given);
    buf_fini(&m->path);
    buf_fini(&m->state_path);
    buf_fini(&m->state_parent);
    buf_fini(&m->parent);
    buf_fini(&m->name);
}

/* Opens the state directory only if another process has locked it, because any other one may be left over from earlier settings. */
static bool open_running_state(struct mirror *m)
{
    bool is_apart = *m->options.state_dir && mirror_choose_state_path(m, true);

    if (!mirror_choose_state_path(m, is_apart))
        return false;
    m->state_fd = walk_open_dir(AT_FDCWD, buf_text(&m->state_path));
    return m->state_fd >= 0 && flock(m->state_fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;
}

bool mirror_has_never_worked(const struct mirror_options *options)
{
    CLEANUP(mirror_close) struct mirror m = {.state_fd = -1};
    struct error ignored;

    if (init_and_locate(&m, options, &ignored) != ST_OK || !open_running_state(&m))
        return false;
    if (mirror_load(&m, MIRROR_MANIFEST, &m.current, &ignored) != ST_OK || mirror_load_machine(&m, &ignored) != ST_OK)
        return false;
    if (m.stored.phase != PHASE_IDLE)
        return false;
    if (!walk_exists(m.state_fd, MIRROR_MANIFEST))
        return true;
    return m.current.is_first && m.stored.needs_reload;
}
