/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/state/scrub.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"
#include "ctl/sync/disk/boot_id.h"
#include "ctl/sync/state/kept_tree.h"
#include "ctl/sync/state/rewind.h"

static bool is_recorded(const struct mirror *m)
{
    struct boot_id stored = {""};
    CLEANUP(close_cleanup) int fd = walk_open_file(m->state_fd, MIRROR_SCRUBBED);

    return fd >= 0 && read(fd, stored.text, sizeof stored.text - 1) > 0 && strcmp(stored.text, boot_id().text) == 0;
}

/* A lost record only costs another scrub. The file keeps its time, which belongs to the last return (retime.h). */
static void record(const struct mirror *m)
{
    struct boot_id id = boot_id();
    int64_t time_ns = mirror_get_time_ns(m, MIRROR_SCRUBBED);
    int fd = file_create_fresh(m->state_fd, MIRROR_SCRUBBED);

    if (fd >= 0)
        (void)!file_write_all(fd, id.text, strlen(id.text));
    walk_close(fd);
    if (time_ns)
        mirror_set_time(m, MIRROR_SCRUBBED, time_ns);
}

static bool scrub_dir(struct mirror *m, size_t *corrupt_count)
{
    struct scan s = {.reads_all = true};
    struct error ignored;
    bool is_read = !m->current.count || mirror_compare(m, &s, &ignored) == ST_OK;

    scan_fini(&s);
    *corrupt_count += s.corrupt_count;
    return (!s.corrupt_count || mirror_save(m, MIRROR_MANIFEST, &m->current, &ignored) == ST_OK) && is_read;
}

static bool scrub_kept_tree(struct mirror *m, const char *name, size_t *corrupt_count)
{
    struct scan s = {.reads_all = true};
    struct manifest list;
    struct error ignored;

    manifest_init(&list);
    kept_tree_load(m, name, &s, &list);
    manifest_fini(&list);
    *corrupt_count += s.corrupt_count;
    if (!s.corrupt_count)
        return true;
    return (!rewind_needs(m, name) || rewind_drop(m, &ignored) == ST_OK) && kept_tree_save(m, name, NULL, &ignored) == ST_OK;
}

/* A rewind would bring the files of added/ back with the identities that its manifest trusts. */
static bool scrub_added(struct mirror *m, size_t *corrupt_count)
{
    CLEANUP(scan_fini) struct scan s = {.reads_all = true};
    CLEANUP(manifest_fini) struct manifest earlier = {0}, last = {0};
    struct error ignored;

    manifest_init(&earlier);
    manifest_init(&last);
    if (!rewind_needs(m, MIRROR_ADDED) || !rewind_load(m, &earlier, &last))
        return true;
    walk_scan(m->state_fd, MIRROR_ADDED, &earlier, &m->yield, &s);
    *corrupt_count += s.corrupt_count;
    return !s.corrupt_count || rewind_drop(m, &ignored) == ST_OK;
}

void scrub_if_due(struct mirror *m)
{
    size_t corrupt_count = 0;
    bool is_done;

    m->is_scrubbed = !m->needs_scrub && (m->is_scrubbed || is_recorded(m));
    if (m->is_scrubbed)
        return;
    is_done = scrub_dir(m, &corrupt_count);
    is_done &= scrub_kept_tree(m, MIRROR_PREVIOUS, &corrupt_count);
    is_done &= scrub_kept_tree(m, MIRROR_SOURCE, &corrupt_count);
    is_done &= scrub_added(m, &corrupt_count);
    if (corrupt_count)
        log_warning("sync.corrupt", "files or their stored copies have changed without a write; check the disk dir=\"%s\" count=%zu",
                    mirror_dir(m), corrupt_count);
    m->is_scrubbed = is_done;
    m->needs_scrub = !is_done;
    if (is_done)
        record(m);
    else
        unlinkat(m->state_fd, MIRROR_SCRUBBED, 0);
}
