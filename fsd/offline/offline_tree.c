/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/offline/offline_tree.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/planted.h"
#include "fskeys/request.h"
#include "proto/patches.h"

#define MAGIC "RFTKEPT3"
#define MAGIC_WITHOUT_EXTENTS "RFTKEPT2"
#define MAGIC_WITHOUT_DELTAS "RFTKEPT1"
#define MAGIC_BYTES 8
#define FRAME_BYTES 8
#define POSITION_BYTES_MAX 64 /* of the payload of an event without a key */

struct offline_key {
    Mvccpb__KeyValue kv; /* key and value point into bytes */
    uint8_t *bytes;
    size_t cap; /* of bytes */
    bool is_deleted;
    bool is_predicted; /* written by this mount; the watch has yet to report the same revision */
    UT_hash_handle hh;
};

/* ---- contents ---- */

/* Updates the metadata after k->bytes has been set to the key and value of kv. */
static void set_metadata(struct offline_tree *t, struct offline_key *k, const Mvccpb__KeyValue *kv, size_t value_len)
{
    t->bytes += kv->key.len + value_len;
    t->bytes -= k->kv.key.len + k->kv.value.len;
    if (kv->mod_revision > t->rev)
        t->rev = kv->mod_revision;
    k->is_predicted = false;
    k->kv.key = (ProtobufCBinaryData){.data = k->bytes, .len = kv->key.len};
    k->kv.value = (ProtobufCBinaryData){.data = k->bytes + kv->key.len, .len = value_len};
    k->kv.value_size = value_len;
    k->kv.create_revision = kv->create_revision;
    k->kv.mod_revision = kv->mod_revision;
    k->kv.version = kv->version;
    k->kv.lease = kv->lease;
    k->kv.create_time = kv->create_time;
    k->kv.mod_time = kv->mod_time;
    k->hh.key = k->bytes;
}

static void set(struct offline_tree *t, struct offline_key *k, const Mvccpb__KeyValue *kv, bool is_deleted)
{
    size_t value_len = is_deleted ? 0 : kv->value.len, cap = kv->key.len + value_len + 1;
    uint8_t *bytes = mem_alloc(cap);

    put_bytes(put_bytes(bytes, kv->key.data, kv->key.len), kv->value.data, value_len);
    free(k->bytes);
    k->bytes = bytes;
    k->cap = cap;
    k->is_deleted = is_deleted;
    set_metadata(t, k, kv, value_len);
}

/* Applies a delta in place, so that appending a line to a large value costs only the line. */
static void apply_delta(struct offline_tree *t, struct offline_key *k, const Mvccpb__KeyValue *kv, const struct patch *patch)
{
    struct buf bytes = {.data = k->bytes, .end = k->kv.key.len + k->kv.value.len, .cap = k->cap};

    patch_apply(patch, &bytes, k->kv.key.len);
    k->bytes = bytes.data;
    k->cap = bytes.cap;
    set_metadata(t, k, kv, buf_len(&bytes) - k->kv.key.len);
}

static void invalidate_order(struct offline_tree *t)
{
    free(t->sorted);
    t->sorted = NULL;
}

static struct offline_key *find(const struct offline_tree *t, struct slice key)
{
    struct offline_key *k = NULL;

    if (key.len) /* the empty key does not exist */
        HASH_FIND(hh, t->keys, key.data, key.len, k);
    return k;
}

static bool is_newer(const struct offline_key *k, const Mvccpb__KeyValue *kv)
{
    if (!k)
        return true;
    if (k->kv.mod_revision == kv->mod_revision)
        return k->is_predicted;
    return k->kv.mod_revision < kv->mod_revision;
}

/*
 * Stores kv. Returns NULL if the tree has a newer revision of the key. The last change of one revision wins, because an exchange of
 * directories deletes a key and then puts it again.
 */
static struct offline_key *store_key(struct offline_tree *t, const Mvccpb__KeyValue *kv, bool is_deleted)
{
    struct offline_key *k = find(t, slice_of(kv->key.data, kv->key.len));

    if (!kv->key.len || (k && k->kv.mod_revision + PLANTED(offline_exchange_loses_names) > kv->mod_revision))
        return NULL;
    if (k) { /* stays in place in the table, which a rewrite of the file may be iterating */
        set(t, k, kv, is_deleted);
    } else {
        k = mem_zero(sizeof *k);
        mvccpb__key_value__init(&k->kv);
        set(t, k, kv, is_deleted);
        HASH_ADD_KEYPTR(hh, t->keys, k->kv.key.data, k->kv.key.len, k);
    }
    invalidate_order(t);
    return k;
}

