/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A restored member looks as if it had just installed a snapshot at index 1, with an empty log (mvcc/store_dir.h). All members of the
 * new cluster restore the same file, so they start with the same state.
 */
#include "ctl/data/restore.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "auth/auth.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/codec.h"
#include "common/escape.h"
#include "common/mem.h"
#include "common/rng.h"
#include "common/units.h"
#include "mvcc/store_dir.h"
#include "mvcc/transfer.h"
#include "raftd/convert/backup_info.h"
#include "raftd/datadir/data_dir.h"
#include "raftd/state/lease/lease_image.h"
#include "raftd/state/members/cluster_version.h"

#define INITIAL_INDEX 1
#define INITIAL_TERM 1
#define INITIAL_GENERATION 1
#define SEGMENT_BYTES (64ull << 20)

/* ---- describing ---- */

static void print_warning(const struct backup_file *f, const char *text)
{
    struct error line;

    error_set(&line, ST_OK, "%s: warning: %s", f->path, text); /* escapes the path */
    fprintf(stderr, "raftctl: %s\n", line.text);
}

static void print_warnings(struct backup_file *f, const struct backup_info *c)
{
    CLEANUP(buf_fini) struct buf text = {0};

    progress_end(&f->progress);
    if (f->is_etcd && f->etcd.hash == ETCD_HASH_WRONG)
        print_warning(f, "the snapshot does not match its SHA-256 checksum, so keys or values may be corrupt");
    if (c->etcd.has_corrupt_alarm)
        print_warning(f, "etcd had raised the alarm CORRUPT; check that the snapshot is from a member with the correct data");
    if (c->etcd.dropped_grants) {
        buf_printf(&text, "ignoring %" PRIu64 " grants without effect (permissions on an empty range, or roles that do not exist)",
                   c->etcd.dropped_grants);
        print_warning(f, buf_text(&text));
    }
}

static void print_etcd_info(const struct backup_file *f, const struct backup_info *c)
{
    printf("format     etcd%s%s\nsha256     %s\n", *c->etcd.version ? " " : "", c->etcd.version,
           f->etcd.hash == ETCD_HASH_VALID ? "ok" : "missing");
    printf("keys       %" PRIu64 "\nleases     %" PRIu64 "\n", c->etcd.key_count, c->etcd.lease_count);
    printf("users      %zu\nroles      %zu\nauth       %s\n", c->auth.user_count, c->auth.role_count,
           auth_is_on(&c->auth) ? "enabled" : "disabled");
}

static void print_cluster(const struct backup_info *c)
{
    CLEANUP(buf_fini) struct buf shown = {0};

    for (unsigned i = 0; i < c->members.count; i++) {
        buf_append_text(&shown, i ? ", " : "");
        escape_name(slice_of_text(c->members.list[i].name), &shown);
    }
    printf("cluster    %" PRIx64 "\nmembers    %s\n", c->cluster_id, buf_text(&shown));
}

static void print_info(const struct backup_file *f, const struct backup_info *c)
{
    CLEANUP(buf_fini) struct buf shown = {0};

    escape_name(slice_of_text(f->path), &shown);
    printf("file       %s\nbytes      %" PRIu64 "\nrevision   %" PRId64 "\n", buf_text(&shown), f->at, c->revision);
    if (c->written_ns)
        printf("last write %s\n", units_format_utc(c->written_ns / NS_PER_S).text);
    if (c->members.compacted)
        printf("compacted  %" PRId64 "\n", c->members.compacted - 1);
    printf("records    %" PRIu64 " bytes\n", c->records_bytes);
    if (f->is_etcd)
        print_etcd_info(f, c);
    else
        print_cluster(c);
}

enum status backup_describe(const char *path, struct error *ret_error)
{
    CLEANUP(backup_file_close) struct backup_file f = {0};
    CLEANUP(backup_info_fini) struct backup_info c = {0};

    RETURN_IF_ERROR(backup_file_open(&f, path, false, ret_error));
    RETURN_IF_ERROR(backup_verify(&f, "checking", &c, ret_error));
    print_warnings(&f, &c);
    print_info(&f, &c);
    return ST_OK;
}

