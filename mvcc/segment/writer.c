/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a segment under a temporary name and renames it when it is complete. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/segment/block.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/layout.h"

#define RECORDS_PER_CHAIN 8u /* these two give about two hash chains per TDB record */
#define BYTES_PER_CHAIN 4096u
#define BLOCK_RUN_BYTES (2u << 20) /* of blocks that are stored together, so that startup finds them close to each other */
#define MARGIN_DIVISOR 16u         /* for heads, parity and the headers of chunks */
/* A TDB file ends at 4 GiB. The rest is for the last record, the meta record and TDB's own free space. */
#define SEGMENT_FILE_BYTES_MAX (UINT64_C(3584) << 20)

static uint64_t file_bytes_max = SEGMENT_FILE_BYTES_MAX;

struct segment_writer {
    char dir[4096];
    uint64_t sequence;
    bool no_sync;
    uint64_t hash_size, expected_bytes;
    struct dbfile_writer file;
    unsigned overflow_count;
    uint64_t overflow_bytes;
    struct buf heads; /* the first position of each block, encoded for the meta */
    int error;        /* the first, or 0 */
    struct buf block; /* scratch space for one block */
    struct packer packer;
    struct slice *blocks; /* finished blocks; empty for those that are only in the current file */
    size_t block_count, block_cap;
    size_t stored_count, run_bytes; /* how many of them are stored, and the size of the others */
};

/* Reports a failed write. A full disk gives ST_NO_SPACE, because the write can be retried later. */
static enum status fail_to_write(struct error *ret_error, const char *path, const char *what)
{
    int error = errno;
    enum status st = error == ENOSPC || error == EDQUOT ? ST_NO_SPACE : ST_IO;

    return error_set(ret_error, st, "%s: %s: %s", path, what, strerror(error));
}

void segment_set_file_bytes_max(uint64_t bytes)
{
    file_bytes_max = bytes;
}

static void create_file(struct segment_writer *w)
{
    uint64_t left = w->expected_bytes > w->overflow_bytes ? w->expected_bytes - w->overflow_bytes : 0;
    char tmp[MVCC_FILE_BYTES];

    segment_file(tmp, w->dir, w->sequence, ".tdb.tmp");
    w->error = dbfile_create(&w->file, tmp, w->hash_size, MIN(left, file_bytes_max), w->no_sync || PLANTED(segment_not_synced));
}

/* Returns a finished block, which is valid until w->block changes. It is empty after an error. */
static struct slice get_block(struct segment_writer *w, size_t number)
{
    uint8_t key[SEGMENT_BLOCK_KEY_BYTES];

    if (w->blocks[number].data)
        return w->blocks[number];
    if (!w->error)
        w->error = dbfile_read_back(&w->file, segment_part_key(key, number, PART_BLOCK), &w->block);
    return w->error ? slice_of(NULL, 0) : buf_slice(&w->block);
}

/* Turns the full file into the next overflow file, and starts an empty one. The last file gets the meta record and the segment's name. */
static void overflow(struct segment_writer *w)
{
    char tmp[MVCC_FILE_BYTES], path[MVCC_FILE_BYTES];

    for (size_t i = 0; i < w->stored_count; i++) { /* for the parity */
        struct slice block = get_block(w, i);
        if (!w->blocks[i].data)
            w->blocks[i] = slice_of(mem_copy(block.data, block.len), block.len);
    }
    if (w->error)
        return;
    segment_file(tmp, w->dir, w->sequence, ".tdb.tmp");
    segment_overflow_path(w->dir, w->sequence, w->overflow_count++, path);
    w->overflow_bytes += w->file.used_bytes;
    w->error = dbfile_finish(&w->file);
    if (!w->error && rename(tmp, path) < 0)
        w->error = errno;
    if (!w->error)
        create_file(w);
}

struct segment_writer *segment_writer_new(const char *dir, uint64_t sequence, uint64_t records, uint64_t bytes, bool no_sync)
{
    struct segment_writer *w = mem_zero(sizeof *w);

