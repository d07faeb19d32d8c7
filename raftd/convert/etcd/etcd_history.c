/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftd needs every revision from the compact revision on, with sub-revisions 0, 1, 2 and so on, and a mark on the last change. etcd's
 * file differs in three ways:
 *   - It has no such mark. So each record is held back until the next one is known.
 *   - Older versions compact away the deletions of the compact revision itself. Its remaining changes are renumbered, which clients
 *     cannot see. If none remains, a key without a name is put and deleted, as in mvcc_import_leap.
 *   - `etcdutl snapshot restore --bump-revision` adds a record without a key. It is skipped.
 */
#include "raftd/convert/etcd/etcd_history.h"

#include <inttypes.h>

#include "common/cleanup.h"
#include "common/rng.h"
#include "mvcc/record/record.h"
#include "proto/arena.h"
#include "proto/kv.pb-c.h"
#include "raftd/convert/etcd/etcd_schema.h"

#define FIRST_REVISION 2 /* revision 1 is the empty store */
#define PROGRESS_STEP_BYTES (1u << 20)

/* What the table of keys says about a key's hash. */
enum { KEY_UNKNOWN, KEY_EXISTS, KEY_DELETED_AT_COMPACTION };

struct converter {
    struct etcd_history *history;
    struct bolt_reader *bolt;
    struct arena arena;
    struct buf held;           /* the last record, not yet sealed */
    struct mvcc_position last; /* its position */
    struct hash_secret secret;
    struct key_owners keys;
    uint64_t shown_bytes;
};

static enum status reject(struct mvcc_position at, const char *what, struct error *ret_error)
{
    return error_set(ret_error, ST_CORRUPT, "revision %" PRId64 ", change %" PRId64 " %s", at.main, at.sub, what);
}

/* ---- writing records ---- */

static enum status release_held(struct converter *c, bool is_last, struct error *ret_error)
{
    size_t len = buf_len(&c->held);
    enum status st;

    if (!len)
        return ST_OK;
    if (is_last)
        record_set_last(c->held.data + c->held.start);
    record_seal(c->held.data + c->held.start, len);
    st = mvcc_import_add(c->history->import, buf_slice(&c->held), ret_error);
    c->history->records_bytes += len;
    buf_clear(&c->held);
    return st;
}

static void hold(struct converter *c, const struct mvcc_kv *kv, int64_t sub, uint32_t flags)
{
    record_encode(buf_reserve(&c->held, record_bytes(kv)), kv, sub, flags);
    buf_commit(&c->held, record_bytes(kv));
}

static int64_t next_sub(const struct converter *c, mvcc_rev main)
{
    return main == c->last.main ? c->last.sub + 1 : 0;
}

static enum status add_record(struct converter *c, const struct mvcc_kv *kv, bool is_deletion, struct error *ret_error)
{
    enum status st = release_held(c, kv->mod_rev != c->last.main, ret_error);

    c->last = (struct mvcc_position){kv->mod_rev, next_sub(c, kv->mod_rev)};
    hold(c, kv, c->last.sub, is_deletion ? RECORD_TOMBSTONE : 0);
    return st;
}

/* Gives the compact revision a change if it has none. Call it before any later revision. */
static enum status fill_compact_revision(struct converter *c, struct error *ret_error)
{
    mvcc_rev rev = c->history->compact_revision;

    if (c->last.main >= rev)
        return ST_OK;
    RETURN_IF_ERROR(add_record(c, &(struct mvcc_kv){.create_rev = rev, .mod_rev = rev, .version = 1}, false, ret_error));
    return add_record(c, &(struct mvcc_kv){.mod_rev = rev}, true, ret_error);
}

/* ---- checking changes ---- */

static enum status check_no_gap(struct converter *c, struct mvcc_position at, struct error *ret_error)
{
    RETURN_IF_ERROR(fill_compact_revision(c, ret_error));
    if (at.main > c->last.main + 1)
        return error_set(ret_error, ST_CORRUPT, "revision %" PRId64 " is missing", c->last.main + 1);
    if (at.sub != next_sub(c, at.main))
        return reject((struct mvcc_position){at.main, next_sub(c, at.main)}, "is missing", ret_error);
    return ST_OK;
}

/* Returns false for a deletion that raftd would reject at startup: one of a key that does not exist, unless a compaction explains it. */
static bool track_key(struct converter *c, struct slice key, mvcc_rev rev, bool is_deletion)
{
    mvcc_rev compact_revision = c->history->compact_revision;
    uint64_t hash = keyed_hash(&c->secret, key);
    unsigned at = 0;
    int64_t old = key_owners_next(&c->keys, hash, &at);
    int64_t deleted = rev == compact_revision ? KEY_DELETED_AT_COMPACTION : KEY_UNKNOWN;
    int64_t new = is_deletion ? deleted : KEY_EXISTS;
    bool may_be_compacted = rev <= compact_revision && old != KEY_DELETED_AT_COMPACTION;

    if (is_deletion && old != KEY_EXISTS && !may_be_compacted)
        return false;
    if (old == new)
        return true;
    if (old != KEY_UNKNOWN)
        key_owners_remove(&c->keys, hash, old);
    if (new != KEY_UNKNOWN)
        key_owners_add(&c->keys, hash, new);
    c->history->key_count += new == KEY_EXISTS;
    c->history->key_count -= old == KEY_EXISTS;
    return true;
}

