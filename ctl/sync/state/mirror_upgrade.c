/* SPDX-License-Identifier: Apache-2.0 */
/* Takes over a state directory of release 0.3.0. */
#include <fcntl.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/sync/state/mirror_internal.h"

#define NEXT_OF_0_3 "next"

static size_t count_differences(struct mirror *m, struct manifest *manifest)
{
    struct scan s = {0};

    walk_scan(AT_FDCWD, buf_text(&m->path), manifest, &m->yield, &s);
    scan_fini(&s);
    return manifest->count - s.intact_count + s.foreign_count;
}

/* After a crash around an exchange, the manifest that matches DIR better is the valid one. */
static enum status recover_old_switch(struct mirror *m, struct error *ret_error)
{
    size_t differences;

    RETURN_IF_ERROR(mirror_load(m, NEXT_OF_0_3, &m->next, ret_error));
    differences = count_differences(m, &m->next);
    if (differences && differences >= count_differences(m, &m->current))
        return mirror_discard(m, NEXT_OF_0_3, ret_error);
    manifest_swap(&m->current, &m->next);
    return renameat(m->state_fd, NEXT_OF_0_3, m->state_fd, MIRROR_MANIFEST) < 0 ? mirror_fail(m, "rename", NEXT_OF_0_3, ret_error) : ST_OK;
}

static bool build_has_links_into_dir(struct mirror *m)
{
    CLEANUP(close_cleanup) int fd = walk_open_dir(m->state_fd, MIRROR_BUILD);
    struct stat s;

    for (size_t i = 1; fd >= 0 && i < m->current.count; i++) {
        const struct manifest_entry *e = &m->current.entries[i];
        if (fstatat(fd, e->path, &s, AT_SYMLINK_NOFOLLOW) == 0 && s.st_ino == e->identity.inode)
            return true;
    }
    return false;
}

/* The old versions have hard links into DIR. After a crash in the first reload, build/ holds the original files instead. */
static enum status drop_old_versions(struct mirror *m, struct error *ret_error)
{
    bool may_be_original = walk_exists(m->state_fd, MIRROR_BUILD) && !walk_exists(m->state_fd, MIRROR_PREVIOUS) &&
                           !walk_exists(m->state_fd, MIRROR_ORIGINAL) && !build_has_links_into_dir(m);

    if (may_be_original)
        RETURN_IF_ERROR(mirror_keep(m, MIRROR_BUILD, MIRROR_ORIGINAL, ret_error));
    else
        RETURN_IF_ERROR(mirror_discard(m, MIRROR_BUILD, ret_error));
    return mirror_discard(m, MIRROR_PREVIOUS, ret_error);
}

static enum status take_over(struct mirror *m, struct error *ret_error)
{
    struct error ignored;
    enum status st;

    st = drop_old_versions(m, ret_error);
    (void)!mirror_tidy(m, &ignored); /* the next call reports it */
    m->current.layout = LAYOUT_EXCHANGE;
    RETURN_IF_ERROR(st);
    return mirror_save(m, MIRROR_MANIFEST, &m->current, ret_error);
}

enum status mirror_upgrade(struct mirror *m, struct error *ret_error)
{
    if (walk_exists(m->state_fd, NEXT_OF_0_3))
        RETURN_IF_ERROR(recover_old_switch(m, ret_error));
    return m->current.count && m->current.layout == LAYOUT_UNKNOWN ? take_over(m, ret_error) : ST_OK;
}
