/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/convert/etcd/etcd_snapshot.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/rng.h"
#include "proto/etcd_backend.pb-c.h"
#include "proto/rpc.pb-c.h"
#include "raftd/convert/etcd/etcd_auth.h"
#include "raftd/convert/etcd/etcd_history.h"
#include "raftd/convert/etcd/etcd_schema.h"
#include "raftd/state/lease/lease_image.h"

#define TRAILER_ALIGNMENT 512u /* a database is a multiple of this, so the remainder of the file's size shows the trailer */
#define HASH_STEP_BYTES (1u << 20)
#define SUPPORTED_MAJOR 3u
#define SUPPORTED_MINOR_MAX 7u
#define LEASE_TTL_S_MAX 9000000000 /* etcd's limit */
#define LEASE_GRANT_INDEX 1        /* before the first entry of the new log, so the first leader extends the lease */

/* Adds the file's name and the remedy to an error of a lower layer. */
static enum status explain(const struct etcd_snapshot *s, enum status st, const struct error *why, struct error *ret_error)
{
    if (st == ST_OK)
        return ST_OK;
    if (st == ST_CORRUPT)
        return error_set(ret_error, st, "%s: the etcd snapshot is corrupt: %s; copy it again or save a new snapshot", s->path, why->text);
    if (st == ST_NOT_FOUND)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: this bbolt database is not an etcd snapshot: %s", s->path, why->text);
    return error_set(ret_error, st, "%s: %s", s->path, why->text);
}

/* ---- opening ---- */

static enum status compute_digest(struct etcd_snapshot *s, uint64_t bytes, struct error *ret_error)
{
    struct digest *digest = digest_new_sha256();
    uint8_t *step = mem_alloc(HASH_STEP_BYTES);
    enum status st = ST_OK;

    for (uint64_t at = 0; st == ST_OK && at < bytes; at += HASH_STEP_BYTES) {
        size_t len = MIN(bytes - at, HASH_STEP_BYTES);

        st = bolt_read_at(s->fd, at, step, len, ret_error);
        if (st == ST_OK)
            digest_add(digest, slice_of(step, len));
        progress_update(s->progress, "hashing", at, bytes);
    }
    digest_end(digest, s->digest);
    digest_free(digest);
    free(step);
    return st;
}

static enum status check_trailer(struct etcd_snapshot *s, bool skip_hash_check, struct error *ret_error)
{
    uint64_t trailer_bytes = (uint64_t)s->stat.st_size % TRAILER_ALIGNMENT, bytes = (uint64_t)s->stat.st_size - trailer_bytes;
    uint8_t trailer[DIGEST_SHA256_BYTES];
    enum status st;

    if (trailer_bytes && trailer_bytes != sizeof trailer)
        return error_set(ret_error, ST_CORRUPT, "it ends with %" PRIu64 " bytes that are neither a page nor a SHA-256 checksum",
                         trailer_bytes);
    s->hash = ETCD_HASH_MISSING;
    st = compute_digest(s, bytes, ret_error);
    if (st != ST_OK || !trailer_bytes)
        return st;
    st = bolt_read_at(s->fd, bytes, trailer, sizeof trailer, ret_error);
    if (st != ST_OK)
        return st;
    s->hash = memcmp(trailer, s->digest, sizeof trailer) == 0 ? ETCD_HASH_VALID : ETCD_HASH_WRONG;
    if (s->hash != ETCD_HASH_VALID && !skip_hash_check)
        return error_set(ret_error, ST_CORRUPT, "it does not match its SHA-256 checksum");
    return ST_OK;
}

enum status etcd_snapshot_open(struct etcd_snapshot *s, bool skip_hash_check, struct error *ret_error)
{
    struct error why;
    enum status st;

