/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcd stores whole values, but a backup may hold deltas (mvcc/record/delta.h). The first pass verifies the backup and collects the bases
 * of all deltas. The second notes where each base is in the file, and reads it again when a delta needs it.
 */
#include "raftd/convert/etcd_export.h"

#include <inttypes.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/rng.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"
#include "raftd/convert/backup_info.h"
#include "raftd/convert/etcd/etcd_writer.h"
#include "raftd/state/lease/lease_image.h"

#define CHECK_BYTES (1u << 20)
#define POSITION_BYTES 16u
#define LOCATION_BYTES 16u /* offset and length of a record; zeros until the second pass reaches it */
#define TABLE_FACTOR 2u    /* the chunks of a table may be half empty */

struct exporter {
    struct backup_file *backup;
    struct chunk_table bases; /* position -> location */
    const struct etcd_export_options *options;
    struct bolt_writer *writer;
    size_t unchecked_bytes;
    bool has_records;
    mvcc_rev compact_revision; /* the lowest that the records allow, or -1 */
    struct leases leases;
    struct arena arena;
    struct buf base, whole, scratch;
};

static enum status reject(const struct exporter *x, const char *what, struct error *ret_error)
{
    return error_set(ret_error, ST_CORRUPT, "%s: the backup's %s are corrupt; use another backup", x->backup->path, what);
}

static enum status explain_write(const struct exporter *x, int error, struct error *ret_error)
{
    return error ? error_set(ret_error, ST_IO, "%s: cannot write the file: %s", x->options->name, strerror(error)) : ST_OK;
}

static enum status check_memory(const struct exporter *x, struct error *ret_error)
{
    uint64_t bytes = TABLE_FACTOR * (x->bases.count * (POSITION_BYTES + LOCATION_BYTES) + x->leases.bytes);

    if (!x->options->memory_bytes || bytes <= x->options->memory_bytes)
        return ST_OK;
    return error_set(ret_error, ST_OVER_MEMORY,
                     "the member has too little memory to prepare a snapshot in etcd's format; compact the history, "
                     "or use --snapshot-format=raftd and convert the backup with raftctl snapshot export");
}

/* Counts processed bytes. Fails if a write has failed, if the tables have outgrown their limit, or if the caller wants to stop. */
static enum status advance(struct exporter *x, size_t bytes, struct error *ret_error)
{
    RETURN_IF_ERROR(explain_write(x, bolt_writer_error(x->writer), ret_error));
    RETURN_IF_ERROR(check_memory(x, ret_error));
    x->unchecked_bytes += bytes;
    if (!x->options->check_fn || x->unchecked_bytes < CHECK_BYTES)
        return ST_OK;
    x->unchecked_bytes = 0;
    return x->options->check_fn(x->options->arg, ret_error);
}

static struct slice position_key(struct mvcc_position at, uint8_t ret_key[POSITION_BYTES])
{
    put_be64(put_be64(ret_key, (uint64_t)at.main), (uint64_t)at.sub);
    return slice_of(ret_key, POSITION_BYTES);
}

/* ---- first pass ---- */

static enum status collect_bases(void *arg, uint32_t kind, struct slice records, struct error *ret_error)
{
    struct exporter *x = arg;
    size_t bytes = records.len;

    for (; kind == BACKUP_RECORDS && records.len; records = slice_behind(records, record_len(records.data))) {
        uint8_t key[POSITION_BYTES];
        struct delta delta;
        bool is_new;

        if (delta_decode(records.data, &delta))
            chunk_table_put(&x->bases, position_key(delta.before, key), &is_new);
    }
    return advance(x, bytes, ret_error);
}

/* ---- second pass ---- */

static enum status find_base(void *arg, struct mvcc_position at, const uint8_t **ret_record)
{
    struct exporter *x = arg;
    uint8_t key[POSITION_BYTES], *record;
    const uint8_t *location = chunk_table_get(&x->bases, position_key(at, key));
    size_t len = location ? get_le64(location + 8) : 0;

