/* SPDX-License-Identifier: Apache-2.0 */
/* The commit policy. */
#include "fsd/inode/commit.h"

#include "common/codec.h"

uint64_t commit_write_end(uint64_t offset, size_t size, size_t piece_bytes)
{
    uint64_t end = offset + size;

    return size > piece_bytes - HOLD_MULTIPLE ? end - end % HOLD_MULTIPLE : end;
}

bool commit_is_due(enum commit_mode mode, enum commit_moment at, const struct fh *fh, uint64_t write_end)
{
    const struct file *f = fh->file;
    bool promised = (fh->truncates && f->truncate) || file_is_pending(f);

    switch (at) {
    case AT_WRITE:
        if (fh->append || fh->sync || mode == COMMIT_WRITE)
            return true;
        /*
         * More than a server takes, as a rule: let it say so while somebody listens. Not before, or the part that it takes would
         * replace the old value, which is to stand.
         */
        if (write_end > REQUEST_BYTES_MAX || buf_len(&f->held) > HELD_BYTES_MAX)
            return true;
        return mode == COMMIT_AUTO && (!f->is_staged || fh->stages_at_mtime) && write_end % HOLD_MULTIPLE != 0;
    case AT_PAUSE:
        return mode == COMMIT_AUTO && fh->wrote & FH_HELD;
    case AT_FLUSH:
        return fh->wrote; /* never a truncation alone: the data may still come */
    case AT_FSYNC:
        return fh->wrote || promised;
    case AT_RELEASE:
        /* A truncation whose data was refused is not committed without it: the old value stands. */
        return fh->wrote || (promised && !fh->failed);
    }
    return true;
}

static bool is_large_hole(uint64_t from, uint64_t to)
{
    return to > from && to > RECORD_BYTES_MAX;
}

bool commit_has_large_hole(const struct commit_change *change, uint64_t base_bytes, struct slice writes)
{
    struct reader r = reader_of(writes);
    uint64_t size = change->replace ? 0 : base_bytes;

    while (reader_left(&r)) {
        uint64_t before = size;
        if (is_large_hole(before, held_write_place(&r, &size).offset))
            return true;
    }
    return change->resize && is_large_hole(size, change->size);
}

bool commit_new_value(const struct commit_change *change, struct slice base, struct slice writes, struct buf *ret_value)
{
    struct reader r = reader_of(writes);

    buf_clear(ret_value);
    if (!change->replace)
        buf_append_slice(ret_value, base);
    while (reader_left(&r)) {
        struct held_write w = held_write_read(&r);
        uint64_t off = w.offset == OFFSET_END ? buf_len(ret_value) : w.offset;
        if (off > VALUE_BYTES_MAX || w.data.len > VALUE_BYTES_MAX - off)
            return false;
        fh_put(ret_value, off, w.data);
    }
    if (change->resize && change->size > VALUE_BYTES_MAX)
        return false;
    if (change->resize && change->size < buf_len(ret_value))
        ret_value->end = ret_value->start + change->size;
    else if (change->resize)
        fh_put(ret_value, change->size, slice_of(NULL, 0));
    return buf_len(ret_value) <= VALUE_BYTES_MAX;
}

bool commit_in_place(const struct commit_change *change, struct slice writes, struct blob **value)
{
    struct reader r = reader_of(writes);
    uint64_t size = change->replace ? 0 : blob_slice(*value).len, written = held_writes_size(writes, size);

    if (written > VALUE_BYTES_MAX || (change->resize && change->size > VALUE_BYTES_MAX))
        return false;
    if (change->replace)
        blob_resize(value, 0);
    blob_resize(value, written);
    while (reader_left(&r)) {
        struct held_write w = held_write_place(&r, &size);
        put_bytes((*value)->data + w.offset, w.data.data, w.data.len);
    }
    if (change->resize)
        blob_resize(value, change->size);
    return true;
}
