/* SPDX-License-Identifier: Apache-2.0 */
/* Compares DIR with the current version. */
#include <errno.h>
#include <fcntl.h>

#include "common/cleanup.h"
#include "ctl/sync/state/mirror_internal.h"

enum status mirror_compare(struct mirror *m, struct scan *s, struct error *ret_error)
{
    struct error ignored;
    bool has_parent = mirror_locate(m, &ignored) == ST_OK;
    bool is_ok, is_shared = mirror_is_shared(m);

    for (size_t i = 0; i < m->current.count; i++) {
        m->current.entries[i].is_shared =
            is_shared && (!i || m->current.entries[i].is_shared); /* --in-place may have been added or dropped */
        m->current.entries[i].is_hidden = false;
    }
    s->owner = &m->options.owner;
    is_ok = walk_scan(AT_FDCWD, has_parent ? mirror_dir(m) : "", &m->current, &m->yield, s);
    m->has_foreign = s->foreign_count > 0;
    m->is_empty = s->found_count <= 1;
    m->is_intact = is_ok && m->current.count && s->intact_count == m->current.count && (is_shared || !s->foreign_count);
    if (is_ok)
        return ST_OK;
    if (errno == ENOTDIR || errno == ELOOP)
        return error_set(ret_error, ST_IO, "%s is a file or a symbolic link; remove it, or name a directory", mirror_dir(m));
    return error_set(ret_error, ST_IO, "cannot list %s: %s", mirror_dir(m), strerror(errno));
}

bool mirror_is_obstructed(const struct mirror *m)
{
    return m->has_foreign && m->layout == LAYOUT_EXCHANGE && !m->options.is_forced;
}

enum status mirror_scan(struct mirror *m, struct error *ret_error)
{
    CLEANUP(scan_fini) struct scan s = {0};

    RETURN_IF_ERROR(mirror_compare(m, &s, ret_error));
    if (mirror_is_obstructed(m))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s/%.300s was not created by raftctl sync; move it away, pass --in-place to leave it there, or pass --force to "
                         "replace the contents of the directory",
                         buf_text(&m->path), buf_text(&s.first_foreign));
    return ST_OK;
}
