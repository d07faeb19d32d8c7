/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A member is made as if it had just installed a snapshot: the store stands where a received one does, at the first entry of a log that is
 * yet to begin (mvcc/store_dir.h). All members of the new cluster do the same with the same file, and so begin alike.
 */
#include "ctl/data/restore.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "auth/auth.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/codec.h"
#include "common/mem.h"
#include "common/rng.h"
#include "ctl/data/backup_file.h"
#include "mvcc/record.h"
#include "mvcc/store_dir.h"
#include "mvcc/transfer.h"
#include "raftd/datadir/data_dir.h"
#include "raftd/node/leases/lease_pieces.h"
#include "raftd/node/members/level.h"

#define BEGIN_INDEX 1
#define BEGIN_TERM 1
#define BEGIN_GENERATION 1
#define SEGMENT_BYTES (64ull << 20)

/* What a backup says beside its records. */
struct contents {
    struct buf end; /* its last frame */
    mvcc_rev revision;
    uint64_t cluster_id;
    struct slice state; /* in `end` */
    struct members members;
    struct auth auth;
    int64_t written_ns; /* when the last change was made, since 1970 */
    uint64_t records_bytes;
};

static void contents_fini(struct contents *c)
{
    buf_fini(&c->end);
    members_fini(&c->members);
    auth_fini(&c->auth);
}

/* ---- reading ---- */

/* Of records that an import has taken. */
static void note_records(struct contents *c, struct slice records)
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

static enum status read_end(const char *path, struct slice frame, struct contents *c, struct error *ret_error)
{
    if (frame.len < BACKUP_END_BYTES)
        return error_set(ret_error, ST_CORRUPT, "%s: its end says too little: take another backup", path);
    buf_append_slice(&c->end, frame);
    c->revision = (mvcc_rev)get_le64(frame.data);
    c->cluster_id = get_le64(frame.data + 8);
    c->state = slice_behind(buf_slice(&c->end), BACKUP_END_BYTES);
    if (members_decode(&c->members, c->state) != ST_OK)
        return error_set(ret_error, ST_CORRUPT, "%s: its members cannot be read: take another backup", path);
    if (c->members.level > LEVEL_NOW)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: is of a newer version: use its raftctl", path);
    if (auth_decode(&c->auth, c->state) != ST_OK)
        return error_set(ret_error, ST_CORRUPT, "%s: its users cannot be read: take another backup", path);
    return ST_OK;
}

/* What an import has said. Where it finds the records wrong, the backup is to blame. */
static enum status explain_import(enum status st, const struct error *why, struct error *ret_error)
{
    return st == ST_OK ? ST_OK : error_set(ret_error, st, "%s%s", why->text, st == ST_CORRUPT ? ": take another backup" : "");
}

static enum status take_frame(const char *path, uint32_t kind, struct slice frame, struct mvcc_import *import, struct contents *c,
                              struct error *ret_error)
{
    struct error why;
    enum status st;

    switch (kind) {
    case BACKUP_RECORDS:
        st = mvcc_import_add(import, frame, &why);
        if (st == ST_OK)
            note_records(c, frame);
        return explain_import(st, &why, ret_error);
    case BACKUP_LEASES:
        return mvcc_import_add_piece(import, frame, ret_error);
    case BACKUP_END:
        return read_end(path, frame, c, ret_error);
    default:
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: holds what this version does not know: use a newer raftctl", path);
    }
}

/* All of the file: records and leases go to the import, the rest to `c`. */
static enum status read_frames(struct backup_file *f, const char *doing, struct mvcc_import *import, struct contents *c,
                               struct error *ret_error)
{
    struct buf frame = {0};
    uint32_t kind = 0;
    enum status st = backup_file_begin(f, doing, ret_error);

    while (st == ST_OK && kind != BACKUP_END) {
        st = backup_file_next(f, &kind, &frame, ret_error);
        if (st == ST_OK)
            st = take_frame(f->path, kind, buf_slice(&frame), import, c, ret_error);
    }
    buf_fini(&frame);
    return st;
}

/* As a restore reads it, but nothing is written. */
static enum status rehearse(struct backup_file *f, struct contents *c, struct error *ret_error)
{
    struct mvcc_import *import = NULL;
    struct error why;
    enum status st = mvcc_import_open(&(struct mvcc_options){.dir = f->path, .only_looks = true}, &import, ret_error);

    if (st == ST_OK)
        st = read_frames(f, "checking", import, c, ret_error);
    if (st == ST_OK)
        st = explain_import(mvcc_import_finish(import, &(struct mvcc_import_end){.revision = c->revision}, &why), &why, ret_error);
    mvcc_import_free(import);
    return st;
}

