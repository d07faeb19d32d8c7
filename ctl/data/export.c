/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcd stores whole values, but a backup may hold deltas (mvcc/record/delta.h). The first pass verifies the backup and collects the bases
 * of all deltas. The second notes where each base is in the file, and reads it again when a delta needs it.
 */
#include "ctl/data/export.h"

#include <inttypes.h>
#include <stddef.h>
#include <sys/stat.h>

#include "common/codec.h"
#include "common/escape.h"
#include "common/rng.h"
#include "ctl/data/backup_info.h"
#include "ctl/data/output_file.h"
#include "ctl/etcd/etcd_writer.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"
#include "raftd/state/lease/lease_image.h"

#define POSITION_BYTES 16u
#define LOCATION_BYTES 16u /* offset and length of a record; zeros until the second pass reaches it */

struct exporter {
    struct backup_file backup;
    struct chunk_table bases; /* position -> location */
    struct output_file output;
    struct bolt_writer *writer;
    bool has_records;
    mvcc_rev compact_revision; /* the lowest that the records allow, or -1 */
    struct leases leases;
    struct arena arena;
    struct buf base, whole, scratch;
};

static enum status reject(const struct exporter *x, const char *what, struct error *ret_error)
{
    return error_set(ret_error, ST_CORRUPT, "%s: the backup's %s are corrupt; use another backup", x->backup.path, what);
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

    (void)ret_error;
    for (; kind == BACKUP_RECORDS && records.len; records = slice_behind(records, record_len(records.data))) {
        uint8_t key[POSITION_BYTES];
        struct delta delta;
        bool is_new;

        if (delta_decode(records.data, &delta))
            chunk_table_put(&x->bases, position_key(delta.before, key), &is_new);
    }
    return ST_OK;
}

/* ---- second pass ---- */

static enum status find_base(void *arg, struct mvcc_position at, const uint8_t **ret_record)
{
    struct exporter *x = arg;
    uint8_t key[POSITION_BYTES], *record;
    const uint8_t *location = chunk_table_get(&x->bases, position_key(at, key));
    size_t len = location ? get_le64(location + 8) : 0;
    enum status st;

    if (!len)
        return ST_NOT_FOUND;
    record = buf_reserve(&x->base, len);
    st = bolt_read_at(fileno(x->backup.file), get_le64(location), record, len, NULL);
    if (st != ST_OK)
        return st;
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
                             x->backup.path, kv.mod_rev);
        record = buf_slice(&x->whole).data;
    }
    etcd_write_record(x->writer, record, &x->scratch);
    return ST_OK;
}

static enum status export_frame(void *arg, uint32_t kind, struct slice payload, struct error *ret_error)
{
    struct exporter *x = arg;
    enum status st = ST_OK;

    if (kind == BACKUP_LEASES && leases_restore_piece(&x->leases, &x->arena, payload, 0) != ST_OK)
        return reject(x, "leases", ret_error);
    for (; st == ST_OK && kind == BACKUP_RECORDS && payload.len; payload = slice_behind(payload, record_len(payload.data)))
        st = export_record(x, payload.data, x->backup.at - payload.len, ret_error);
    return st == ST_OK && bolt_writer_error(x->writer) ? output_file_fail(&x->output, bolt_writer_error(x->writer), ret_error) : st;
}

static enum status write_snapshot(struct exporter *x, struct backup_info *c, struct error *ret_error)
{
    enum status st;
    int error;

    etcd_write_begin(x->writer);
    st = backup_verify(&x->backup, "exporting", c, ret_error);
    if (st != ST_OK)
        return st;
    if (leases_finish_restore(&x->leases, c->state, 0) != ST_OK)
        return reject(x, "leases", ret_error);
    if (c->members.compacted > x->compact_revision)
        x->compact_revision = c->members.compacted - 1;
    etcd_write_end(x->writer, x->compact_revision, &x->leases, &c->auth);
    error = bolt_writer_finish(x->writer);
    return error ? output_file_fail(&x->output, error, ret_error) : output_file_commit(&x->output, ret_error);
}

static enum status export_to(struct exporter *x, const char *path, struct error *ret_error)
{
    struct backup_info c = {.frame_fn = export_frame, .frame_arg = x};
    struct buf shown = {0};
    enum status st = output_file_open(&x->output, path, ret_error);

    if (st == ST_OK) {
        x->writer = bolt_writer_new(x->output.fd);
        st = write_snapshot(x, &c, ret_error);
        bolt_writer_free(x->writer);
    }
    output_file_close(&x->output);
    progress_end(&x->backup.progress);
    escape_name(slice_of_text(path), &shown);
    if (st == ST_OK)
        printf("%s: exported at revision %" PRId64 "; restore it with etcdutl snapshot restore\n"
               "An etcd snapshot has no authors or commit times; keep the backup if you need them.\n",
               buf_text(&shown), c.revision);
    buf_fini(&shown);
    backup_info_fini(&c);
    return st;
}

/* ---- the files ---- */

static bool is_backup_itself(const struct backup_file *f, const char *path, const char *suffix)
{
    struct buf name = {0};
    struct stat a, b;
    bool is_same;

    buf_printf(&name, "%s%s", path, suffix);
    is_same = fstat(fileno(f->file), &a) == 0 && stat(buf_text(&name), &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
    buf_fini(&name);
    return is_same;
}

static enum status validate_paths(const struct backup_file *f, const char *path, struct error *ret_error)
{
    if (f->is_etcd)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: this is already an etcd snapshot; restore it with etcdutl snapshot restore",
                         f->path);
    if (!f->is_regular)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: cannot export from a pipe or device; copy the backup to a regular file first",
                         f->path);
    if (is_backup_itself(f, path, "") || is_backup_itself(f, path, OUTPUT_FILE_SUFFIX))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: writing this file would overwrite the backup; choose another name", path);
    return output_file_validate(path, ret_error);
}

enum status backup_export(const char *backup_path, const char *path, struct error *ret_error)
{
    struct exporter x = {.bases = {.tail_bytes = LOCATION_BYTES}, .compact_revision = -1};
    struct backup_info c = {.frame_fn = collect_bases, .frame_arg = &x};
    enum status st = backup_file_open(&x.backup, backup_path, false, ret_error);

    leases_init(&x.leases, rng_seed_from_system());
    arena_init(&x.arena);
    if (st == ST_OK)
        st = validate_paths(&x.backup, path, ret_error);
    if (st == ST_OK)
        st = backup_verify(&x.backup, "checking", &c, ret_error);
    backup_info_fini(&c);
    if (st == ST_OK)
        st = export_to(&x, path, ret_error);
    backup_file_close(&x.backup);
    chunk_table_fini(&x.bases);
    leases_fini(&x.leases);
    arena_fini(&x.arena);
    buf_fini(&x.base);
    buf_fini(&x.whole);
    buf_fini(&x.scratch);
    return st;
}

/* ---- the command ---- */

struct export_conf {
    const char *words[2];
};

static enum status run_export(struct command_call *call, struct error *ret_error)
{
    const struct export_conf *conf = call->conf;

    return backup_export(conf->words[0], conf->words[1], ret_error);
}

const struct command export_command = {
    .name = "snapshot export",
    .arguments = "BACKUP FILE",
    .summary = "Convert a backup to an etcd snapshot.",
    .details = "Keys, history, revisions, leases, users and roles are kept. Authors and commit times are not.",
    .example = "raftctl snapshot export backup.db etcd.db",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct export_conf),
    .run_fn = run_export,
};