static bool store_delta(struct offline_tree *t, const Mvccpb__KeyValue *kv)
{
    struct patch patch = patch_of_part(kv);
    struct offline_key *k = find(t, slice_of(kv->key.data, kv->key.len));

    if (!is_newer(k, kv))
        return true;
    if (!k || k->is_deleted)
        return false;
    if (k->kv.mod_revision == kv->mod_revision) { /* this mount wrote it, so the whole value is here already */
        set_metadata(t, k, kv, k->kv.value.len);
        return true;
    }
    if (k->kv.mod_revision != kv->part->of || !patch_fits(&patch, k->kv.value.len))
        return false;
    apply_delta(t, k, kv, &patch);
    return true;
}

bool offline_tree_apply(struct offline_tree *t, const Mvccpb__KeyValue *kv, bool is_deleted)
{
    if (!kv->key.len) {
        t->watch_rev = kv->mod_revision;
        t->cluster_id = (uint64_t)kv->lease;
        t->fresh_ns = kv->mod_time;
    }
    if (kv->part && !is_deleted)
        return store_delta(t, kv);
    store_key(t, kv, is_deleted);
    return true;
}

static void predict(struct offline_tree *t, const Mvccpb__KeyValue *kv, bool is_deleted)
{
    struct offline_key *k = find(t, slice_of(kv->key.data, kv->key.len));

    if (!is_newer(k, kv))
        return;
    k = store_key(t, kv, is_deleted);
    if (k)
        k->is_predicted = true;
}

/* Returns whether the transaction requires the key to be at this mod revision. */
static bool requires_revision(const Etcdserverpb__TxnRequest *r, const Mvccpb__KeyValue *kv)
{
    bool found = false;

    for (size_t i = 0; !found && i < r->n_compare; i++)
        found = r->compare[i]->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION &&
                r->compare[i]->mod_revision == kv->mod_revision &&
                slice_equal(slice_of(r->compare[i]->key.data, r->compare[i]->key.len), slice_of(kv->key.data, kv->key.len));
    return found;
}

/* Predicts a value only if it is certain, because the next watch event may be a delta against it. */
static void predict_put(struct offline_tree *t, const Etcdserverpb__TxnRequest *txn, const Etcdserverpb__PutRequest *r, int64_t rev)
{
    const struct offline_key *before = find(t, slice_of(r->key.data, r->key.len));
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    bool exists = before && !before->is_deleted;

    if (r->ignore_value && (!exists || !requires_revision(txn, &before->kv)))
        return;
    if (exists)
        kv = before->kv;
    else
        kv.create_revision = rev;
    kv.key = r->key;
    if (!r->ignore_value)
        kv.value = r->value;
    if (!r->ignore_lease)
        kv.lease = r->lease;
    kv.mod_revision = rev;
    kv.mod_time = 0; /* stands for the current time */
    kv.version++;
    predict(t, &kv, false);
}

/* Applies the delta only to the revision that it was made for. Otherwise the watch delivers the result. */
static void predict_patch(struct offline_tree *t, const Etcdserverpb__TxnRequest *txn, const Etcdserverpb__RequestOp *op, int64_t rev)
{
    const Etcdserverpb__PatchRequest *r = patch_request_of(op);
    const struct offline_key *before = find(t, slice_of(r->put->key.data, r->put->key.len));
    struct patch patch = patch_of_op(op);
    Etcdserverpb__PutRequest put = *r->put;
    CLEANUP(buf_fini) struct buf value = {0};

    if (!before || before->is_deleted || !requires_revision(txn, &before->kv))
        return;
    buf_append(&value, before->kv.value.data, before->kv.value.len);
    patch_apply(&patch, &value, 0);
    put.value = (ProtobufCBinaryData){.data = value.data, .len = buf_len(&value)};
    predict_put(t, txn, &put, rev);
}

/* The range is as in a RangeRequest. */
static bool is_in_range(struct slice key, struct slice from, struct slice end)
{
    bool is_open = end.len == 1 && !end.data[0];

    if (!end.len)
        return slice_equal(key, from);
    return slice_compare(from, key) <= 0 && (is_open || slice_compare(key, end) < 0);
}