/* ---- describing ---- */

static void print_contents(const struct backup_file *f, const struct contents *c)
{
    time_t written = (time_t)(c->written_ns / NS_PER_S);
    char when[32];
    struct tm tm;
    struct buf shown = {0};

    escape_name(slice_of_text(f->path), &shown);
    printf("file       %s\nbytes      %" PRIu64 "\nrevision   %" PRId64 "\n", buf_text(&shown), f->at, c->revision);
    if (written && strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&written, &tm)))
        printf("last write %s\n", when);
    if (c->members.compacted)
        printf("compacted  %" PRId64 "\n", c->members.compacted - 1);
    printf("records    %" PRIu64 " bytes\ncluster    %" PRIx64 "\nmembers    ", c->records_bytes, c->cluster_id);
    buf_clear(&shown);
    for (unsigned i = 0; i < c->members.count; i++) {
        buf_append_text(&shown, i ? ", " : "");
        escape_name(slice_of_text(c->members.list[i].name), &shown);
    }
    puts(buf_text(&shown));
    buf_fini(&shown);
}

enum status backup_describe(const char *path, struct error *ret_error)
{
    struct backup_file f;
    struct contents c = {0};
    enum status st = backup_file_open(&f, path, ret_error);

    if (st == ST_OK)
        st = rehearse(&f, &c, ret_error);
    progress_end(&f.progress);
    if (st == ST_OK)
        print_contents(&f, &c);
    contents_fini(&c);
    backup_file_close(&f);
    return st;
}

/* ---- restoring ---- */

/* The founders of the new cluster, with what the old one had beside its members. */
static void make_state(const struct restore_order *order, const struct contents *c, struct buf *out)
{
    struct members members = {0};

    members_copy(&members, &order->conf->initial);
    members.level = c->members.level;
    members.compacted = order->bump_revision ? c->revision + order->bump_revision + 1 : c->members.compacted;
    members_encode(&members, out);
    leases_copy_summary(c->state, out);
    auth_encode(&c->auth, out);
    members_fini(&members);
}

static enum status finish(const struct restore_order *order, struct mvcc_import *import, const struct contents *c, struct error *ret_error)
{
    struct mvcc_import_end end = {.applied_index = BEGIN_INDEX, .applied_term = BEGIN_TERM, .revision = c->revision + order->bump_revision};
    struct buf state = {0};
    enum status st = order->bump_revision ? mvcc_import_leap(import, end.revision, ret_error) : ST_OK;

    make_state(order, c, &state);
    end.state = buf_slice(&state);
    if (st == ST_OK)
        st = mvcc_import_finish(import, &end, ret_error);
    buf_fini(&state);
    return st;
}

/* level: the backup's, as the rehearsal has found it. The identity will keep programs out that are below it. */
static enum status fill_store(struct backup_file *f, const struct restore_order *order, const char *store, unsigned level,
                              struct error *ret_error)
{
    struct mvcc_options options = {.dir = store, .memtable_bytes = SEGMENT_BYTES, .format = level_store_format(level)};
    struct mvcc_import *import = NULL;
    struct contents c = {0};
    enum status st = mvcc_import_open(&options, &import, ret_error);

    if (st == ST_OK)
        st = read_frames(f, "restoring", import, &c, ret_error);
    if (st == ST_OK && c.members.level != level)
        st = error_set(ret_error, ST_IO, "%s: was changed while it was read", f->path);
    if (st == ST_OK)
        st = finish(order, import, &c, ret_error);
    mvcc_import_free(import);
    contents_fini(&c);
    return st;
}

/*
 * The same on all members that begin with this file, at the same revision, and that of no other cluster: so clients notice, and what is left of
 * the old members is let in by none of the new ones.
 */
static uint64_t make_cluster_id(const struct backup_file *f, const struct restore_order *order)
{
    uint8_t bytes[8 + DIGEST_SHA256_BYTES + 8], digest[20], *end = put_le64(bytes, order->conf->cluster_id);

    end = put_bytes(end, f->digest, sizeof f->digest);
    if (order->bump_revision)
        end = put_le64(end, (uint64_t)order->bump_revision);
    digest_sha1(slice_of(bytes, (size_t)(end - bytes)), digest);
    return get_le64(digest) | 1;
}

/* ---- the directory ---- */

/* All that a restore makes of a store, and nothing else. */
static enum status remove_store(const struct data_dir *dir, struct error *ret_error)
{
    struct buf store = {0};
    enum status st;