    snprintf(w->dir, sizeof w->dir, "%s", dir);
    w->sequence = sequence;
    w->no_sync = no_sync;
    w->hash_size = records / RECORDS_PER_CHAIN + bytes / BYTES_PER_CHAIN;
    w->expected_bytes = bytes + bytes / MARGIN_DIVISOR;
    create_file(w);
    return w;
}

static void store(struct segment_writer *w, struct slice key, struct slice value)
{
    if (!w->error && w->file.used_bytes >= file_bytes_max)
        overflow(w);
    if (!w->error)
        w->error = dbfile_store(&w->file, key, value);
}

static void store_run(struct segment_writer *w)
{
    uint8_t key[SEGMENT_BLOCK_KEY_BYTES];

    for (; w->stored_count < w->block_count; w->stored_count++) {
        struct slice *block = &w->blocks[w->stored_count];
        store(w, segment_part_key(key, w->stored_count, PART_BLOCK), *block);
        free((void *)(uintptr_t)block->data);
        *block = slice_of(NULL, 0);
    }
    w->run_bytes = 0;
}

/* Stores the values of the current block, and keeps the block itself for store_run. */
static void end_block(struct segment_writer *w)
{
    uint8_t key[SEGMENT_CHUNK_KEY_BYTES];
    struct slice values = buf_slice(&w->packer.values);
    uint32_t crc;
    size_t len;

    if (!w->packer.count)
        return;
    for (size_t at = 0; at < values.len; at += len) {
        len = MIN(values.len - at, SEGMENT_CHUNK_BYTES);
        store(w, segment_chunk_key(key, w->block_count, at / SEGMENT_CHUNK_BYTES), slice_of(values.data + at, len));
    }
    buf_clear(&w->block);
    packer_end(&w->packer, &w->block);
    crc = crc32c(0, w->block.data, buf_len(&w->block));
    put_le32(buf_reserve(&w->block, SEGMENT_BLOCK_CRC_BYTES), crc);
    buf_commit(&w->block, SEGMENT_BLOCK_CRC_BYTES);
    w->blocks = mem_grow(w->blocks, &w->block_cap, w->block_count + 1, sizeof *w->blocks);
    w->blocks[w->block_count++] = slice_of(mem_copy(w->block.data, buf_len(&w->block)), buf_len(&w->block));
    w->run_bytes += buf_len(&w->block);
    if (w->run_bytes >= BLOCK_RUN_BYTES)
        store_run(w);
}

/* The groups depend on the number of blocks, so the blocks are read back. Keeping them would take as much memory as all their keys. */
static void store_parity(struct segment_writer *w)
{
    uint64_t groups = segment_parity_groups(w->block_count);
    uint8_t key[SEGMENT_BLOCK_KEY_BYTES];
    CLEANUP(buf_fini) struct buf parity = {0};

    for (uint64_t group = 0; group < groups; group++) {
        buf_clear(&parity);
        for (uint64_t i = group; i < w->block_count; i += groups)
            packed_xor(&parity, get_block(w, i));
        store(w, segment_part_key(key, group, PART_PARITY), buf_slice(&parity));
    }
}

void segment_writer_add(struct segment_writer *w, uint8_t *record)
{
    if (w->error)
        return;
    record_seal(record, record_len(record));
    if (!w->packer.count)
        buf_append(&w->heads, record + 16, SEGMENT_POSITION_BYTES); /* main and the low half of sub, both little-endian */
    packer_add(&w->packer, record);
    if (packer_is_full(&w->packer))
        end_block(w);
}

