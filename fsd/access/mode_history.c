/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/access/mode_history.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "common/limits.h"
#include "common/mem.h"
#include "fsd/client/permitted.h"

#define FIXED_REV INT64_MAX  /* of a sample that holds at every revision */
#define RANGES_PER_SAMPLE 2u /* the key and its attributes */
_Static_assert(MODE_SEARCH_PLAN_MAX <= TXN_OPS_MAX / RANGES_PER_SAMPLE, "a plan fits in one transaction");

struct mode_record {
    struct mode_facts facts;
    UT_hash_handle hh;
    uint8_t key[];
};

/* ---- the cache ---- */

/* The file %empty has the same key as its directory, so files and directories have separate tables. */
static struct mode_record **table_of(struct fs *fs, const struct mode_query *q)
{
    return q->search.is_dir ? &fs->mode_history->dirs : &fs->mode_history->files;
}

static struct mode_record *find_record(struct fs *fs, const struct mode_query *q)
{
    struct mode_record *record;

    HASH_FIND(hh, *table_of(fs, q), q->key.data, q->key.len, record);
    return record;
}

static void drop_oldest(struct mode_record **table)
{
    struct mode_record *oldest = *table;

    HASH_DEL(*table, oldest);
    free(oldest);
}

static void save_facts(struct fs *fs, const struct mode_query *q)
{
    struct mode_record **table = table_of(fs, q), *record = find_record(fs, q);

    if (!record) {
        if (HASH_COUNT(*table) == MODE_HISTORY_NAMES_MAX)
            drop_oldest(table);
        record = mem_zero(sizeof *record + q->key.len);
        memcpy(record->key, q->key.data, q->key.len);
        HASH_ADD_KEYPTR(hh, *table, record->key, q->key.len, record);
    }
    record->facts = q->search.facts;
}

void mode_history_clear(struct fs *fs)
{
    while (fs->mode_history->dirs)
        drop_oldest(&fs->mode_history->dirs);
    while (fs->mode_history->files)
        drop_oldest(&fs->mode_history->files);
    fs->mode_history->generation++;
}

/* ---- samples ---- */

/* Returns the modes that stat(2) shows in the tree. */
static struct modes modes_of(const struct fs_options *o, bool is_dir, const struct attributes *a)
{
    mode_t usual = (is_dir ? ACCESSPERMS : DEFFILEMODE) & ~o->umask;
    struct modes modes = {.bits = usual, .uid = o->uid, .gid = o->gid};

    if (a->set & ATTRIBUTE_MODE)
        modes.bits = a->mode & (ACCESSPERMS | S_ISVTX) & ~o->never;
    if (a->set & ATTRIBUTE_UID && !o->one_uid)
        modes.uid = a->uid;
    if (a->set & ATTRIBUTE_GID && !o->one_gid)
        modes.gid = a->gid;
    return modes;
}

/* kv is the file's key or the directory's first key. It and attributes_kv are NULL if they did not exist at rev. */
static struct mode_sample sample_of(struct fs *fs, const struct mode_query *q, int64_t rev, const Mvccpb__KeyValue *kv,
                                    const Mvccpb__KeyValue *attributes_kv)
{
    struct mode_sample s = {.rev = rev, .exists = kv != NULL};
    struct attributes a = {0};

    if (kv) {
        s.is_implicit = kv->key.len != q->key.len;
        s.create_rev = kv->create_revision;
        s.mod_rev = s.is_implicit ? kv->create_revision : kv->mod_revision;
    }
    if (kv && !s.is_implicit) {
        attributes_read(&a, attributes_kv, 0, &fs->arena);
        s.attributes_rev = a.rev;
        if (!attributes_belong(&a, &(struct attributes_file){s.create_rev, s.mod_rev}))
            a.set = 0;
    }
    s.modes = modes_of(&fs->options, q->search.is_dir, &a);
    return s;
}

/* The root of all keys has no attribute key, and the mount cannot read that of a directory which its store user may read only in part. */
static bool has_fixed_modes(const struct fs *fs, const struct mode_query *q)
{
    return q->search.is_dir && (!q->key.len || permitted_is_partial(fs, q->key));
}