static bool is_watched(const struct directory_ranges *watched, ProtobufCBinaryData key)
{
    for (unsigned n = 0; n < watched->count; n++)
        if (is_in_range(slice_of(key.data, key.len), buf_slice(&watched->list[n].from), buf_slice(&watched->list[n].end)))
            return true;
    return false;
}

static void predict_delete(struct offline_tree *t, const Etcdserverpb__DeleteRangeRequest *r, int64_t rev)
{
    struct slice from = slice_of(r->key.data, r->key.len), end = slice_of(r->range_end.data, r->range_end.len);

    for (struct offline_key *k = end.len ? t->keys : find(t, from); k; k = end.len ? k->hh.next : NULL) {
        struct slice key = slice_of(k->kv.key.data, k->kv.key.len);
        Mvccpb__KeyValue kv = k->kv;
        kv.mod_revision = rev;
        if (!k->is_deleted && is_in_range(key, from, end))
            predict(t, &kv, true);
    }
}

void offline_tree_apply_txn(struct offline_tree *t, const struct directory_ranges *watched, const Etcdserverpb__TxnRequest *r, int64_t rev)
{
    if (rev <= t->watch_rev)
        return; /* the watch was faster, and the tombstone of a later deletion may be gone */
    for (size_t n = 0; n < r->n_success; n++) {
        const Etcdserverpb__RequestOp *op = r->success[n];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT && is_watched(watched, op->request_put->key))
            predict_put(t, r, op->request_put, rev);
        else if (patch_request_of(op))
            predict_patch(t, r, op, rev);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            predict_delete(t, op->request_delete_range, rev);
    }
}

void offline_tree_correct(struct offline_tree *t, struct slice key, int64_t rev, int64_t create_rev)
{
    struct offline_key *k = find(t, key);

    if (k && k->is_predicted && k->kv.mod_revision == rev)
        k->kv.create_revision = create_rev;
}

static void drop(struct offline_tree *t, struct offline_key *k)
{
    t->bytes -= k->kv.key.len + k->kv.value.len;
    HASH_DELETE(hh, t->keys, k);
    free(k->bytes);
    free(k);
}

void offline_tree_drop_tombstones(struct offline_tree *t)
{
    struct offline_key *k, *next;

    invalidate_order(t);
    HASH_ITER (hh, t->keys, k, next)
        if (k->is_deleted)
            drop(t, k);
}

void offline_tree_drop_unwatched(struct offline_tree *t, const struct directory_ranges *watched)
{
    for (struct offline_key *k = t->keys; k; k = k->hh.next)
        k->is_deleted |= !is_watched(watched, k->kv.key);
    offline_tree_drop_tombstones(t);
}

void offline_tree_drop_tombstone(struct offline_tree *t, struct slice key)
{
    struct offline_key *k = find(t, key);

    if (!k || !k->is_deleted || k->is_predicted) /* older events can still follow a predicted deletion */
        return;
    invalidate_order(t);
    drop(t, k);
}

const Mvccpb__KeyValue *offline_tree_find(const struct offline_tree *t, struct slice key)
{
    const struct offline_key *k = find(t, key);

    return k && !k->is_deleted ? &k->kv : NULL;
}

int64_t offline_tree_mod_rev(const struct offline_tree *t, struct slice key)
{
    const Mvccpb__KeyValue *kv = offline_tree_find(t, key);

    return kv ? kv->mod_revision : 0;
}

const Mvccpb__KeyValue *offline_tree_newest(const struct offline_tree *t)
{
    const Mvccpb__KeyValue *newest = NULL;

    for (const struct offline_key *k = t->keys; k; k = k->hh.next)
        if (!k->is_deleted && (!newest || k->kv.mod_revision > newest->mod_revision))
            newest = &k->kv;
    return newest;
}

size_t offline_tree_count(const struct offline_tree *t)
{
    return HASH_COUNT(t->keys);
}

uint64_t offline_tree_bytes_beyond(const struct offline_tree *t, size_t len)
{
    uint64_t bytes = 0;

    for (const struct offline_key *k = t->keys; k; k = k->hh.next)
        if (k->kv.mod_time && k->kv.value.len > len)
            bytes += k->kv.value.len - len;
    return bytes;
}