static bool put_is_valid(const Mvccpb__KeyValue *m, mvcc_rev rev)
{
    if (m->create_revision < FIRST_REVISION || m->create_revision > rev)
        return false;
    if (m->version < 1 || m->version > ETCD_REVISION_MAX)
        return false;
    return m->mod_revision == rev;
}

static enum status convert(struct converter *c, struct mvcc_position at, bool is_deletion, const Mvccpb__KeyValue *m,
                           struct error *ret_error)
{
    struct etcd_history *h = c->history;
    struct mvcc_kv kv = {.key = slice_of(m->key.data, m->key.len), .mod_rev = at.main};
    bool has_valid_numbers = at.main >= FIRST_REVISION && (is_deletion || put_is_valid(m, at.main));

    if (!kv.key.len && at.main <= h->compact_revision)
        return ST_OK;
    if (!kv.key.len || !has_valid_numbers)
        return reject(at, "has an invalid key, revision or version", ret_error);
    if (m->key.len + m->value.len > RECORD_BYTES_MAX)
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "revision %" PRId64
            " has a key and value of %zu bytes, above raftd's limit of %u; delete the key in etcd, compact, and save a new snapshot",
            at.main, m->key.len + m->value.len, RECORD_BYTES_MAX);
    if (at.main > h->compact_revision)
        RETURN_IF_ERROR(check_no_gap(c, at, ret_error));
    if (!track_key(c, kv.key, at.main, is_deletion))
        return reject(at, "deletes a key that does not exist", ret_error);
    if (!is_deletion) {
        kv.value = slice_of(m->value.data, m->value.len);
        kv.create_rev = m->create_revision;
        kv.version = m->version;
        kv.lease = m->lease;
    }
    if (leases_count(h->leases)) /* like etcd, this keeps a key whose lease does not exist */
        leases_attach(h->leases, kv.key, kv.lease);
    if (h->leases->bytes > LEASES_BYTES_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the leases and their keys exceed raftd's limit of %llu bytes", LEASES_BYTES_MAX);
    return add_record(c, &kv, is_deletion, ret_error);
}

static enum status on_change(void *arg, struct slice revision, struct slice value, struct error *ret_error)
{
    struct converter *c = arg;
    struct mvcc_position at;
    Mvccpb__KeyValue *message;
    bool is_deletion;
    enum status st;

    if (!etcd_revision_decode(revision, &at, &is_deletion))
        return reject(c->last, "is followed by a malformed revision number", ret_error);
    message = mvccpb__key_value__unpack(&c->arena.allocator, value.len, value.data);
    st = message ? convert(c, at, is_deletion, message, ret_error) : reject(at, "is malformed", ret_error);
    arena_reset(&c->arena);
    if (c->bolt->bytes_read - c->shown_bytes >= PROGRESS_STEP_BYTES) {
        c->shown_bytes = c->bolt->bytes_read;
        progress_update(c->history->progress, c->history->label, c->shown_bytes, c->bolt->page_count * c->bolt->page_bytes);
    }
    return st;
}

static void converter_fini(struct converter *c)
{
    key_owners_fini(&c->keys);
    buf_fini(&c->held);
    arena_fini(&c->arena);
}

static enum status convert_changes(struct converter *c, struct error *ret_error)
{
    RETURN_IF_ERROR(release_held(c, false, ret_error));
    RETURN_IF_ERROR(bolt_reader_walk(c->bolt, ETCD_BUCKET_KEY, on_change, c, ret_error));
    RETURN_IF_ERROR(fill_compact_revision(c, ret_error));
    return release_held(c, true, ret_error);
}

enum status etcd_history_read(struct etcd_history *h, struct bolt_reader *bolt, struct error *ret_error)
{
    CLEANUP(converter_fini)
    struct converter c = {
        .history = h, .bolt = bolt, .last = {.main = FIRST_REVISION - 1}, .secret = {{rng_seed_from_system(), rng_seed_from_system()}}};
    enum status st;

    arena_init(&c.arena);
    if (h->compact_revision >= FIRST_REVISION)
        hold(&c, &(struct mvcc_kv){.mod_rev = h->compact_revision - 1}, 0, RECORD_BASE);
    st = convert_changes(&c, ret_error);
    h->revision = c.last.main;
    return st;
}