    if (unlinkat(dir->member_fd, "current", 0) < 0 && errno != ENOENT)
        return error_set(ret_error, ST_IO, "%s/current: cannot be removed: %s", dir->member_path, strerror(errno));
    buf_printf(&store, "%s/store.%d", dir->member_path, BEGIN_GENERATION);
    st = mvcc_remove(buf_text(&store), ret_error);
    buf_fini(&store);
    return st;
}

/* The identity comes last: until then the directory is half restored, whatever a crash has left there. */
static enum status make_member(struct backup_file *f, const struct restore_order *order, unsigned level, struct data_dir *dir,
                               struct store_dir *stores, struct error *ret_error)
{
    char store[STORE_PATH_BYTES];
    struct members founders = {0};
    enum status st;

    stores->generation = BEGIN_GENERATION;
    stores->installed_index = BEGIN_INDEX;
    stores->installed_term = BEGIN_TERM;
    store_dir_name(stores, stores->generation, store);
    st = fill_store(f, order, store, level, ret_error);
    if (st == ST_OK)
        st = store_dir_write(stores, ret_error);
    if (st != ST_OK)
        return st;
    members_copy(&founders, &order->conf->initial);
    founders.level = level;
    st = data_dir_begin_restored(dir, make_cluster_id(f, order), order->conf->member_id, &founders, ret_error);
    members_fini(&founders);
    return st;
}

/* One that fails gives its space back. The mark stays: raftd would take the directory for that of a new, empty cluster. */
static enum status restore_into(struct backup_file *f, const struct restore_order *order, unsigned level, struct data_dir *dir,
                                struct error *ret_error)
{
    struct store_dir stores;
    struct error why;
    enum status st = dir->is_half_restored ? remove_store(dir, ret_error) : ST_OK;

    if (st == ST_OK)
        st = store_dir_look(&stores, dir->member_path, ret_error);
    if (st == ST_OK)
        st = data_dir_note_restoring(dir, ret_error);
    if (st != ST_OK)
        return st;
    st = make_member(f, order, level, dir, &stores, &why);
    if (st == ST_OK)
        return ST_OK;
    if (!data_dir_is_inhabited(dir->path))
        remove_store(dir, NULL);
    return error_set(ret_error, st, "%s%s", why.text, st == ST_CORRUPT ? "" : "; when that is mended, run the same command again");
}

static enum status refuse_place(const char *path, const char *what, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s: holds %s: give another --data-dir, or move that away", path, what);
}

/* Before anything is read or made. */
static enum status judge_place(const char *path, struct error *ret_error)
{
    char *copy = mem_text(path), *real = realpath(access(path, F_OK) == 0 ? path : dirname(copy), NULL);
    enum status st = data_dir_is_inhabited(path) ? refuse_place(path, "a member already", ret_error) : ST_OK;

    for (char *slash; st == ST_OK && real && (slash = strrchr(real, '/'));) {
        *slash = 0;
        if (strcmp(slash + 1, "member") == 0 && data_dir_is_inhabited(real))
            st = error_set(ret_error, ST_BAD_ARGUMENT, "%s: is among the files of the member in %s: give another --data-dir", path, real);
    }
    free(real);
    free(copy);
    return st;
}

static enum status open_place(struct data_dir *dir, const char *path, struct error *ret_error)
{
    enum status st = data_dir_open_to_restore(dir, path, rng_seed_from_system(), ret_error);

    if (st == ST_OK && !dir->is_new) /* it has come since judge_place */
        return refuse_place(path, "a member already", ret_error);
    if (st == ST_CORRUPT || (st == ST_OK && dir->has_log))
        return refuse_place(path, "what is left of a member", ret_error);
    return st;
}

enum status backup_restore(const struct restore_order *order, struct error *ret_error)
{
    struct backup_file f = {0};
    struct contents c = {0};
    struct data_dir dir = {.lock_fd = -1, .member_fd = -1};
    enum status st = judge_place(order->conf->data_dir, ret_error);

    if (st == ST_OK)
        st = backup_file_open(&f, order->path, ret_error);
    if (st == ST_OK && !f.is_plain)
        st = error_set(ret_error, ST_BAD_ARGUMENT, "%s: is no plain file, and a restore reads it twice: copy it to one first", f.path);
    if (st == ST_OK)
        st = rehearse(&f, &c, ret_error);
    if (st == ST_OK)
        st = open_place(&dir, order->conf->data_dir, ret_error);
    if (st == ST_OK)
        st = restore_into(&f, order, c.members.level, &dir, ret_error);
    data_dir_close(&dir);
    contents_fini(&c);
    backup_file_close(&f);
    return st;
}
