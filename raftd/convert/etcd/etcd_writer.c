/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/convert/etcd/etcd_writer.h"

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "mvcc/record/record.h"
#include "proto/wire.h"
#include "raftd/convert/etcd/etcd_auth.h"
#include "raftd/convert/etcd/etcd_schema.h"

/* Field numbers of proto/kv.proto and proto/etcd_backend.proto. */
enum { KV_KEY = 1, KV_CREATE_REVISION = 2, KV_MOD_REVISION = 3, KV_VERSION = 4, KV_VALUE = 5, KV_LEASE = 6 };
enum { LEASE_ID = 1, LEASE_TTL = 2, LEASE_REMAINING_TTL = 3 };

void etcd_write_begin(struct bolt_writer *w)
{
    bolt_writer_begin_bucket(w, ETCD_BUCKET_KEY);
}

void etcd_write_record(struct bolt_writer *w, const uint8_t *record, struct buf *scratch)
{
    uint8_t revision[ETCD_REVISION_BYTES + 1];
    struct mvcc_kv kv;
    uint32_t flags;
    int64_t sub;

    record_decode(record, &kv, &sub, &flags);
    /* The key without a name (mvcc_import_leap) keeps only its deletion, from which etcdutl learns the revision. */
    if (!kv.key.len && !(flags & RECORD_TOMBSTONE))
        return;
    buf_clear(scratch);
    wire_bytes(scratch, KV_KEY, kv.key);
    if (!(flags & RECORD_TOMBSTONE)) {
        wire_int(scratch, KV_CREATE_REVISION, kv.create_rev);
        wire_int(scratch, KV_MOD_REVISION, kv.mod_rev);
        wire_int(scratch, KV_VERSION, kv.version);
        wire_bytes(scratch, KV_VALUE, kv.value);
        wire_int(scratch, KV_LEASE, kv.lease);
    }
    bolt_writer_put(w, etcd_revision_encode(record_position(record), flags & RECORD_TOMBSTONE, revision), buf_slice(scratch));
}

static void write_meta(struct bolt_writer *w, mvcc_rev compact_revision)
{
    uint8_t bytes[ETCD_REVISION_BYTES + 1];
    struct slice revision = etcd_revision_encode((struct mvcc_position){.main = compact_revision}, false, bytes);

    bolt_writer_begin_bucket(w, ETCD_BUCKET_META);
    if (compact_revision < 0)
        return;
    bolt_writer_put(w, slice_of_text(ETCD_FINISHED_COMPACTION), revision);
    bolt_writer_put(w, slice_of_text(ETCD_SCHEDULED_COMPACTION), revision);
}

/* The table is keyed by the big-endian ID, like etcd's bucket. */
static void write_leases(struct bolt_writer *w, const struct leases *leases)
{
    struct chunk_table_cursor cursor = {0};
    CLEANUP(buf_fini) struct buf value = {0};
    const uint8_t *row;
    struct slice key;

    bolt_writer_begin_bucket(w, ETCD_BUCKET_LEASE);
    while (chunk_table_next(&leases->by_id, &cursor, &key, &row)) {
        const struct lease *lease = (const void *)row;
        int64_t remaining_s = (lease->ends_ns - 1) / NS_PER_S + 1; /* rounded up, and never 0, which would mean the full TTL */

        buf_clear(&value);
        wire_int(&value, LEASE_ID, lease->id);
        wire_int(&value, LEASE_TTL, lease->ttl_s);
        wire_int(&value, LEASE_REMAINING_TTL, lease->is_checkpointed ? remaining_s : 0);
        bolt_writer_put(w, key, buf_slice(&value));
    }
}

void etcd_write_end(struct bolt_writer *w, mvcc_rev compact_revision, const char *storage_version, const struct leases *leases,
                    const struct auth *auth)
{
    static const char *const empty_buckets[] = {ETCD_BUCKET_ALARM, ETCD_BUCKET_CLUSTER, ETCD_BUCKET_MEMBERS, ETCD_BUCKET_REMOVED_MEMBERS};

    write_meta(w, compact_revision);
    if (storage_version)
        bolt_writer_put(w, slice_of_text(ETCD_STORAGE_VERSION), slice_of_text(storage_version));
    write_leases(w, leases);
    etcd_auth_write(w, auth);
    for (size_t i = 0; i < COUNT_OF(empty_buckets); i++)
        bolt_writer_begin_bucket(w, empty_buckets[i]);
}
