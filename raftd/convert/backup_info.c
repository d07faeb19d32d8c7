/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/convert/backup_info.h"

#include <inttypes.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "mvcc/record/record.h"
#include "raftd/state/members/cluster_version.h"

void backup_info_fini(struct backup_info *c)
{
    buf_fini(&c->end);
    members_fini(&c->members);
    auth_fini(&c->auth);
    etcd_contents_fini(&c->etcd);
}

/* ---- raftd backups ---- */

/* Updates the statistics with records that the import has validated. */
static void count_records(struct backup_info *c, struct slice records)
{
    struct mvcc_kv kv;
    uint32_t flags;
    int64_t sub;

    c->records_bytes += records.len;
    for (; records.len; records = slice_behind(records, record_len(records.data))) {
        record_decode(records.data, &kv, &sub, &flags);
        if (kv.mod_time_ns > c->written_ns)
            c->written_ns = kv.mod_time_ns;
    }
}

static enum status read_end(const char *path, struct slice frame, struct backup_info *c, struct error *ret_error)
{
    if (frame.len < BACKUP_END_BYTES)
        return error_set(ret_error, ST_CORRUPT, "%s: the backup's metadata is truncated; use another backup", path);
    buf_append_slice(&c->end, frame);
    c->revision = (mvcc_rev)get_le64(frame.data);
    c->cluster_id = get_le64(frame.data + 8);
    c->state = slice_behind(buf_slice(&c->end), BACKUP_END_BYTES);
    if (members_decode(&c->members, c->state) != ST_OK)
        return error_set(ret_error, ST_CORRUPT, "%s: the backup's member list is corrupt; use another backup", path);
    if (!version_is_supported(c->members.level))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: the backup has cluster version %u, but this raftctl supports up to %u; use a newer raftctl", path,
                         c->members.level, LEVEL_NOW);
    if (auth_decode(&c->auth, c->state) != ST_OK)
        return error_set(ret_error, ST_CORRUPT, "%s: the backup's users and roles are corrupt; use another backup", path);
    return ST_OK;
}

/* Passes on an import error. Invalid records mean that the backup is corrupt. */
static enum status explain_import(enum status st, const struct error *why, struct error *ret_error)
{
    if (st == ST_OK)
        return ST_OK;
    return error_set(ret_error, st, "%s%s", why->text, st == ST_CORRUPT ? "; use another backup" : "");
}

static enum status import_frame(const char *path, uint32_t kind, struct slice frame, struct mvcc_import *import, struct backup_info *c,
                                struct error *ret_error)
{
    struct error why;
    enum status st;

    switch (kind) {
    case BACKUP_RECORDS:
        st = mvcc_import_add(import, frame, &why);
        if (st == ST_OK)
            count_records(c, frame);
        return explain_import(st, &why, ret_error);
    case BACKUP_LEASES:
        return mvcc_import_add_piece(import, frame, ret_error);
    case BACKUP_END:
        return read_end(path, frame, c, ret_error);
    default:
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the backup contains an unknown frame type (%" PRIu32 "); use a newer raftctl",
                         path, kind);
    }
}

static enum status read_frames(struct backup_file *f, const char *label, struct mvcc_import *import, struct backup_info *c,
                               struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf frame = {0};
    uint32_t kind = 0;

    RETURN_IF_ERROR(backup_file_begin(f, label, ret_error));
    while (kind != BACKUP_END) {
        RETURN_IF_ERROR(backup_file_next(f, &kind, &frame, ret_error));
        RETURN_IF_ERROR(import_frame(f->path, kind, buf_slice(&frame), import, c, ret_error));
        if (c->frame_fn)
            RETURN_IF_ERROR(c->frame_fn(c->frame_arg, kind, buf_slice(&frame), ret_error));
    }
    return ST_OK;
}

/* ---- etcd snapshots ---- */

static enum status read_etcd(struct backup_file *f, const char *label, struct mvcc_import *import, struct backup_info *c,
                             struct error *ret_error)
{
    enum status st = etcd_snapshot_read(&f->etcd, label, import, &c->etcd, ret_error);

    c->revision = c->etcd.revision;
    c->records_bytes = c->etcd.records_bytes;
    c->state = buf_slice(&c->etcd.lease_summary);
    c->members.level = LEVEL_NOW;
    c->members.compacted = c->etcd.compact_revision + 1;
    c->auth = c->etcd.auth;
    c->etcd.auth = (struct auth){0};
    return st;
}

/* ---- both ---- */

enum status backup_read(struct backup_file *f, const char *label, struct mvcc_import *import, struct backup_info *c,
                        struct error *ret_error)
{
    return f->is_etcd ? read_etcd(f, label, import, c, ret_error) : read_frames(f, label, import, c, ret_error);
}

DEFINE_POINTER_CLEANUP(struct mvcc_import *, mvcc_import_free)

enum status backup_verify(struct backup_file *f, const char *label, struct backup_info *c, struct error *ret_error)
{
    CLEANUP(mvcc_import_free_cleanup) struct mvcc_import *import = NULL;
    struct error why;

    RETURN_IF_ERROR(mvcc_import_open(&(struct mvcc_options){.dir = f->path, .only_looks = true}, &import, ret_error));
    RETURN_IF_ERROR(backup_read(f, label, import, c, ret_error));
    return explain_import(mvcc_import_finish(import, &(struct mvcc_import_end){.revision = c->revision}, &why), &why, ret_error);
}
