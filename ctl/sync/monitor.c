/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/monitor.h"

#include <stdio.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "common/escape.h"

#define POLL_NS_PER_ENTRY (10 * NS_PER_MS) /* more than a thousand times what a scan takes */
#define POLL_MIN_NS (2 * NS_PER_S)
#define POLL_MAX_NS (15 * NS_PER_S)
#define SMALL_ENTRIES_MAX 500 /* a user has few inotify instances */
#define TRUST_NS (900 * NS_PER_S)
#define PATHS_BYTES_MAX 400
#define PATH_BYTES_MAX 200
#define EVENTS (IN_MODIFY | IN_CLOSE_WRITE | IN_ATTRIB | IN_CREATE | IN_DELETE | IN_MOVE | IN_DELETE_SELF | IN_MOVE_SELF)

void monitor_init(struct monitor *w)
{
    *w = (struct monitor){.inotify_fd = -1};
}

static void schedule(struct monitor *w)
{
    int64_t delay_ns = (int64_t)w->entry_count * POLL_NS_PER_ENTRY;

    w->due_ns = clock_monotonic_ns() + (delay_ns < POLL_MIN_NS ? POLL_MIN_NS : delay_ns > POLL_MAX_NS ? POLL_MAX_NS : delay_ns);
}

void monitor_reset(struct monitor *w, const struct mirror *m)
{
    buf_clear(&w->paths);
    w->trusted_until_ns = 0;
    w->entry_count = m->current.count;
    schedule(w);
}

static void watch_dir(void *arg, int dir_fd)
{
    struct monitor *w = arg;
    char path[sizeof "/proc/self/fd/2147483647"];

    snprintf(path, sizeof path, "/proc/self/fd/%d", dir_fd);
    if (w->inotify_fd < 0 || inotify_add_watch(w->inotify_fd, path, EVENTS) < 0)
        w->trusted_until_ns = 0;
}

static bool may_have_changed(struct monitor *w, struct mirror *m)
{
    bool has_events = false;
    struct stat old = w->target;
    char events[4096];

    while (w->inotify_fd >= 0 && read(w->inotify_fd, events, sizeof events) > 0)
        has_events = true;
    if (stat(buf_text(&m->given), &w->target) < 0)
        w->target = (struct stat){0};
    return has_events || old.st_ino != w->target.st_ino || old.st_dev != w->target.st_dev || clock_monotonic_ns() >= w->trusted_until_ns;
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

bool monitor_poll(struct monitor *w, struct mirror *m)
{
    struct scan s = {.dir_fn = watch_dir, .dir_arg = w};
    struct buf paths = {0};
    struct error ignored;
    bool is_changed;

    schedule(w);
    if (!m->current.count || m->machine.phase != PHASE_IDLE || !may_have_changed(w, m))
        return false;
    if (w->inotify_fd < 0 && w->entry_count > SMALL_ENTRIES_MAX)
        w->inotify_fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    w->trusted_until_ns = clock_monotonic_ns() + TRUST_NS;
    if (mirror_compare(m, &s, &ignored) != ST_OK || !m->is_intact) {
        list_paths(m, &s, &paths);
        w->trusted_until_ns = s.found_count ? w->trusted_until_ns : 0;
    }
    w->entry_count = s.found_count;
    is_changed = !slice_equal(buf_slice(&paths), buf_slice(&w->paths));
    buf_fini(&w->paths);
    w->paths = paths;
    buf_fini(&s.first_foreign);
    return is_changed;
}