static void store_meta(struct segment_writer *w, const struct segment_meta *m, struct slice state)
{
    uint64_t blocks = buf_len(&w->heads) / SEGMENT_POSITION_BYTES;
    CLEANUP(buf_fini) struct buf b = {0};
    uint8_t *p = buf_reserve(&b, SEGMENT_META_BYTES + SEGMENT_PLACES_BYTES + sizeof(uint64_t)) + 4, key[] = SEGMENT_META_KEY;

    p = put_le32(p, SEGMENT_FORMAT_CHUNKED | w->overflow_count << SEGMENT_OVERFLOW_SHIFT);
    p = put_le64(p, m->sequence);
    p = put_le64(put_le64(p, (uint64_t)m->first_rev), (uint64_t)m->next_rev);
    p = put_le64(put_le64(p, m->applied_index), m->applied_term);
    p = put_le64(put_le64(p, (uint64_t)m->last_time_ns), m->record_count);
    INVARIANT(p == b.data + SEGMENT_META_BYTES);
    p = put_le64(put_le64(p, (uint64_t)m->base), blocks);
    p = put_le64(p, w->overflow_bytes + w->file.used_bytes + (size_t)(p - b.data) + buf_len(&w->heads) + state.len);
    buf_commit(&b, (size_t)(p - b.data));
    buf_append_slice(&b, buf_slice(&w->heads));
    buf_append_slice(&b, state);
    put_le32(b.data, crc32c(0, b.data + 4, buf_len(&b) - 4));
    if (!w->error)
        w->error = dbfile_store(&w->file, slice_of(key, sizeof key), buf_slice(&b));
}

/* Stores the remaining blocks and the meta record, and syncs the temporary file. */
static bool end_records(struct segment_writer *w, const struct segment_meta *meta, struct slice state)
{
    end_block(w);
    store_run(w);
    store_parity(w);
    store_meta(w, meta, state);
    if (!w->error)
        w->error = dbfile_finish(&w->file);
    errno = w->error;
    return !w->error;
}

static void remove_unfinished(const struct segment_writer *w)
{
    char path[MVCC_FILE_BYTES];

    segment_file(path, w->dir, w->sequence, ".tdb.tmp");
    unlink(path);
    for (unsigned i = 0; i < w->overflow_count; i++) {
        segment_overflow_path(w->dir, w->sequence, i, path);
        unlink(path);
    }
}

static enum status make_visible(struct segment_writer *w, const struct segment_meta *meta, struct slice state, struct error *ret_error)
{
    char tmp[MVCC_FILE_BYTES], path[MVCC_FILE_BYTES];

    segment_file(tmp, w->dir, w->sequence, ".tdb.tmp");
    segment_file(path, w->dir, w->sequence, ".tdb");
    if (!end_records(w, meta, state) && !PLANTED(flush_ignores_error))
        return fail_to_write(ret_error, tmp, "cannot write the file");
    /* Renames may reach the disk in any order, and the segment must not appear without its other files. */
    if (w->overflow_count && !w->no_sync)
        RETURN_IF_ERROR(segment_sync_names(w->dir, ret_error));
    if (rename(tmp, path) < 0)
        return fail_to_write(ret_error, path, "cannot rename the file");
    return ST_OK;
}

static void writer_free(struct segment_writer *w)
{
    dbfile_cancel(&w->file);
    packer_fini(&w->packer);
    for (size_t i = 0; i < w->block_count; i++)
        free((void *)(uintptr_t)w->blocks[i].data);
    free(w->blocks);
    buf_fini(&w->block);
    buf_fini(&w->heads);
    free(w);
}

enum status segment_writer_end(struct segment_writer *w, const struct segment_meta *meta, struct slice state, struct segment **ret_segment,
                               struct error *ret_error)
{
    enum status st = make_visible(w, meta, state, ret_error);

    if (st != ST_OK)
        remove_unfinished(w);
    else if (!w->no_sync && !PLANTED(segment_name_not_synced))
        st = segment_sync_names(w->dir, ret_error);
    if (st == ST_OK)
        st = segment_open(w->dir, w->sequence, ret_segment, ret_error);
    writer_free(w);
    return st;
}

void segment_writer_cancel(struct segment_writer *w)
{
    remove_unfinished(w);
    writer_free(w);
}
