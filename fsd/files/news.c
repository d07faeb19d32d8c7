/* SPDX-License-Identifier: Apache-2.0 */
/* Lines for one reader of events. */
#include "fsd/files/news.h"

#include "common/escape.h"

#define NUMBER_BYTES 32 /* a revision and what happened, with room to spare */

void watch_buffer_escape(struct slice path, struct buf *out)
{
    for (size_t i = 0, len; i < path.len; i += len) {
        uint8_t b = path.data[i];
        bool at_end = i == 0 || i + 1 == path.len;
        if (escape_classify(slice_behind(path, i), &len) == CHAR_CONTROL || b == '\\' || (b == ' ' && at_end))
            for (size_t k = i; k < i + len; k++)
                buf_printf(out, "\\0%03o", path.data[k]);
        else
            buf_append(out, path.data + i, len);
    }
}

static bool fits(const struct news *n, struct slice path)
{
    size_t len = buf_len(&n->lines);

    return !len || len + NUMBER_BYTES + path.len <= WATCH_BUFFER_BYTES_MAX;
}

/* Everything up to rev was told. */
static void reach(struct news *n, int64_t rev)
{
    if (rev <= n->rev)
        return;
    n->rev = rev;
    n->part = n->again = 0;
}

/* The next event, behind what is told of its revision already. */
static void add(struct news *n, int64_t rev, bool gone, struct slice path)
{
    n->part++;
    buf_printf(&n->lines, "%lld %s ", (long long)rev, gone ? "delete" : "put");
    buf_append_slice(&n->lines, path);
    buf_append_byte(&n->lines, '\n');
}

/* Was it told before? If not, all up to its revision was. */
static bool is_old(struct news *n, int64_t rev)
{
    if (rev <= n->rev)
        return true;
    reach(n, rev - 1);
    if (!n->again)
        return false;
    n->again--;
    return true;
}

/* ---- as it happens ---- */

void watch_buffer_add(struct news *n, int64_t rev, bool gone, struct slice escaped_path)
{
    if (n->missed_rev)
        n->missed_rev = rev > n->missed_rev ? rev : n->missed_rev;
    else if (is_old(n, rev))
        return;
    else if (fits(n, escaped_path))
        add(n, rev, gone, escaped_path);
    else
        n->missed_rev = rev;
}

void watch_buffer_progress(struct news *n, int64_t rev)
{
    if (!n->missed_rev)
        reach(n, rev);
}

void watch_buffer_mark_missed(struct news *n, int64_t rev)
{
    if (rev > n->rev && rev > n->missed_rev)
        n->missed_rev = rev;
}

void watch_buffer_restart(struct news *n)
{
    if (!n->missed_rev)
        n->again = n->part;
}

/* ---- as the store tells it again ---- */

bool watch_buffer_needs_history(const struct news *n)
{
    return n->missed_rev && !buf_len(&n->lines);
}

void watch_buffer_begin_history(struct news *n)
{
    n->again = n->part;
}

bool watch_buffer_add_history(struct news *n, int64_t rev, bool gone, struct slice escaped_path)
{
    if (rev > n->missed_rev)
        return watch_buffer_history_progress(n, n->missed_rev);
    if (is_old(n, rev))
        return true;
    if (n->part ? buf_len(&n->lines) >= WATCH_BUFFER_REVISION_BYTES_MAX : !fits(n, escaped_path))
        return false;
    add(n, rev, gone, escaped_path);
    return true;
}

bool watch_buffer_history_progress(struct news *n, int64_t rev)
{
    reach(n, rev);
    if (rev >= n->missed_rev)
        n->missed_rev = 0;
    return n->missed_rev;
}

/* ---- reading ---- */

bool watch_buffer_advance(struct news *n)
{
    n->readable = n->told;
    n->told = buf_len(&n->lines);
    return n->told > n->readable;
}

struct slice watch_buffer_peek(const struct news *n, size_t size)
{
    const uint8_t *lines = buf_slice(&n->lines).data, *end;
    size_t len = size < n->readable ? size : n->readable;

    if (!len)
        return slice_of(NULL, 0);
    end = memrchr(lines, '\n', len);
    return slice_of(lines, end ? (size_t)(end + 1 - lines) : len);
}

void watch_buffer_consume(struct news *n, size_t len)
{
    buf_consume(&n->lines, len);
    n->readable -= len;
    n->told -= len;
}