void offline_tree_fini(struct offline_tree *t)
{
    struct offline_key *k, *next;

    invalidate_order(t);
    HASH_ITER (hh, t->keys, k, next)
        drop(t, k);
    *t = (struct offline_tree){0};
}

/* ---- file format ---- */

static const uint8_t blank_frame[FRAME_BYTES]; /* length and CRC, until finish_frame() sets them */

static void finish_frame(struct buf *out, size_t at)
{
    uint8_t *frame = out->data + out->start + at;
    size_t len = buf_len(out) - at - FRAME_BYTES;

    put_le32(put_le32(frame, (uint32_t)len), crc32c(0, frame + FRAME_BYTES, len));
}

void offline_encode_header(struct slice prefix, struct buf *out)
{
    size_t at;

    buf_append(out, MAGIC, MAGIC_BYTES);
    at = buf_len(out);
    buf_append(out, blank_frame, FRAME_BYTES);
    buf_append_slice(out, prefix);
    finish_frame(out, at);
}

void offline_encode_change(const Mvccpb__KeyValue *kv, bool is_deleted, struct buf *out)
{
    Mvccpb__Event e = MVCCPB__EVENT__INIT;
    size_t at = buf_len(out);

    e.type = is_deleted ? MVCCPB__EVENT__EVENT_TYPE__DELETE : MVCCPB__EVENT__EVENT_TYPE__PUT;
    e.kv = (Mvccpb__KeyValue *)(uintptr_t)kv;
    buf_append(out, blank_frame, FRAME_BYTES);
    buf_commit(out, mvccpb__event__pack(&e, buf_reserve(out, mvccpb__event__get_packed_size(&e))));
    finish_frame(out, at);
}

void offline_encode_position(const struct offline_tree *t, enum offline_mark mark, struct buf *out)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;

    kv.mod_revision = t->watch_rev;
    kv.lease = (int64_t)t->cluster_id;
    kv.mod_time = t->fresh_ns;
    kv.version = mark;
    offline_encode_change(&kv, false, out);
}

void offline_encode_keys(struct offline_key **next, size_t bytes, struct buf *out)
{
    size_t end = buf_len(out) + bytes;

    for (; *next && buf_len(out) < end; *next = (*next)->hh.next)
        offline_encode_change(&(*next)->kv, (*next)->is_deleted, out);
}

/* Returns false if the frame is corrupt or truncated. */
static bool next_frame(struct reader *r, struct slice *ret_payload)
{
    uint32_t len = read_le32(r), crc = read_le32(r);

    if (r->bad || len > reader_left(r))
        return false;
    *ret_payload = read_slice(r, len);
    return crc32c(0, ret_payload->data, ret_payload->len) == crc;
}

bool offline_tree_apply_frames(struct offline_tree *t, struct slice frames, struct buf *ret_unapplied)
{
    struct reader r = reader_of(frames);
    struct slice payload;

    while (reader_left(&r)) {
        const uint8_t *frame = r.next;
        Mvccpb__Event *e;
        if (!next_frame(&r, &payload))
            return false;
        e = mvccpb__event__unpack(NULL, payload.len, payload.data);
        if (e && e->kv) {
            bool is_applied = offline_tree_apply(t, e->kv, e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE);
            if (!is_applied && ret_unapplied)
                buf_append(ret_unapplied, frame, FRAME_BYTES + payload.len);
        }
        if (e)
            mvccpb__event__free_unpacked(e, NULL);
    }
    return true;
}

bool offline_tree_has_frames(const struct offline_tree *t, struct slice frames, int64_t rev)
{
    struct reader r = reader_of(frames);
    struct slice payload;
    bool has_all = true;

    while (has_all && next_frame(&r, &payload)) {
        Mvccpb__Event *e = mvccpb__event__unpack(NULL, payload.len, payload.data);
        const struct offline_key *k = find(t, slice_of(e->kv->key.data, e->kv->key.len));

        has_all = e->kv->mod_revision >= rev || (k && k->kv.mod_revision >= e->kv->mod_revision);
        mvccpb__event__free_unpacked(e, NULL);
    }
    return has_all;
}

static int64_t mark_of(struct slice payload)
{
    Mvccpb__Event *e = payload.len <= POSITION_BYTES_MAX ? mvccpb__event__unpack(NULL, payload.len, payload.data) : NULL;
    bool is_mark = e && e->kv && !e->kv->key.len;
    int64_t mark = is_mark ? e->kv->version : OFFLINE_MARK_NONE;

    if (e)
        mvccpb__event__free_unpacked(e, NULL);
    return mark;
}

