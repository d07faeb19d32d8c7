/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/prepare/private_modes.h"

#include <fcntl.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/log.h"

#define READ_BITS (S_IRGRP | S_IROTH)
#define SEARCH_BITS (S_IXGRP | S_IXOTH)
#define LINES_MAX 10

static const mode_t classes[] = {S_IRWXG, S_IRWXO};

static bool is_same_type(mode_t a, mode_t b)
{
    return (a & S_IFMT) == (b & S_IFMT);
}

/* Returns what a mode lacks in the classes that cannot read the entry. */
static mode_t find_closed_bits(mode_t mode)
{
    mode_t needed = S_ISDIR(mode) ? READ_BITS | SEARCH_BITS : READ_BITS, bits = 0;

    for (size_t i = 0; i < COUNT_OF(classes); i++)
        if (classes[i] & needed & ~mode)
            bits |= classes[i] & ~mode;
    return bits;
}

/* Returns the bits that the options allow. A rule such as go-w allows none, and one that lets a class read allows all of its bits. */
static mode_t find_allowed_bits(const struct mirror_options *o, mode_t mode)
{
    mode_t bits = chmod_result(&o->chmod, mode & (S_IFMT | S_IRWXU));

    for (size_t i = 0; i < COUNT_OF(classes); i++)
        if (classes[i] & READ_BITS & bits)
            bits |= classes[i];
    return o->owner.gid == NO_GID ? bits : bits | S_IRWXG;
}

/* Returns the entry of the current version that `e` continues, or NULL. A directory that was shared until --in-place was dropped is none. */
static const struct manifest_entry *find_own(const struct mirror *m, const struct manifest_entry *e)
{
    const struct manifest_entry *old = manifest_find(&m->current, e->path);

    if (!old || old->is_shared || !is_same_type(old->mode, e->mode))
        return NULL;
    return S_ISDIR(e->mode) && m->current.layout != m->layout && !old->is_intact ? NULL : old;
}

static int open_originals(struct mirror *m, const struct manifest *plan)
{
    CLEANUP(buf_fini) struct buf name = {0};

    mirror_number_name(MIRROR_ORIGINAL, plan->entries[0].original, &name);
    return walk_open_dir(m->state_fd, buf_text(&name));
}

/* A version may delete the entry, and a later one bring it back. Then only the original has its mode. */
static mode_t read_original_mode(int originals_fd, const char *path)
{
    const char *name;
    CLEANUP(close_cleanup) int dir_fd = walk_open_parent(originals_fd, path, &name);
    struct stat s;

    return dir_fd >= 0 && fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0 ? s.st_mode : 0;
}

static mode_t find_denied(const struct mirror *m, const struct manifest_entry *e, int originals_fd)
{
    const struct manifest_entry *own = find_own(m, e);
    mode_t foreign = m->options.is_forced ? e->found.mode : 0;

    if (own)
        return own->denied;
    if (!is_same_type(foreign, e->mode) && originals_fd >= 0)
        foreign = read_original_mode(originals_fd, e->path);
    return is_same_type(foreign, e->mode) ? find_closed_bits(foreign) : 0;
}

void private_modes_plan(struct mirror *m, struct manifest *plan)
{
    CLEANUP(close_cleanup) int originals_fd = m->current.count ? open_originals(m, plan) : -1;

    for (struct manifest_entry *e = plan->entries; e && e < plan->entries + plan->count; e++) {
        e->denied = e->is_shared || S_ISLNK(e->mode) ? 0 : find_denied(m, e, originals_fd);
        if (e->denied)
            e->denied &= ~find_allowed_bits(&m->options, e->mode);
    }
}

void private_modes_close_group(const struct mirror *m, struct manifest_entry *e)
{
    mode_t as_others = (e->found.mode & ~(mode_t)S_IRWXG) | (e->found.mode & S_IRWXO) << 3;

    if (m->options.is_forced && !e->is_shared && !S_ISLNK(e->mode) && !find_own(m, e))
        e->denied |= find_closed_bits(as_others) & ~find_allowed_bits(&m->options, e->mode);
}

static bool begins_to_stay_private(const struct manifest_entry *own, const struct manifest_entry *e)
{
    return e->mode & e->denied && !(own && own->mode & own->denied);
}

/* A package or an administrator may have had a reason for the narrower mode. */
static bool is_widened(const struct manifest_entry *own, const struct manifest_entry *e)
{
    if (own || e->is_shared || !is_same_type(e->found.mode, e->mode))
        return false;
    return e->mode & ~e->denied & ~e->found.mode & (S_IRWXG | S_IRWXO);
}

void private_modes_log(struct mirror *m, const struct manifest *plan)
{
    unsigned private_count = 0, widened_count = 0;

    for (const struct manifest_entry *e = plan->entries; e && e < plan->entries + plan->count; e++) {
        const struct manifest_entry *own = find_own(m, e);
        mode_t mode = e->mode & ~e->denied & ALLPERMS;
        if (begins_to_stay_private(own, e) && private_count++ < LINES_MAX)
            log_notice("sync.kept_private",
                       "the replaced file or directory was private, and stays so; --chmod can open it dir=\"%s\" path=\"%s\" mode=%04o",
                       mirror_dir(m), e->path, mode);
        if (is_widened(own, e) && widened_count++ < LINES_MAX)
            log_warning("sync.mode_widened",
                        "the new mode is wider than the one it replaces; --chmod can narrow it dir=\"%s\" path=\"%s\" old=%04o new=%04o",
                        mirror_dir(m), e->path, e->found.mode & ALLPERMS, mode);
    }
}
