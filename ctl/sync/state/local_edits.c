/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/state/local_edits.h"

#include "common/cleanup.h"
#include "common/escape.h"

#define POLL_NS_PER_ENTRY (10 * NS_PER_MS) /* more than a thousand times what a scan takes */
#define POLL_MIN_NS (2 * NS_PER_S)
#define POLL_MAX_NS (25 * NS_PER_S)
#define PATHS_BYTES_MAX 400
#define PATH_BYTES_MAX 200

static void schedule(struct local_edits *w, size_t entry_count)
{
    int64_t delay_ns = (int64_t)entry_count * POLL_NS_PER_ENTRY;

    if (delay_ns < POLL_MIN_NS)
        delay_ns = POLL_MIN_NS;
    if (delay_ns > POLL_MAX_NS)
        delay_ns = POLL_MAX_NS;
    w->due_ns = clock_monotonic_ns() + delay_ns;
}

void local_edits_reset(struct local_edits *w, const struct mirror *m)
{
    buf_clear(&w->paths);
    schedule(w, m->current.count);
}

/* Returns false if the list is full. */
static bool add_path(struct buf *paths, const char *path)
{
    if (buf_len(paths) >= PATHS_BYTES_MAX)
        return false;
    buf_append_text(paths, buf_len(paths) ? ", " : "");
    escape_name(slice_of(path, strnlen(path, PATH_BYTES_MAX)), paths);
    return true;
}

static void list_paths(const struct mirror *m, struct scan *s, struct buf *out)
{
    size_t unlisted = 0;

    for (size_t i = 1; i < m->current.count; i++)
        unlisted += !m->current.entries[i].is_intact && !add_path(out, m->current.entries[i].path);
    if (s->foreign_count && !mirror_is_shared(m))
        unlisted += s->foreign_count - add_path(out, buf_text(&s->first_foreign));
    if (!buf_len(out))
        add_path(out, MANIFEST_ROOT);
    if (unlisted)
        buf_printf(out, " and %zu more", unlisted);
}

bool local_edits_poll(struct local_edits *w, struct mirror *m)
{
    CLEANUP(scan_fini) struct scan s = {0};
    struct buf paths = {0};
    struct error ignored;
    bool is_changed;

    if (m->current.count && m->machine.phase == PHASE_IDLE && (mirror_compare(m, &s, &ignored) != ST_OK || !m->is_intact))
        list_paths(m, &s, &paths);
    schedule(w, s.found_count);
    is_changed = !slice_equal(buf_slice(&paths), buf_slice(&w->paths));
    buf_fini(&w->paths);
    w->paths = paths;
    return is_changed;
}