/* Cuts off the frames after the last commit. Returns false if no whole revision is left. */
static bool trim_to_commit(struct slice *frames)
{
    struct reader r = reader_of(*frames);
    struct slice payload;
    size_t len = 0;

    if (!frames->len)
        return true;
    if (!next_frame(&r, &payload))
        return false;
    if (mark_of(payload) != OFFLINE_MARK_BEGIN)
        return true;
    while (next_frame(&r, &payload) && payload.len) /* a hole of zeros has valid checksums */
        if (mark_of(payload) == OFFLINE_MARK_COMMIT)
            len = frames->len - reader_left(&r);
    frames->len = len;
    return len > 0;
}

enum status offline_tree_load(struct offline_tree *t, struct slice file, struct slice prefix)
{
    struct reader r = reader_of(file);
    struct slice magic = read_slice(&r, MAGIC_BYTES), payload, frames;

    if (!slice_equal(magic, slice_of_text(MAGIC)) && !slice_equal(magic, slice_of_text(MAGIC_WITHOUT_EXTENTS)) &&
        !slice_equal(magic, slice_of_text(MAGIC_WITHOUT_DELTAS)))
        return ST_CORRUPT;
    if (!next_frame(&r, &payload))
        return ST_CORRUPT;
    if (!slice_equal(payload, prefix))
        return ST_BAD_ARGUMENT;
    frames = read_slice(&r, reader_left(&r));
    if (!trim_to_commit(&frames))
        return ST_CORRUPT;
    (void)offline_tree_apply_frames(t, frames, NULL); /* a file without marks may end in a truncated frame */
    offline_tree_drop_tombstones(t);
    t->whole_rev = t->watch_rev > t->rev ? t->watch_rev : t->rev;
    return ST_OK;
}

/* ---- serving reads ---- */

static struct slice key_of(const struct offline_key *k)
{
    return slice_of(k->kv.key.data, k->kv.key.len);
}

static int compare_keys(const void *a, const void *b)
{
    return slice_compare(key_of(*(struct offline_key *const *)a), key_of(*(struct offline_key *const *)b));
}

static void sort(struct offline_tree *t)
{
    struct offline_key *k;

    if (t->sorted)
        return;
    t->sorted = mem_alloc((HASH_COUNT(t->keys) + 1) * sizeof(struct offline_key *));
    t->count = 0;
    for (k = t->keys; k; k = k->hh.next)
        if (!k->is_deleted)
            t->sorted[t->count++] = k;
    if (t->count)
        qsort(t->sorted, t->count, sizeof *t->sorted, compare_keys);
}

/* Returns the number of keys that are less than `key`. */
static size_t lower_bound(const struct offline_tree *t, struct slice key)
{
    size_t from = 0, to = t->count;

    while (from < to) {
        size_t middle = from + (to - from) / 2;
        if (slice_compare(key_of(t->sorted[middle]), key) < 0)
            from = middle + 1;
        else
            to = middle;
    }
    return from;
}

bool offline_tree_has_below(struct offline_tree *t, struct slice prefix, int64_t rev)
{
    sort(t);
    for (size_t at = lower_bound(t, prefix); at < t->count && slice_has_prefix(key_of(t->sorted[at]), prefix); at++)
        if (t->sorted[at]->kv.mod_revision >= rev)
            return true;
    return false;
}

static size_t range_end_index(const struct offline_tree *t, const Etcdserverpb__RangeRequest *r, size_t from)
{
    struct slice end = slice_of(r->range_end.data, r->range_end.len), key = slice_of(r->key.data, r->key.len);

    if (!end.len)
        return from + (from < t->count && slice_equal(key_of(t->sorted[from]), key));
    return end.len == 1 && !end.data[0] ? t->count : lower_bound(t, end);
}

