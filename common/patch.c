/* SPDX-License-Identifier: Apache-2.0 */
/* Pieces that were replaced. */
#include "common/patch.h"

#include <string.h>

#include "common/codec.h"
#include "common/limits.h"

/* How many bytes are the same, from the front or from the back. memcmp(3) finds the block where that ends much faster than a loop. */
#define BLOCK_BYTES 4096u
#define OVERWRITE_HEAD_BYTES 8

static size_t same_at_front(const uint8_t *a, const uint8_t *b, size_t len)
{
    size_t same = 0;

    while (len - same >= BLOCK_BYTES && memcmp(a + same, b + same, BLOCK_BYTES) == 0)
        same += BLOCK_BYTES;
    while (same < len && a[same] == b[same])
        same++;
    return same;
}

/* a, b: one past the end. */
static size_t same_at_back(const uint8_t *a, const uint8_t *b, size_t len)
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
    front = same_at_front(from.data, to.data, shorter);
    back = same_at_back(from.data + from.len, to.data + to.len, shorter - front);
    return (struct patch){.offset = front, .replaced = from.len - front - back, .bytes = slice_of(to.data + front, to.len - front - back)};
}

/* Its first `differ` bytes become an overwrite, and the `same` behind them are left out. */
static void split_off(struct patch *p, size_t differ, size_t same, struct buf *room)
{
    uint8_t *head = buf_reserve(room, OVERWRITE_HEAD_BYTES + differ);

    put_bytes(put_le32(put_le32(head, (uint32_t)p->offset), (uint32_t)differ), p->bytes.data, differ);
    buf_commit(room, OVERWRITE_HEAD_BYTES + differ);
    p->offset += differ + same;
    p->replaced -= differ + same;
    p->bytes = slice_of(p->bytes.data + differ + same, p->bytes.len - differ - same);
}

/* False: no block of `gap` bytes stays. */
static bool split_once(struct patch *p, struct slice from, size_t gap, struct buf *room)
{
    size_t len = p->replaced < p->bytes.len ? p->replaced : p->bytes.len;

    for (size_t at = 0; len - at >= gap; at += gap) {
        const uint8_t *was = from.data + p->offset + at, *is = p->bytes.data + at;
        if (memcmp(was, is, gap) == 0) {
            size_t back = same_at_back(was, is, at);
            split_off(p, at - back, back + same_at_front(was, is, len - at), room);
            return true;
        }
    }
    return false;
}

void patch_split(struct patch *p, struct slice from, size_t gap, struct buf *room)
{
    unsigned pieces = 1;

    buf_clear(room);
    while (pieces < PATCH_PIECES_MAX && split_once(p, from, gap, room))
        pieces++;
    p->overwrites = buf_slice(room);
}

/* False: there is no more, or it does not lie in front of the last piece. */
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
    size_t from = start + p->offset, end = from + p->replaced, len = buf_len(value), behind;
    uint8_t *data;

    if (end > len) {
        memset(buf_reserve(value, end - len), 0, end - len);
        buf_commit(value, end - len);
        len = end;
    }
    behind = len - end;
    buf_reserve(value, p->bytes.len);
    data = value->data + value->start;
    if (behind && p->bytes.len != p->replaced)
        memmove(data + from + p->bytes.len, data + end, behind);
    if (p->bytes.len)
        memcpy(data + from, p->bytes.data, p->bytes.len);
    value->end = value->start + from + p->bytes.len + behind;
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