/* ---- restoring ---- */

/* Encodes the new cluster's state: its initial members, and everything else from the backup. */
static void encode_state(const struct restore_options *options, const struct backup_info *c, struct buf *out)
{
    CLEANUP(members_fini) struct members members = {0};

    members_copy(&members, &options->conf->initial);
    members.level = c->members.level;
    members.hold = c->members.hold;
    members.compacted = options->bump_revision ? c->revision + options->bump_revision + 1 : c->members.compacted;
    members_encode(&members, out);
    leases_copy_summary(c->state, out);
    if (!options->omits_users)
        auth_encode(&c->auth, out);
}

static enum status finish(const struct restore_options *options, struct mvcc_import *import, const struct backup_info *c,
                          struct error *ret_error)
{
    struct mvcc_import_end end = {
        .applied_index = INITIAL_INDEX, .applied_term = INITIAL_TERM, .revision = c->revision + options->bump_revision};
    CLEANUP(buf_fini) struct buf state = {0};

    if (options->bump_revision)
        RETURN_IF_ERROR(mvcc_import_leap(import, end.revision, ret_error));
    encode_state(options, c, &state);
    end.state = buf_slice(&state);
    return mvcc_import_finish(import, &end, ret_error);
}

DEFINE_POINTER_CLEANUP(struct mvcc_import *, mvcc_import_free)

/* `level` is the backup's cluster version, found by backup_verify. */
static enum status import_store(struct backup_file *f, const struct restore_options *options, const char *store, unsigned level,
                                struct error *ret_error)
{
    struct mvcc_options import_options = {.dir = store, .memtable_bytes = SEGMENT_BYTES, .spill_bytes = SEGMENT_BYTES};
    CLEANUP(backup_info_fini) struct backup_info c = {0};
    CLEANUP(mvcc_import_free_cleanup) struct mvcc_import *import = NULL;

    RETURN_IF_ERROR(mvcc_import_open(&import_options, &import, ret_error));
    RETURN_IF_ERROR(backup_read(f, "restoring", import, &c, ret_error));
    if (c.members.level != level)
        return error_set(ret_error, ST_IO, "%s: the file changed during the restore", f->path);
    return finish(options, import, &c, ret_error);
}

/*
 * Derives an ID that is equal on all members restored from this file at the same revision, and differs from any other cluster's.
 * Clients thus notice the restore, and the new members reject surviving old ones.
 */
static uint64_t make_cluster_id(const struct backup_file *f, const struct restore_options *options)
{
    uint8_t bytes[8 + DIGEST_SHA256_BYTES + 8], digest[20], *end = put_le64(bytes, options->conf->cluster_id);

    end = put_bytes(end, f->digest, sizeof f->digest);
    if (options->bump_revision)
        end = put_le64(end, (uint64_t)options->bump_revision);
    digest_sha1(slice_of(bytes, (size_t)(end - bytes)), digest);
    return get_le64(digest) | 1;
}

/* ---- the directory ---- */

/* Removes the store files that a restore creates, and nothing else. */
static enum status remove_store(const struct data_dir *dir, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf store = {0};

    if (unlinkat(dir->member_fd, "current", 0) < 0 && errno != ENOENT)
        return error_set(ret_error, ST_IO, "cannot remove %s/current: %s", dir->member_path, strerror(errno));
    buf_printf(&store, "%s/store.%d", dir->member_path, INITIAL_GENERATION);
    return mvcc_remove(buf_text(&store), ret_error);
}

/* Writes the identity last. Until then the directory counts as half restored, whatever a crash leaves in it. */
static enum status make_member(struct backup_file *f, const struct restore_options *options, unsigned level, struct data_dir *dir,
                               struct store_dir *stores, struct error *ret_error)
{
    char store[STORE_PATH_BYTES];
    CLEANUP(members_fini) struct members initial_members = {0};