static void load_facts(struct fs *fs, struct mode_query *q)
{
    static const struct attributes none;
    struct mode_facts *facts = &q->search.facts;
    const struct mode_record *record;

    if (has_fixed_modes(fs, q)) {
        *facts = (struct mode_facts){.head = {.rev = FIXED_REV, .exists = true, .modes = modes_of(&fs->options, true, &none)}};
        return;
    }
    record = find_record(fs, q);
    *facts = record ? record->facts : (struct mode_facts){0};
    if (q->needs_new_head)
        facts->head = (struct mode_sample){0};
}

/* ---- requests ---- */

static void continue_search(struct op *op);

static bool take_samples(struct op *op, const Etcdserverpb__TxnResponse *r)
{
    struct mode_query *q = op->own;

    if (r->n_responses != q->plan_count * RANGES_PER_SAMPLE)
        return false;
    for (size_t n = 0; n < q->plan_count; n++) {
        bool is_head = q->plan[n] == MODE_SEARCH_HEAD;
        size_t at = n * RANGES_PER_SAMPLE;
        struct mode_sample sample = sample_of(op->fs, q, is_head ? op->rev : q->plan[n], txn_kv(r, at), txn_kv(r, at + 1));
        mode_search_add(&q->search, &sample, is_head);
    }
    return true;
}

static bool is_head_too_old(const struct op *op)
{
    const struct mode_query *q = op->own;
    const struct mode_search *s = &q->search;

    if (q->plan[0] != MODE_SEARCH_HEAD)
        return false;
    return op->rev < 1 || op->rev < s->head_rev_min || op->rev < s->rev;
}

static void on_samples(struct op *op, enum status st, struct slice response)
{
    struct mode_query *q = op->own;
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);

    if (r && op_is_behind(op, VIEW_PLAIN, r->header)) {
        continue_search(op);
        return;
    }
    if (r && is_head_too_old(op))
        st = ST_FUTURE_REV;
    else if (r && !take_samples(op, r))
        st = ST_BAD_MESSAGE;
    if (st == ST_OK)
        op->deadline_ns = loop_now_ns(op->fs->loop) + op->fs->options.timeout_ns;
    if (st == ST_OK || op_retries_future_rev(op, st))
        continue_search(op);
    else
        q->done(op, st);
}

static void continue_search(struct op *op)
{
    struct mode_query *q = op->own;
    struct range_args key = {.key = q->key, .serializable = !op->linearizable, .keys_only = true, .limit = 1};
    struct range_args attributes = {.serializable = key.serializable};

    q->plan_count = mode_search_plan(&q->search, q->plan);
    if (!q->plan_count) {
        q->done(op, ST_OK);
        return;
    }
    if (q->search.is_dir) {
        ns_prefix_end(q->key, &op->end);
        key.end = buf_slice(&op->end);
    }
    attributes_key(q->search.is_dir, q->key, &op->key2);
    attributes.key = buf_slice(&op->key2);
    buf_clear(&op->request);
    for (size_t n = 0; n < q->plan_count; n++) {
        key.rev = attributes.rev = q->plan[n];
        txn_range(&op->request, TXN_THEN, &key);
        txn_range(&op->request, TXN_THEN, &attributes);
    }
    op_call(op, PATH_TXN, true, on_samples);
}

/* ---- queries ---- */

bool mode_query_try(struct fs *fs, struct mode_query *q)
{
    bool is_complete;

    load_facts(fs, q);
    is_complete = mode_search_plan(&q->search, q->plan) == 0;
    mode_search_fini(&q->search);
    return is_complete;
}

void mode_query_start(struct op *op, void (*done)(struct op *op, enum status st))
{
    struct mode_query *q = op->own;

    buf_append_slice(&op->key, q->key);
    q->key = buf_slice(&op->key);
    q->done = done;
    q->generation = op->fs->mode_history->generation;
    load_facts(op->fs, q);
    continue_search(op);
}

void mode_query_fini(struct fs *fs, struct mode_query *q)
{
    int64_t head_rev = q->search.facts.head.rev;

    if (head_rev && head_rev != FIXED_REV && q->generation == fs->mode_history->generation)
        save_facts(fs, q);
    mode_search_fini(&q->search);
}

static void on_gap(struct fs *fs, const struct watch_gap *gap)
{
    if (gap->is_restored)
        mode_history_clear(fs);
}

const struct subscriber mode_history_subscriber = {
    .on_gap = on_gap,
};