    if (!len)
        return ST_NOT_FOUND;
    record = buf_reserve(&x->base, len);
    RETURN_IF_ERROR(bolt_read_at(fileno(x->backup->file), get_le64(location), record, len, NULL));
    *ret_record = record;
    return record_is_valid(slice_of(record, len), at.main, at.sub) ? ST_OK : ST_CORRUPT;
}

static enum status export_record(struct exporter *x, const uint8_t *record, uint64_t offset, struct error *ret_error)
{
    uint8_t key[POSITION_BYTES], *location = chunk_table_edit(&x->bases, position_key(record_position(record), key));
    bool is_first = !x->has_records;
    struct mvcc_kv kv;
    uint32_t flags;
    int64_t sub;

    x->has_records = true;
    record_decode(record, &kv, &sub, &flags);
    if (flags & RECORD_BASE) {
        x->compact_revision = kv.mod_rev < INT64_MAX ? kv.mod_rev + 1 : kv.mod_rev;
        return is_first ? ST_OK : reject(x, "records", ret_error);
    }
    if (location)
        put_le64(put_le64(location, offset), record_len(record));
    if (flags & RECORD_PATCH) {
        enum status st = kv.value_len <= BACKUP_FRAME_BYTES_MAX ? delta_materialize(record, find_base, x, &x->whole) : ST_CORRUPT;

        if (st != ST_OK)
            return error_set(ret_error, st, "%s: cannot rebuild the value of revision %" PRId64 " from its deltas; use another backup",
                             x->backup->path, kv.mod_rev);
        record = buf_slice(&x->whole).data;
    }
    etcd_write_record(x->writer, record, &x->scratch);
    return advance(x, record_len(record), ret_error);
}

static enum status export_frame(void *arg, uint32_t kind, struct slice payload, struct error *ret_error)
{
    struct exporter *x = arg;

    if (kind == BACKUP_LEASES)
        return leases_restore_piece(&x->leases, &x->arena, payload, 0) == ST_OK ? advance(x, 0, ret_error) : reject(x, "leases", ret_error);
    for (; kind == BACKUP_RECORDS && payload.len; payload = slice_behind(payload, record_len(payload.data)))
        RETURN_IF_ERROR(export_record(x, payload.data, x->backup->at - payload.len, ret_error));
    return ST_OK;
}

static enum status write_snapshot(struct exporter *x, struct backup_info *c, struct error *ret_error)
{
    etcd_write_begin(x->writer);
    RETURN_IF_ERROR(backup_verify(x->backup, "exporting", c, ret_error));
    if (leases_finish_restore(&x->leases, c->state, 0) != ST_OK)
        return reject(x, "leases", ret_error);
    if (c->members.compacted > x->compact_revision)
        x->compact_revision = c->members.compacted - 1;
    etcd_write_end(x->writer, x->compact_revision, x->options->storage_version, &x->leases, &c->auth);
    return explain_write(x, bolt_writer_finish(x->writer), ret_error);
}

enum status etcd_export(struct backup_file *backup, const struct etcd_export_options *options, mvcc_rev *ret_revision,
                        struct error *ret_error)
{
    struct exporter x = {.backup = backup, .options = options, .bases = {.tail_bytes = LOCATION_BYTES}, .compact_revision = -1};
    struct backup_info first = {.frame_fn = collect_bases, .frame_arg = &x}, second = {.frame_fn = export_frame, .frame_arg = &x};
    enum status st;

    x.writer = bolt_writer_new(options->fd);
    leases_init(&x.leases, rng_seed_from_system());
    arena_init(&x.arena);
    st = backup_verify(backup, "checking", &first, ret_error);
    backup_info_fini(&first);
    if (st == ST_OK)
        st = write_snapshot(&x, &second, ret_error);
    if (st == ST_OK)
        *ret_revision = second.revision;
    backup_info_fini(&second);
    bolt_writer_free(x.writer);
    chunk_table_fini(&x.bases);
    leases_fini(&x.leases);
    arena_fini(&x.arena);
    buf_fini(&x.base);
    buf_fini(&x.whole);
    buf_fini(&x.scratch);
    return st;
}