    stores->generation = INITIAL_GENERATION;
    stores->installed_index = INITIAL_INDEX;
    stores->installed_term = INITIAL_TERM;
    store_dir_name(stores, stores->generation, store);
    RETURN_IF_ERROR(import_store(f, options, store, level, ret_error));
    RETURN_IF_ERROR(store_dir_write(stores, ret_error));
    members_copy(&initial_members, &options->conf->initial);
    initial_members.level = level;
    return data_dir_begin_restored(dir, make_cluster_id(f, options), options->conf->member_id, &initial_members, ret_error);
}

/* A failed restore frees its disk space but leaves the restore marker. Without it, raftd would start a new, empty cluster there. */
static enum status restore_into(struct backup_file *f, const struct restore_options *options, unsigned level, struct data_dir *dir,
                                struct error *ret_error)
{
    struct store_dir stores;
    struct error why;
    enum status st;

    if (dir->is_half_restored)
        RETURN_IF_ERROR(remove_store(dir, ret_error));
    RETURN_IF_ERROR(store_dir_look(&stores, dir->member_path, ret_error));
    RETURN_IF_ERROR(data_dir_note_restoring(dir, ret_error));
    st = make_member(f, options, level, dir, &stores, &why);
    if (st == ST_OK)
        return ST_OK;
    if (!data_dir_is_inhabited(dir->path))
        remove_store(dir, NULL);
    return error_set(ret_error, st, "%s%s", why.text, st == ST_CORRUPT ? "" : "; fix the cause, then run the same command again");
}

static enum status reject_target(const char *path, const char *what, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the directory already contains %s; move it away or choose another --data-dir", path,
                     what);
}

/* Rejects a path that holds a member or lies inside one, before anything is read or created. */
static enum status validate_target(const char *path, struct error *ret_error)
{
    CLEANUP(free_cleanup) char *copy = mem_text(path), *real = NULL;

    if (data_dir_is_inhabited(path))
        return reject_target(path, "a member's data", ret_error);
    real = realpath(access(path, F_OK) == 0 ? path : dirname(copy), NULL);
    if (!real)
        return ST_OK;
    for (char *slash = strrchr(real, '/'); slash; slash = strrchr(real, '/')) {
        *slash = 0;
        if (strcmp(slash + 1, "member") == 0 && data_dir_is_inhabited(real))
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the path is inside the data directory %s; choose another --data-dir", path,
                             real);
    }
    return ST_OK;
}

static enum status open_target(struct data_dir *dir, const struct restore_options *options, struct error *ret_error)
{
    const char *path = options->conf->data_dir;
    enum status st = data_dir_open_to_restore(dir, path, options->random_seed ? options->random_seed : rng_seed_from_system(), ret_error);

    if (st == ST_OK && !dir->is_new) /* a member has appeared since validate_target */
        return reject_target(path, "a member's data", ret_error);
    if (st == ST_CORRUPT || (st == ST_OK && dir->has_log))
        return reject_target(path, "part of a member's data", ret_error);
    return st;
}

enum status backup_restore(const struct restore_options *options, struct error *ret_error)
{
    CLEANUP(backup_file_close) struct backup_file f = {0};
    CLEANUP(backup_info_fini) struct backup_info c = {0};
    CLEANUP(data_dir_close) struct data_dir dir = {.lock_fd = -1, .member_fd = -1};

    RETURN_IF_ERROR(validate_target(options->conf->data_dir, ret_error));
    RETURN_IF_ERROR(backup_file_open(&f, options->path, options->skip_hash_check, ret_error));
    if (!f.is_regular)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: cannot restore from a pipe or device; copy the backup to a regular file first",
                         f.path);
    RETURN_IF_ERROR(backup_verify(&f, "checking", &c, ret_error));
    if (f.is_etcd && f.etcd.hash == ETCD_HASH_MISSING && !options->skip_hash_check)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: the etcd snapshot has no SHA-256 checksum; if it is a copy of member/snap/db, add --skip-hash-check", f.path);
    print_warnings(&f, &c);
    RETURN_IF_ERROR(open_target(&dir, options, ret_error));
    return restore_into(&f, options, c.members.level, &dir, ret_error);
}
