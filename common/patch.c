/* SPDX-License-Identifier: Apache-2.0 */
#include "common/patch.h"

#include <string.h>

#include "common/codec.h"
#include "common/limits.h"

/* Values are compared in blocks first, because memcmp(3) is much faster than a byte loop. */
#define BLOCK_BYTES 4096u
#define OVERWRITE_HEAD_BYTES 8

static size_t common_prefix_len(const uint8_t *a, const uint8_t *b, size_t len)
{
    size_t same = 0;

    while (len - same >= BLOCK_BYTES && memcmp(a + same, b + same, BLOCK_BYTES) == 0)
        same += BLOCK_BYTES;
    while (same < len && a[same] == b[same])
        same++;
    return same;
}

/* a and b point one past the end of their bytes. */
static size_t common_suffix_len(const uint8_t *a, const uint8_t *b, size_t len)
{
    size_t same = 0;

    while (len - same >= BLOCK_BYTES && memcmp(a - same - BLOCK_BYTES, b - same - BLOCK_BYTES, BLOCK_BYTES) == 0)
        same += BLOCK_BYTES;
    while (same < len && a[-(ptrdiff_t)same - 1] == b[-(ptrdiff_t)same - 1])
        same++;
    return same;
}

struct patch patch_between(struct slice from, struct slice to)
{
    size_t shorter = from.len < to.len ? from.len : to.len, front, back;

    if (!shorter)
        return (struct patch){.replaced = from.len, .bytes = to};
    front = common_prefix_len(from.data, to.data, shorter);
    back = common_suffix_len(from.data + from.len, to.data + to.len, shorter - front);
    return (struct patch){.offset = front, .replaced = from.len - front - back, .bytes = slice_of(to.data + front, to.len - front - back)};
}

/* Moves the first `differ` bytes of the last piece into an overwrite, and drops the `same` unchanged bytes after them. */
static void split_off(struct patch *p, size_t differ, size_t same, struct buf *storage)
{
    uint8_t *head = buf_reserve(storage, OVERWRITE_HEAD_BYTES + differ);

    put_bytes(put_le32(put_le32(head, (uint32_t)p->offset), (uint32_t)differ), p->bytes.data, differ);
    buf_commit(storage, OVERWRITE_HEAD_BYTES + differ);
    p->offset += differ + same;
    p->replaced -= differ + same;
    p->bytes = slice_of(p->bytes.data + differ + same, p->bytes.len - differ - same);
}

/* Splits the last piece at its first unchanged block of `gap` bytes. Returns false if there is none. */
static bool split_once(struct patch *p, struct slice from, size_t gap, struct buf *storage)
{
    size_t len = p->replaced < p->bytes.len ? p->replaced : p->bytes.len;

    for (size_t at = 0; len - at >= gap; at += gap) {
        const uint8_t *old_bytes = from.data + p->offset + at, *new_bytes = p->bytes.data + at;
        if (memcmp(old_bytes, new_bytes, gap) == 0) {
            size_t back = common_suffix_len(old_bytes, new_bytes, at);
            split_off(p, at - back, back + common_prefix_len(old_bytes, new_bytes, len - at), storage);
            return true;
        }
    }
    return false;
}

void patch_split(struct patch *p, struct slice from, size_t gap, struct buf *storage)
{
    unsigned pieces = 1;

    buf_clear(storage);
    while (pieces < PATCH_PIECES_MAX && split_once(p, from, gap, storage))
        pieces++;
    p->overwrites = buf_slice(storage);
}

/* Reads the next overwrite. Returns false at the end, or if the overwrite does not lie before the last piece. */
static bool next_overwrite(const struct patch *p, struct reader *r, uint64_t *ret_offset, struct slice *ret_bytes)
{
    uint64_t offset = read_le32(r), len = read_le32(r);
    struct slice bytes = read_slice(r, len);

    if (r->bad || offset + len > p->offset)
        return false;
    *ret_offset = offset;
    *ret_bytes = bytes;
    return true;
}

bool patch_fits(const struct patch *p, uint64_t len)
{
    struct reader r = reader_of(p->overwrites);
    uint64_t offset, end = 0;
    struct slice bytes;

    for (unsigned pieces = 1; reader_left(&r); pieces++) {
        if (pieces == PATCH_PIECES_MAX || !next_overwrite(p, &r, &offset, &bytes) || offset < end)
            return false;
        end = offset + bytes.len;
    }
    return p->offset <= len && p->replaced <= len - p->offset;
}

static void apply_last(const struct patch *p, struct buf *value, size_t start)
{
    size_t from = start + p->offset, end = from + p->replaced, len = buf_len(value), tail_len;
    uint8_t *data;

    if (end > len) {
        memset(buf_reserve(value, end - len), 0, end - len);
        buf_commit(value, end - len);
        len = end;
    }
    tail_len = len - end;
    buf_reserve(value, p->bytes.len);
    data = value->data + value->start;
    if (tail_len && p->bytes.len != p->replaced)
        memmove(data + from + p->bytes.len, data + end, tail_len);
    if (p->bytes.len)
        memcpy(data + from, p->bytes.data, p->bytes.len);
    value->end = value->start + from + p->bytes.len + tail_len;
}

void patch_apply(const struct patch *p, struct buf *value, size_t start)
{
    struct reader r = reader_of(p->overwrites);
    struct slice bytes;
    uint64_t offset;

    apply_last(p, value, start);
    while (next_overwrite(p, &r, &offset, &bytes))
        if (bytes.len)
            memcpy(value->data + value->start + start + offset, bytes.data, bytes.len);
}
