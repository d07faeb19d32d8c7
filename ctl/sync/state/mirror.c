/* SPDX-License-Identifier: Apache-2.0 */
/* The files of the state directory: manifests, the phase of a switch, and what has been discarded. */
#include "ctl/sync/state/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "ctl/sync/state/mirror_internal.h"

#define PARTIAL "next.tmp"
#define RELOAD "reload"
#define TRASH "trash"

/* The name of the next version's manifest is the phase, so a later phase needs no free space. An interrupted switch is reverted. */
static const char *const phase_files[] = {[PHASE_REWINDING] = "rewinding",
                                          [PHASE_SWITCHING] = "switching",
                                          [PHASE_RELOADING] = "reloading",
                                          [PHASE_COMMITTING] = MIRROR_COMMITTING,
                                          [PHASE_REVERTING] = "switching"};

enum status mirror_fail(struct mirror *m, const char *what, const char *name, struct error *ret_error)
{
    const char *reason = strerror(errno);

    m->was_disk_full |= errno == ENOSPC || errno == EDQUOT;
    return error_set(ret_error, ST_IO, "cannot %s %s/%.300s: %s", what, buf_text(&m->state_path), name, reason);
}

const char *mirror_dir(struct mirror *m)
{
    return buf_text(m->layout == LAYOUT_FILE ? &m->parent : &m->path);
}

bool mirror_is_shared(const struct mirror *m)
{
    return m->layout == LAYOUT_IN_PLACE || m->layout == LAYOUT_FILE;
}

bool mirror_hides(const struct mirror *m)
{
    return !buf_len(&m->state_parent);
}

static int create_file(const struct mirror *m, const char *name)
{
    return openat(m->state_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
}

static bool write_file(const struct mirror *m, const char *name, struct slice bytes, bool flushes)
{
    int fd = create_file(m, name);
    bool is_ok = fd >= 0 && file_write_all(fd, bytes.data, bytes.len) && (!flushes || fsync(fd) == 0);

    return fd >= 0 && close(fd) == 0 && is_ok;
}

enum status mirror_write(struct mirror *m, const char *name, struct slice bytes, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = -1;
    char partial[NAME_MAX];

    snprintf(partial, sizeof partial, "%s.tmp", name);
    fd = create_file(m, partial);
    if (fd < 0 || !file_write_all(fd, bytes.data, bytes.len) || fsync(fd) < 0 || renameat(m->state_fd, partial, m->state_fd, name) < 0 ||
        fsync(m->state_fd) < 0)
        return mirror_fail(m, "write", name, ret_error);
    return ST_OK;
}

bool mirror_read_manifest(int dir_fd, const char *name, struct manifest *ret_manifest)
{
    CLEANUP(close_cleanup) int fd = walk_open_file(dir_fd, name);
    CLEANUP(buf_fini) struct buf bytes = {0};

    if (fd < 0)
        return errno == ENOENT;
    if (!file_read_all(fd, SIZE_MAX, &bytes))
        return false;
    manifest_decode(ret_manifest, buf_slice(&bytes));
    return true;
}

enum status mirror_load(struct mirror *m, const char *name, struct manifest *ret_manifest, struct error *ret_error)
{
    manifest_clear(ret_manifest);
    return mirror_read_manifest(m->state_fd, name, ret_manifest) ? ST_OK : mirror_fail(m, "read", name, ret_error);
}

static enum status save(struct mirror *m, const char *name, const struct manifest *manifest, bool flushes, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf bytes = {0};

    manifest_encode(manifest, &bytes);
    if (!write_file(m, PARTIAL, buf_slice(&bytes), flushes) || renameat(m->state_fd, PARTIAL, m->state_fd, name) < 0)
        return mirror_fail(m, "write", name, ret_error);
    return ST_OK;
}

enum status mirror_save(struct mirror *m, const char *name, const struct manifest *manifest, struct error *ret_error)
{
    return save(m, name, manifest, true, ret_error);
}

void mirror_cache(struct mirror *m, const char *name, const struct manifest *manifest)
{
    struct error ignored;

    (void)save(m, name, manifest, false, &ignored);
}

int64_t mirror_get_time_ns(const struct mirror *m, const char *name)
{
    struct stat s;

    return fstatat(m->state_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0 ? file_identity_of(&s).mtime_ns : 0;
}

void mirror_set_time(const struct mirror *m, const char *name, int64_t time_ns)
{
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = time_ns / NS_PER_S, .tv_nsec = time_ns % NS_PER_S}};

    utimensat(m->state_fd, name, times, AT_SYMLINK_NOFOLLOW);
}

static enum status store_phase(struct mirror *m, struct error *ret_error)
{
    const char *from = phase_files[m->stored.phase], *to = phase_files[m->machine.phase];
    bool is_committed = m->stored.phase == PHASE_COMMITTING;

    if (!from && m->machine.phase == PHASE_REWINDING)
        from = MIRROR_REWIND;
    if (!from)
        return m->machine.phase == PHASE_SWITCHING ? mirror_save(m, to, &m->next, ret_error) : ST_OK;
    if (!to && is_committed && m->next.is_none && unlinkat(m->state_fd, MIRROR_MANIFEST, 0) < 0 && errno != ENOENT)
        return mirror_fail(m, "remove", MIRROR_MANIFEST, ret_error);
    if (!to && is_committed && !m->next.is_none)
        to = MIRROR_MANIFEST;
    if ((to ? renameat(m->state_fd, from, m->state_fd, to) : unlinkat(m->state_fd, from, 0)) < 0)
        return mirror_fail(m, "update", from, ret_error);
    if (is_committed)
        manifest_swap(&m->current, &m->next);
    if (m->current.is_none)
        manifest_clear(&m->current);
    return ST_OK;
}