/* The response points into the tree. Release it with free_range. */
static void fill_range_response(struct offline_tree *t, const Etcdserverpb__RangeRequest *r, Etcdserverpb__RangeResponse *ret_response)
{
    size_t from = lower_bound(t, slice_of(r->key.data, r->key.len)), end = range_end_index(t, r, from), count = end > from ? end - from : 0;
    size_t limited = r->limit > 0 && (uint64_t)r->limit < count ? (size_t)r->limit : count;
    size_t returned = r->count_only ? 0 : limited;
    Mvccpb__KeyValue *kvs = mem_alloc((returned + 1) * sizeof *kvs);

    ret_response->kvs = mem_alloc((returned + 1) * sizeof *ret_response->kvs);
    ret_response->n_kvs = returned;
    ret_response->count = (int64_t)count;
    ret_response->more = returned < count && !r->count_only;
    ret_response->attributes = true;
    for (size_t n = 0; n < returned; n++) {
        kvs[n] = t->sorted[from + n]->kv;
        if (r->keys_only)
            kvs[n].value.len = 0;
        ret_response->kvs[n] = &kvs[n];
    }
    ret_response->kvs[returned] = kvs; /* for free_range */
}

static void free_range(Etcdserverpb__RangeResponse *r)
{
    free(r->kvs[r->n_kvs]);
    free(r->kvs);
}

/* Returns whether the request is a serializable read of the current revision. */
static bool is_serializable_read(const Etcdserverpb__RangeRequest *r, int64_t rev)
{
    return r->serializable && (!r->revision || r->revision == rev);
}

static bool serve_range(struct offline_tree *t, struct slice request, Etcdserverpb__ResponseHeader *header, struct buf *out)
{
    Etcdserverpb__RangeRequest *r = etcdserverpb__range_request__unpack(NULL, request.len, request.data);
    Etcdserverpb__RangeResponse response = ETCDSERVERPB__RANGE_RESPONSE__INIT;
    bool can_serve = r && is_serializable_read(r, header->revision);

    if (can_serve) {
        fill_range_response(t, r, &response);
        response.header = header;
        buf_commit(
            out, etcdserverpb__range_response__pack(&response, buf_reserve(out, etcdserverpb__range_response__get_packed_size(&response))));
        free_range(&response);
    }
    if (r)
        etcdserverpb__range_request__free_unpacked(r, NULL);
    return can_serve;
}

static bool only_reads(const Etcdserverpb__TxnRequest *r, int64_t rev)
{
    bool is_read_only = !r->n_compare;

    for (size_t n = 0; n < r->n_success; n++)
        is_read_only = is_read_only && r->success[n]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE &&
                       is_serializable_read(r->success[n]->request_range, rev);
    return is_read_only;
}

static void serve_txn(struct offline_tree *t, const Etcdserverpb__TxnRequest *r, Etcdserverpb__ResponseHeader *header, struct buf *out)
{
    Etcdserverpb__TxnResponse response = ETCDSERVERPB__TXN_RESPONSE__INIT;
    Etcdserverpb__RangeResponse *ranges = mem_alloc((r->n_success + 1) * sizeof *ranges);
    Etcdserverpb__ResponseOp *ops = mem_alloc((r->n_success + 1) * sizeof *ops), **list = mem_alloc((r->n_success + 1) * sizeof *list);

    for (size_t n = 0; n < r->n_success; n++) {
        etcdserverpb__range_response__init(&ranges[n]);
        etcdserverpb__response_op__init(&ops[n]);
        fill_range_response(t, r->success[n]->request_range, &ranges[n]);
        ops[n].response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
        ops[n].response_range = &ranges[n];
        list[n] = &ops[n];
    }
    response.header = header;
    response.succeeded = true;
    response.n_responses = r->n_success;
    response.responses = list;
    buf_commit(out, etcdserverpb__txn_response__pack(&response, buf_reserve(out, etcdserverpb__txn_response__get_packed_size(&response))));
    for (size_t n = 0; n < r->n_success; n++)
        free_range(&ranges[n]);
    free(ranges);
    free(ops);
    free(list);
}

bool offline_tree_serve(struct offline_tree *t, const char *path, struct slice request, Etcdserverpb__ResponseHeader *header,
                        struct buf *ret_response)
{
    Etcdserverpb__TxnRequest *r;
    bool can_serve;

    sort(t);
    if (strcmp(path, PATH_RANGE) == 0)
        return serve_range(t, request, header, ret_response);
    r = strcmp(path, PATH_TXN) == 0 ? etcdserverpb__txn_request__unpack(NULL, request.len, request.data) : NULL;
    can_serve = r && only_reads(r, header->revision);
    if (can_serve)
        serve_txn(t, r, header, ret_response);
    if (r)
        etcdserverpb__txn_request__free_unpacked(r, NULL);
    return can_serve;
}