    /* A running etcd holds an exclusive lock. Where locks are not supported, check_unchanged notices its writes. */
    if (flock(s->fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK)
        return error_set(ret_error, ST_BUSY, "%s: the database is in use; stop etcd, or use a file from etcdctl snapshot save", s->path);
    if (fstat(s->fd, &s->stat) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot read the snapshot: %s", s->path, strerror(errno));
    st = bolt_reader_init(&s->bolt, s->fd, (uint64_t)s->stat.st_size, &why);
    if (st == ST_OK)
        st = check_trailer(s, skip_hash_check, &why);
    return explain(s, st, &why, ret_error);
}

static bool has_same_size_and_mtime(const struct stat *a, const struct stat *b)
{
    return a->st_size == b->st_size && a->st_mtim.tv_sec == b->st_mtim.tv_sec && a->st_mtim.tv_nsec == b->st_mtim.tv_nsec;
}

static enum status check_unchanged(const struct etcd_snapshot *s, struct error *ret_error)
{
    struct stat now;

    if (fstat(s->fd, &now) < 0 || !has_same_size_and_mtime(&now, &s->stat))
        return error_set(ret_error, ST_IO, "the file changed while it was being read");
    return ST_OK;
}

/* ---- metadata ---- */

/* Parses the start of "MAJOR.MINOR.PATCH". */
static bool parse_version(struct slice value, unsigned long *ret_major, unsigned long *ret_minor)
{
    char text[16] = "", *end;

    put_bytes((uint8_t *)text, value.data, value.len < sizeof text ? value.len : sizeof text - 1);
    *ret_major = strtoul(text, &end, 10);
    if (end == text || *end != '.')
        return false;
    *ret_minor = strtoul(end + 1, &end, 10);
    return *end == '.';
}

static enum status check_storage_version(struct slice value, struct error *ret_error)
{
    unsigned long major, minor;

    if (!value.len) /* during an upgrade from 3.5 */
        return ST_OK;
    if (!parse_version(value, &major, &minor))
        return error_set(ret_error, ST_CORRUPT, ETCD_STORAGE_VERSION " is malformed");
    if (major != SUPPORTED_MAJOR || minor > SUPPORTED_MINOR_MAX)
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "the snapshot is from etcd %lu.%lu, but this raftctl supports up to %u.%u; use a newer raftctl, or etcdctl make-mirror", major,
            minor, SUPPORTED_MAJOR, SUPPORTED_MINOR_MAX);
    return ST_OK;
}

/* etcd has acknowledged a scheduled compaction, so it counts even if it has not finished. */
static enum status on_meta(void *arg, struct slice name, struct slice value, struct error *ret_error)
{
    struct etcd_contents *c = arg;
    struct mvcc_position at;
    bool is_deletion;

    if (slice_is(name, ETCD_STORAGE_VERSION))
        return check_storage_version(value, ret_error);
    if (!slice_is(name, ETCD_SCHEDULED_COMPACTION) && !slice_is(name, ETCD_FINISHED_COMPACTION))
        return ST_OK;
    if (!etcd_revision_decode(value, &at, &is_deletion))
        return error_set(ret_error, ST_CORRUPT, "the compact revision is malformed");
    if (at.main > c->compact_revision)
        c->compact_revision = at.main;
    return ST_OK;
}

static enum status on_cluster(void *arg, struct slice name, struct slice value, struct error *ret_error)
{
    struct etcd_contents *c = arg;
    unsigned long major, minor;

    (void)ret_error;
    if (slice_is(name, ETCD_CLUSTER_VERSION) && parse_version(value, &major, &minor))
        snprintf(c->version, sizeof c->version, "%u.%u", (uint16_t)major, (uint16_t)minor);
    return ST_OK;
}

static enum status on_alarm(void *arg, struct slice key, struct slice value, struct error *ret_error)
{
    struct etcd_contents *c = arg;
    Etcdserverpb__AlarmMember *alarm = etcdserverpb__alarm_member__unpack(NULL, key.len, key.data);