enum status mirror_store(struct mirror *m, struct error *ret_error)
{
    bool is_new_phase = m->machine.phase != m->stored.phase;

    if (is_new_phase)
        RETURN_IF_ERROR(store_phase(m, ret_error));
    m->stored.phase = m->machine.phase;
    if (m->machine.needs_reload && !m->stored.needs_reload && !write_file(m, RELOAD, slice_of(NULL, 0), false))
        return mirror_fail(m, "write", RELOAD, ret_error);
    if (!m->machine.needs_reload && m->stored.needs_reload)
        unlinkat(m->state_fd, RELOAD, 0); /* a failure only costs one more reload after a restart */
    m->stored = m->machine;
    return (is_new_phase || m->machine.phase != PHASE_IDLE) && fsync(m->state_fd) < 0 ? mirror_fail(m, "flush", "", ret_error) : ST_OK;
}

static enum status load_next(struct mirror *m, const char *name, struct error *ret_error)
{
    RETURN_IF_ERROR(mirror_load(m, name, &m->next, ret_error));
    if (!m->next.count || m->next.layout == LAYOUT_UNKNOWN)
        return error_set(ret_error, ST_IO, "%s/%s is corrupt; move the state directory away, and run sync with --force",
                         buf_text(&m->state_path), name);
    return ST_OK;
}

/* Sets the phase even after a failure, so that an unfinished switch is not taken for idle. */
enum status mirror_load_machine(struct mirror *m, struct error *ret_error)
{
    enum install_phase phase = PHASE_COMMITTING;
    enum status st;

    while (phase != PHASE_IDLE && !walk_exists(m->state_fd, phase_files[phase]))
        phase--;
    st = phase == PHASE_IDLE ? ST_OK : load_next(m, phase_files[phase], ret_error);
    m->stored = (struct machine){.phase = phase, .needs_reload = walk_exists(m->state_fd, RELOAD), .was_empty = m->next.was_empty};
    m->machine = machine_recover(m->stored);
    return st;
}

void mirror_number_name(const char *name, uint32_t number, struct buf *ret_name)
{
    buf_clear(ret_name);
    buf_append_text(ret_name, name);
    if (number > 1)
        buf_printf(ret_name, ".%u", number);
}

uint32_t mirror_find_unused(struct mirror *m, const char *name, uint32_t number)
{
    CLEANUP(buf_fini) struct buf numbered = {0};

    do
        mirror_number_name(name, number++, &numbered);
    while (walk_exists(m->state_fd, buf_text(&numbered)));
    return number - 1;
}

enum status mirror_keep(struct mirror *m, const char *from, const char *to, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf name = {0};

    mirror_number_name(to, mirror_find_unused(m, to, 1), &name);
    if (!walk_move((struct place){m->state_fd, from}, (struct place){m->state_fd, buf_text(&name)}, &m->yield))
        return mirror_fail(m, "rename", from, ret_error);
    return ST_OK;
}

enum status mirror_discard(struct mirror *m, const char *name, struct error *ret_error)
{
    return walk_exists(m->state_fd, name) ? mirror_keep(m, name, TRASH, ret_error) : ST_OK;
}

enum status mirror_replace(struct mirror *m, const char *from, const char *to, struct error *ret_error)
{
    RETURN_IF_ERROR(mirror_discard(m, to, ret_error));
    return mirror_keep(m, from, to, ret_error);
}

static bool is_trash(const char *name)
{
    return slice_has_prefix(slice_of_text(name), slice_of_text(TRASH));
}

static bool hide_leftover(void *arg, int dir_fd, const char *name)
{
    if (is_trash(name) || strcmp(name, MIRROR_RENDERED) == 0 || strcmp(name, MIRROR_CANDIDATE) == 0)
        walk_hide(dir_fd, name, arg);
    return true;
}

void mirror_hide_leftovers(struct mirror *m, bool includes_build)
{
    if (mirror_hides(m) && includes_build)
        walk_hide(m->state_fd, MIRROR_BUILD, &m->yield);
    if (mirror_hides(m))
        walk_each(m->state_fd, ".", hide_leftover, &m->yield);
}

struct tidier {
    struct mirror *mirror;
    struct error *error;
    enum status status;
};

static bool remove_trash(void *arg, int dir_fd, const char *name)
{
    struct tidier *t = arg;

    if (is_trash(name) && !walk_remove(dir_fd, name, &t->mirror->yield))
        t->status = mirror_fail(t->mirror, "remove", name, t->error);
    return true;
}

enum status mirror_tidy(struct mirror *m, struct error *ret_error)
{
    struct tidier t = {m, ret_error, ST_OK};

    if (!walk_each(m->state_fd, ".", remove_trash, &t))
        return mirror_fail(m, "list", "", ret_error);
    mirror_hide_leftovers(m, m->stored.phase == PHASE_IDLE);
    return t.status;
}
