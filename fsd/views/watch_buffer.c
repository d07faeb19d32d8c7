/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/watch_buffer.h"

#include "common/escape.h"

#define LINE_OVERHEAD_BYTES 32 /* upper bound for a line without its path */

void watch_buffer_escape(struct slice path, struct buf *out)
{
    for (size_t i = 0, len; i < path.len; i += len) {
        uint8_t b = path.data[i];
        bool is_outer_space = b == ' ' && (i == 0 || i + 1 == path.len);
        if (escape_classify(slice_behind(path, i), &len) == CHAR_CONTROL || b == '\\' || is_outer_space)
            for (size_t k = i; k < i + len; k++)
                buf_printf(out, "\\0%03o", path.data[k]);
        else
            buf_append(out, path.data + i, len);
    }
}

static bool fits(const struct watch_buffer *n, struct slice path)
{
    size_t len = buf_len(&n->lines);

    return !len || len + LINE_OVERHEAD_BYTES + path.len <= WATCH_BUFFER_BYTES_MAX;
}

/* Notes that all events up to rev have been delivered. */
static void complete_up_to(struct watch_buffer *n, int64_t rev)
{
    if (rev <= n->rev)
        return;
    n->rev = rev;
    n->event_count = n->skip_count = 0;
}

/* Appends the next event of revision n->rev + 1. */
static void add(struct watch_buffer *n, int64_t rev, bool is_delete, struct slice path)
{
    n->event_count++;
    buf_printf(&n->lines, "%lld %s ", (long long)rev, is_delete ? "delete" : "put");
    buf_append_slice(&n->lines, path);
    buf_append_byte(&n->lines, '\n');
}

/* Returns whether the event was already delivered. If not, all earlier revisions are complete. */
static bool is_duplicate(struct watch_buffer *n, int64_t rev)
{
    if (rev <= n->rev)
        return true;
    complete_up_to(n, rev - 1);
    if (!n->skip_count)
        return false;
    n->skip_count--;
    return true;
}

/* ---- live events ---- */

void watch_buffer_add(struct watch_buffer *n, int64_t rev, bool is_delete, struct slice escaped_path)
{
    if (n->missed_rev)
        n->missed_rev = rev > n->missed_rev ? rev : n->missed_rev;
    else if (is_duplicate(n, rev))
        return;
    else if (fits(n, escaped_path))
        add(n, rev, is_delete, escaped_path);
    else
        n->missed_rev = rev;
}

void watch_buffer_progress(struct watch_buffer *n, int64_t rev)
{
    if (!n->missed_rev)
        complete_up_to(n, rev);
}

void watch_buffer_mark_missed(struct watch_buffer *n, int64_t rev)
{
    if (rev > n->rev && rev > n->missed_rev)
        n->missed_rev = rev;
}

void watch_buffer_restart(struct watch_buffer *n)
{
    if (!n->missed_rev)
        n->skip_count = n->event_count;
}

/* ---- catching up from history ---- */

bool watch_buffer_needs_history(const struct watch_buffer *n)
{
    return n->missed_rev && !buf_len(&n->lines);
}

void watch_buffer_begin_history(struct watch_buffer *n)
{
    n->skip_count = n->event_count;
}

bool watch_buffer_add_history(struct watch_buffer *n, int64_t rev, bool is_delete, struct slice escaped_path)
{
    if (rev > n->missed_rev)
        return watch_buffer_history_progress(n, n->missed_rev);
    if (is_duplicate(n, rev))
        return true;
    if (n->event_count ? buf_len(&n->lines) >= WATCH_BUFFER_REVISION_BYTES_MAX : !fits(n, escaped_path))
        return false;
    add(n, rev, is_delete, escaped_path);
    return true;
}

bool watch_buffer_history_progress(struct watch_buffer *n, int64_t rev)
{
    complete_up_to(n, rev);
    if (rev >= n->missed_rev)
        n->missed_rev = 0;
    return n->missed_rev;
}

/* ---- reading ---- */

bool watch_buffer_advance(struct watch_buffer *n)
{
    n->readable = n->invalidating;
    n->invalidating = buf_len(&n->lines);
    return n->invalidating > n->readable;
}

struct slice watch_buffer_peek(const struct watch_buffer *n, size_t size)
{
    const uint8_t *lines = buf_slice(&n->lines).data, *end;
    size_t len = size < n->readable ? size : n->readable;

    if (!len)
        return slice_of(NULL, 0);
    end = memrchr(lines, '\n', len);
    return slice_of(lines, end ? (size_t)(end + 1 - lines) : len);
}

void watch_buffer_consume(struct watch_buffer *n, size_t len)
{
    buf_consume(&n->lines, len);
    n->readable -= len;
    n->invalidating -= len;
}