    (void)value;
    if (!alarm)
        return error_set(ret_error, ST_CORRUPT, "an alarm is malformed");
    c->has_corrupt_alarm |= alarm->alarm == ETCDSERVERPB__ALARM_TYPE__CORRUPT;
    etcdserverpb__alarm_member__free_unpacked(alarm, NULL);
    return ST_OK;
}

/* etcd creates all of these buckets at its first start. */
static enum status read_metadata(struct etcd_snapshot *s, struct etcd_contents *c, struct error *ret_error)
{
    c->compact_revision = ETCD_NEVER_COMPACTED;
    RETURN_IF_ERROR(bolt_reader_walk(&s->bolt, ETCD_BUCKET_META, on_meta, c, ret_error));
    RETURN_IF_ERROR(bolt_reader_walk(&s->bolt, ETCD_BUCKET_CLUSTER, on_cluster, c, ret_error));
    RETURN_IF_ERROR(bolt_reader_walk(&s->bolt, ETCD_BUCKET_ALARM, on_alarm, c, ret_error));
    return etcd_auth_read(&s->bolt, &c->auth, &c->dropped_grants, ret_error);
}

/* ---- leases ---- */

static bool is_valid_lease(const Raftfs__Etcd__Lease *m, struct slice key)
{
    if (!m->id || key.len != 8 || get_be64(key.data) != (uint64_t)m->id)
        return false;
    return m->ttl > 0 && m->ttl <= LEASE_TTL_S_MAX;
}

/* As in etcd, a lease starts with its full TTL unless it has a checkpoint. The table's clock stays at 0. */
static enum status on_lease(void *arg, struct slice key, struct slice value, struct error *ret_error)
{
    Raftfs__Etcd__Lease *m = raftfs__etcd__lease__unpack(NULL, value.len, value.data);
    enum status st = ST_CORRUPT;

    if (m && is_valid_lease(m, key)) {
        bool is_checkpointed = m->remaining_ttl > 0 && m->remaining_ttl <= m->ttl;
        struct lease lease = {.id = m->id,
                              .ttl_s = m->ttl,
                              .renewed = LEASE_GRANT_INDEX,
                              .ends_ns = (is_checkpointed ? m->remaining_ttl : m->ttl) * NS_PER_S,
                              .is_checkpointed = is_checkpointed};

        st = leases_add(arg, &lease, 0);
    }
    if (m)
        raftfs__etcd__lease__free_unpacked(m, NULL);
    if (st == ST_LIMIT)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the leases exceed raftd's limit of %llu bytes", LEASES_BYTES_MAX);
    if (st == ST_OK)
        return ST_OK;
    return error_set(ret_error, ST_CORRUPT, "lease %016" PRIx64 " is malformed", key.len == 8 ? get_be64(key.data) : 0);
}

static enum status import_leases(const struct leases *leases, struct mvcc_import *import, struct error *ret_error)
{
    CLEANUP(lease_image_fini) struct lease_image image = {0};
    CLEANUP(buf_fini) struct buf piece = {0};

    lease_image_take(&image, leases, 0);
    for (size_t i = 0; i < lease_image_pieces(&image); i++) {
        buf_clear(&piece);
        lease_image_append(&image, i, &piece);
        RETURN_IF_ERROR(mvcc_import_add_piece(import, buf_slice(&piece), ret_error));
    }
    return ST_OK;
}

/* ---- the whole file ---- */

static enum status read_buckets(struct etcd_snapshot *s, struct etcd_history *history, struct etcd_contents *contents,
                                struct error *ret_error)
{
    RETURN_IF_ERROR(read_metadata(s, contents, ret_error));
    history->compact_revision = contents->compact_revision;
    RETURN_IF_ERROR(bolt_reader_walk(&s->bolt, ETCD_BUCKET_LEASE, on_lease, history->leases, ret_error));
    RETURN_IF_ERROR(etcd_history_read(history, &s->bolt, ret_error));
    RETURN_IF_ERROR(import_leases(history->leases, history->import, ret_error));
    return check_unchanged(s, ret_error);
}

enum status etcd_snapshot_read(struct etcd_snapshot *s, const char *label, struct mvcc_import *import, struct etcd_contents *contents,
                               struct error *ret_error)
{
    CLEANUP(leases_fini) struct leases leases = {0};
    struct etcd_history history = {.import = import, .leases = &leases, .progress = s->progress, .label = label};
    struct error why;
    enum status st;

    leases_init(&leases, rng_seed_from_system());
    s->bolt.bytes_read = 0;
    st = read_buckets(s, &history, contents, &why);
    /* Also after a failure, because snapshot save keeps a snapshot that only etcd can restore. */
    contents->revision = history.revision;
    contents->key_count = history.key_count;
    contents->records_bytes = history.records_bytes;
    contents->lease_count = leases_count(&leases);
    leases_encode_summary(&leases, &contents->lease_summary);
    return explain(s, st, &why, ret_error);
}

void etcd_contents_fini(struct etcd_contents *contents)
{
    buf_fini(&contents->lease_summary);
    auth_fini(&contents->auth);
}
