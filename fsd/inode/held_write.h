/* SPDX-License-Identifier: Apache-2.0 */
/* The format of the writes that a file holds until their commit: one record after another, in one buffer. Pure. */
#ifndef FSD_INODE_HELD_WRITE_H
#define FSD_INODE_HELD_WRITE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/codec.h"

#define OFFSET_END UINT64_MAX /* at the end of the file, wherever that is at the commit */
#define HELD_WRITE_HEAD_BYTES 16u

struct held_write {
    uint64_t offset;
    bool is_acknowledged; /* write(2) has returned */
    struct slice data;
};

static inline void held_write_append(struct buf *writes, const struct held_write *w)
{
    uint8_t *p = buf_reserve(writes, HELD_WRITE_HEAD_BYTES + w->data.len);

    put_bytes(put_le32(put_le32(put_le64(p, w->offset), w->is_acknowledged), (uint32_t)w->data.len), w->data.data, w->data.len);
    buf_commit(writes, HELD_WRITE_HEAD_BYTES + w->data.len);
}

/* Reads the next record. Its data points into the buffer. */
static inline struct held_write held_write_read(struct reader *r)
{
    struct held_write w = {.offset = read_le64(r)};

    w.is_acknowledged = read_le32(r);
    w.data = read_slice(r, read_le32(r));
    return w;
}

/* Reads the next record for a value of *size bytes, resolves OFFSET_END, and raises *size to the value's size after that write. */
static inline struct held_write held_write_place(struct reader *r, uint64_t *size)
{
    struct held_write w = held_write_read(r);

    if (w.offset == OFFSET_END)
        w.offset = *size;
    if (w.offset + w.data.len > *size)
        *size = w.offset + w.data.len;
    return w;
}

/* Returns the size that a value of `size` bytes has after the writes. */
static inline uint64_t held_writes_size(struct slice writes, uint64_t size)
{
    struct reader r = reader_of(writes);

    while (reader_left(&r))
        held_write_place(&r, &size);
    return size;
}

/* Marks the last record, which has that many bytes of data. */
static inline void held_write_acknowledge_last(struct buf *writes, size_t data_bytes)
{
    put_le32(writes->data + writes->end - data_bytes - HELD_WRITE_HEAD_BYTES + sizeof(uint64_t), true);
}

#endif
