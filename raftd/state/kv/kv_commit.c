/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/kv/kv_commit.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/planted.h"
#include "proto/attributes.h"
#include "proto/nesting.h"
#include "proto/pending.h"
#include "proto/reserved.h"
#include "proto/staging.h"
#include "proto/view.h"
#include "raftd/state/lease/chunk_table.h"

#define BATCH_BYTES (1u << 20)     /* read or staged per batch */
#define WRITE_COST 4u              /* in keys of a batch: a put may read the previous record from disk */
#define PRECHECK_KEYS 16384        /* checked for readability before proposing; the check blocks the event loop */
#define PRECHECK_BYTES (32u << 20) /* of values in that check */

/* ---- the directory ---- */

struct mvcc_span kv_directory_span(struct slice directory, struct buf *end)
{
    buf_clear(end);
    buf_append(end, directory.data, directory.len - 1);
    buf_append_byte(end, '/' + 1);
    return mvcc_span_of(directory, buf_slice(end));
}

/* Returns whether `end` is the first key after all keys below the directory: "/a0" for "/a/". */
static bool is_directory_end(struct slice end, struct slice directory)
{
    size_t last = directory.len - 1;

    return end.len == directory.len && memcmp(end.data, directory.data, last) == 0 && end.data[last] == '/' + 1;
}

static bool is_below(const struct mvcc_span *span, struct slice directory)
{
    if (span->open || !slice_has_prefix(span->from, directory))
        return false;
    return span->point || slice_has_prefix(span->to, directory) || is_directory_end(span->to, directory);
}

bool kv_span_is_in_directory(const struct mvcc_span *span, struct slice directory)
{
    CLEANUP(buf_fini) struct buf from = {0}, to = {0};
    bool is_within = is_below(span, directory);

    if (!is_within && !span->open && attributes_owners(span->from, span->point ? slice_of(NULL, 0) : span->to, &from, &to)) {
        struct mvcc_span owners = mvcc_span_of(buf_slice(&from), buf_slice(&to));
        is_within = is_below(&owners, directory);
    }
    return is_within;
}

/* ---- before the apply ---- */

static const Raftfs__Step *head_of(const Raftfs__CommitRequest *r)
{
    static const Raftfs__Step none = RAFTFS__STEP__INIT;

    return r->head ? r->head : &none;
}

static struct mvcc_span condition_span(const Raftfs__Condition *c)
{
    return mvcc_span_of(bytes_of(&c->key), bytes_of(&c->range_end));
}

static struct mvcc_span write_span(const Raftfs__Write *w)
{
    return mvcc_span_of(bytes_of(&w->key), slice_of(NULL, 0));
}

enum status kv_check_commit(const Raftfs__CommitRequest *r)
{
    const Raftfs__Step *head = head_of(r);
    struct slice directory = bytes_of(&r->directory);

    if (!directory.len || !directory.data[0] || !slice_ends_with_slash(directory))
        return ST_BAD_ARGUMENT;
    if (!r->chunks || !r->chunks->lease)
        return ST_BAD_ARGUMENT;
    if (!r->chunks->count || (uint64_t)r->chunks->first + r->chunks->count > STAGING_CHUNKS_MAX)
        return ST_BAD_ARGUMENT;
    if (r->lease_ttl < 0 || r->lease_ttl > 2ll * PENDING_SECONDS_MAX)
        return ST_BAD_ARGUMENT;
    return head->n_conditions + head->n_success + head->n_failure > TXN_PARTS_MAX ? ST_TOO_MANY_OPS : ST_OK;
}

static void report_writes(Raftfs__Write *const *writes, size_t count, kv_span_fn fn, void *arg)
{
    for (size_t i = 0; i < count; i++) {
        struct mvcc_span span = write_span(writes[i]);
        fn(arg, writes[i]->remove ? KEYS_DELETED : KEYS_PUT, &span, 0);
    }
}

/* Permission on the directory implies permission on its attributes and its staging keys. */
void kv_commit_spans(const Raftfs__CommitRequest *r, kv_span_fn fn, void *arg)
{
    const Raftfs__Step *head = head_of(r);
    CLEANUP(buf_fini) struct buf end = {0};
    struct mvcc_span span;

    if (kv_check_commit(r) != ST_OK)
        return; /* it will be rejected */
    span = kv_directory_span(bytes_of(&r->directory), &end);
    fn(arg, KEYS_READ, &span, 0);
    fn(arg, r->discard ? KEYS_DELETED : KEYS_PUT, &span, 0);
    fn(arg, KEYS_OF_LEASE, NULL, r->chunks->lease);
    for (size_t i = 0; i < head->n_conditions; i++) {
        span = condition_span(head->conditions[i]);
        fn(arg, KEYS_READ, &span, 0);
    }
    report_writes(head->success, head->n_success, fn, arg);
    report_writes(head->failure, head->n_failure, fn, arg);
}

/* The records that a commit may read: its chunks, and the previous versions of the keys that it overwrites. */
struct commit_reads {
    struct buf first_chunk, chunks_end, directory_end, attributes_begin, attributes_end;
    struct mvcc_query chunks, directory, attributes;
};

static void commit_reads_init(struct commit_reads *x, const Raftfs__CommitRequest *r)
{
    *x = (struct commit_reads){.chunks = {.values = !r->discard, .no_count = true}, .directory = {.no_count = true}};
    staging_key(bytes_of(&r->directory), r->chunks->lease, r->chunks->first, &x->first_chunk);
    staging_key(bytes_of(&r->directory), r->chunks->lease, r->chunks->first + r->chunks->count, &x->chunks_end);
    x->chunks.span = mvcc_span_of(buf_slice(&x->first_chunk), buf_slice(&x->chunks_end));
    x->directory.span = kv_directory_span(bytes_of(&r->directory), &x->directory_end);
    attributes_below(bytes_of(&r->directory), &x->attributes_begin);
    x->attributes = (struct mvcc_query){.span = kv_directory_span(buf_slice(&x->attributes_begin), &x->attributes_end), .no_count = true};
}

static void commit_reads_fini(struct commit_reads *x)
{
    buf_fini(&x->first_chunk);
    buf_fini(&x->chunks_end);
    buf_fini(&x->directory_end);
    buf_fini(&x->attributes_begin);
    buf_fini(&x->attributes_end);
}

static bool ignore_kv(const struct mvcc_kv *kv, void *arg)
{
    (void)kv;
    (void)arg;
    return true;
}

/* Reads only the start of a large span. If the store is known to be corrupt, the rest is assumed to be unreadable. */
static enum status precheck(struct mvcc *store, struct mvcc_query q)
{
    struct mvcc_range_result result;

    q.visit_max = PRECHECK_KEYS;
    q.visit_bytes_max = PRECHECK_BYTES;
    RETURN_IF_ERROR(mvcc_range(store, &q, ignore_kv, NULL, &result));
    return result.unfinished && mvcc_is_damaged(store) ? ST_CORRUPT : ST_OK;
}

static enum status precheck_puts(struct mvcc *store, Raftfs__Write *const *writes, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!writes[i]->remove)
            RETURN_IF_ERROR(mvcc_foresee_put(store, bytes_of(&writes[i]->key)));
    return ST_OK;
}

enum status kv_foresee_commit(struct mvcc *store, const Raftfs__CommitRequest *r)
{
    const Raftfs__Step *head = head_of(r);
    CLEANUP(commit_reads_fini) struct commit_reads x = {0};

    if (kv_check_commit(r) != ST_OK)
        return ST_OK;
    commit_reads_init(&x, r);
    RETURN_IF_ERROR(precheck(store, x.chunks));
    if (!r->discard)
        RETURN_IF_ERROR(precheck(store, x.directory));
    if (!r->discard)
        RETURN_IF_ERROR(precheck(store, x.attributes));
    RETURN_IF_ERROR(precheck_puts(store, head->success, head->n_success));
    return precheck_puts(store, head->failure, head->n_failure);
}

void kv_prefetch_commit(struct kv_prefetch *f, const Raftfs__CommitRequest *r)
{
    struct commit_reads x;

    if (!f->for_change || kv_check_commit(r) != ST_OK)
        return;
    commit_reads_init(&x, r);
    kv_prefetch_query(f, x.chunks);
    if (!r->discard) {
        kv_prefetch_query(f, x.directory);
        kv_prefetch_query(f, x.attributes);
    }
    commit_reads_fini(&x);
}

/* ---- the apply ---- */

struct kv_commit {
    uint32_t chunks_loaded; /* 0 while the head runs */
    struct buf bytes;       /* of the last loaded chunk */
    struct arena arena;
    const Raftfs__Chunk *chunk; /* points into the two fields above; NULL: it has no steps to run */
    size_t step;                /* in that chunk */
    struct step_progress {
        size_t condition, write;
        bool has_failed;
        struct mvcc_mod_range seen; /* by the current condition */
    } at;
    struct buf next;                /* the key at which that condition resumes; empty at its start */
    struct chunk_table written;     /* the set of all written keys */
    struct chunk_table directories; /* the set of directories that a condition has covered exactly */
    uint64_t directory_memory;      /* of that set; it may take the memory budget once more */
    unsigned other_ranges;          /* the number of all other range conditions */
    uint64_t checks;
    struct kv_budget budget;
    bool is_staged; /* all steps have run */
};

/* The arguments and the remaining budget of one batch. */
struct batch {
    struct mvcc *store;
    const struct kv_header *header;
    const Raftfs__CommitRequest *request;
    struct kv_commit *commit;
    unsigned keys_left;
    size_t bytes;
};

void kv_commit_free(struct kv_commit *c)
{
    if (!c)
        return;
    buf_fini(&c->bytes);
    buf_fini(&c->next);
    arena_fini(&c->arena);
    chunk_table_fini(&c->written);
    chunk_table_fini(&c->directories);
    free(c);
}

static void charge(struct batch *b, unsigned keys, size_t bytes)
{
    b->bytes += bytes;
    b->keys_left = keys < b->keys_left && b->bytes < BATCH_BYTES ? b->keys_left - keys : 0;
}

/* The head is authorized key by key. Chunks are not, so they stay in the directory and away from locks, which have owners. */
static bool is_allowed(const struct batch *b, const struct mvcc_span *span)
{
    if (!span->from.len)
        return false;
    if (!b->commit->chunks_loaded)
        return true;
    if (b->header->level >= LEVEL_0_4 && !key_is_in_tree(span->from))
        return false;
    return kv_span_is_in_directory(span, bytes_of(&b->request->directory)) &&
           !slice_has_prefix(span->from, slice_of(LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES));
}

static mvcc_rev resolve_rev(const struct batch *b, int64_t rev)
{
    return rev == PENDING_REV ? b->request->pending_rev : rev;
}

static bool is_whole_directory(const struct mvcc_span *span)
{
    return !span->open && slice_ends_with_slash(span->from) && is_directory_end(span->to, span->from);
}

/*
 * Counts a condition, and returns false if the commit has too many ranges. A scan also visits deleted keys, which COMMIT_CHECKS_MAX
 * cannot count, because members trim them at different times. So this limits how often a key is visited: once for each of its parent
 * directories, and otherwise as often as by a transaction.
 */
static bool count_range(struct kv_commit *c, struct mvcc_span span)
{
    bool is_new = false;

    if (span.point)
        return true;
    if (is_whole_directory(&span))
        chunk_table_put(&c->directories, span.from, &is_new);
    c->other_ranges += !is_new;
    c->directory_memory += is_new ? kv_key_memory(span.from.len) : 0;
    return c->other_ranges <= TXN_PARTS_MAX && c->directories.count <= COMMIT_KEYS_MAX;
}

/* Evaluates a condition, or the next part of a long one. */
static enum status run_condition(struct batch *b, const Raftfs__Condition *condition)
{
    struct kv_commit *c = b->commit;
    const struct mvcc_mod_range *seen = &c->at.seen;
    struct mvcc_span span = condition_span(condition);
    struct buf next = {0};
    bool is_done;

    if (!is_allowed(b, &span))
        return ST_BAD_ARGUMENT;
    if (PLANTED(commit_condition_forgets))
        c->at.seen.max = 0;
    if (buf_len(&c->next))
        span.from = buf_slice(&c->next);
    is_done = mvcc_scan_mod_range(b->store, &span, &b->keys_left, &c->at.seen, &next);
    buf_fini(&c->next);
    c->next = next;
    charge(b, 1, 0);
    if (!is_done)
        return ST_OK;
    c->at.has_failed = seen->min < resolve_rev(b, condition->min_rev) || seen->max > resolve_rev(b, condition->max_rev) ||
                       seen->keys < condition->min_keys;
    c->checks += 1 + (uint64_t)seen->keys;
    c->at.seen = (struct mvcc_mod_range){0};
    c->at.condition++;
    if (c->checks > COMMIT_CHECKS_MAX || !count_range(c, condition_span(condition)))
        return ST_REQUEST_TOO_LARGE;
    return c->budget.is_limited && c->directory_memory > b->header->budget.memory_bytes ? ST_OVER_MEMORY : ST_OK;
}

/* `value` is NULL for a delete. A staged write builds on the key's state before the commit, so there can be only one per key. */
static enum status stage_write(struct batch *b, struct slice key, const struct slice *value)
{
    struct kv_write w = {.span = {.from = key, .point = true}, .value = value ? *value : slice_of(NULL, 0), .is_delete = !value};
    enum status st = kv_check_write(b->header, &w);
    bool is_new;

    charge(b, WRITE_COST, key.len + w.value.len);
    if (st != ST_OK)
        return st;
    chunk_table_put(&b->commit->written, key, &is_new);
    if (!is_new)
        return PLANTED(commit_skips_duplicate) ? ST_OK : ST_DUPLICATE_KEY;
    if (value)
        RETURN_IF_ERROR(mvcc_stage_update(b->store, key, *value));
    else
        mvcc_stage_delete(b->store, key);
    if (mvcc_staged_bytes(b->store) > COMMIT_BYTES_MAX || b->commit->written.count > COMMIT_KEYS_MAX)
        return ST_REQUEST_TOO_LARGE;
    return b->request->discard ? ST_OK : kv_budget_stage(&b->commit->budget, b->store, key.len);
}

static enum status run_write(struct batch *b, const Raftfs__Write *w)
{
    struct mvcc_span span = write_span(w);
    struct slice value = bytes_of(&w->value);

    if (!is_allowed(b, &span))
        return ST_BAD_ARGUMENT;
    return stage_write(b, span.from, w->remove ? NULL : &value);
}

/* Runs the next condition or write of a step, or moves on to the next step. */
static enum status advance_step(struct batch *b, const Raftfs__Step *s)
{
    struct step_progress *at = &b->commit->at;

    if (!at->has_failed && at->condition < s->n_conditions)
        return run_condition(b, s->conditions[at->condition]);
    if (at->has_failed && s->required)
        return ST_STALE;
    if (at->has_failed && at->write < s->n_failure)
        return run_write(b, s->failure[at->write++]);
    if (!at->has_failed && at->write < s->n_success)
        return run_write(b, s->success[at->write++]);
    *at = (struct step_progress){0};
    b->commit->step++;
    charge(b, 1, 0);
    return ST_OK;
}

static enum status decode_chunk(struct batch *b, struct slice value)
{
    struct kv_commit *c = b->commit;

    if (b->header->level >= LEVEL_0_4 && !proto_has_few_parts(&raftfs__chunk__descriptor, value))
        return ST_TOO_MANY_OPS;
    if (b->header->level >= LEVEL_0_6 && !proto_has_few_fields(&raftfs__chunk__descriptor, value))
        return ST_TOO_MANY_OPS;
    arena_reset(&c->arena);
    buf_clear(&c->bytes);
    buf_append_slice(&c->bytes, value);
    c->chunk = (const Raftfs__Chunk *)proto_view(&raftfs__chunk__descriptor, buf_slice(&c->bytes), 0, &c->arena);
    charge(b, 0, value.len);
    return c->chunk ? ST_OK : ST_BAD_ARGUMENT;
}

/* Loads the next chunk and stages its deletion. */
static enum status load_chunk(struct batch *b)
{
    const Raftfs__CommitRequest *r = b->request;
    CLEANUP(buf_fini) struct buf key = {0};
    struct mvcc_kv kv;
    enum status st;

    staging_key(bytes_of(&r->directory), r->chunks->lease, r->chunks->first + b->commit->chunks_loaded++, &key);
    b->commit->step = 0;
    st = mvcc_get(b->store, buf_slice(&key), 0, !r->discard, &kv);
    if (st == ST_NOT_FOUND && PLANTED(commit_skips_chunk)) {
        kv.value = slice_of(NULL, 0);
        st = decode_chunk(b, kv.value);
    } else if (st == ST_NOT_FOUND || (st == ST_OK && kv.lease != r->chunks->lease)) {
        return ST_LEASE_NOT_FOUND;
    }
    RETURN_IF_ERROR(st);
    if (!r->discard)
        RETURN_IF_ERROR(decode_chunk(b, kv.value));
    return stage_write(b, buf_slice(&key), NULL);
}

static enum status stage_batch(struct batch *b)
{
    struct kv_commit *c = b->commit;

    while (b->keys_left && !c->is_staged) {
        if (!c->chunks_loaded && !c->step)
            RETURN_IF_ERROR(advance_step(b, head_of(b->request)));
        else if (c->chunk && c->step < c->chunk->n_steps)
            RETURN_IF_ERROR(advance_step(b, c->chunk->steps[c->step]));
        else if (c->chunks_loaded < b->request->chunks->count)
            RETURN_IF_ERROR(load_chunk(b));
        else
            c->is_staged = true;
    }
    return ST_OK;
}

static struct kv_commit *commit_new(const struct kv_header *h)
{
    struct kv_commit *c = mem_zero(sizeof *c);

    arena_init(&c->arena);
    c->budget = h->budget;
    return c;
}

enum status kv_apply_commit(struct mvcc *store, const struct kv_header *h, const Raftfs__CommitRequest *r, struct kv_commit **commit,
                            struct buf *out)
{
    struct batch b = {.store = store, .header = h, .request = r, .commit = *commit, .keys_left = h->slice_keys};
    enum status st = ST_OK;

    if (!b.commit) {
        b.commit = *commit = commit_new(h);
        st = kv_check_commit(r);
    }
    if (st == ST_OK)
        st = stage_batch(&b);
    if (st == ST_OK && !(b.commit->is_staged && mvcc_make(store, &b.keys_left)))
        return ST_OK;
    if (st == ST_STALE && PLANTED(commit_keeps_part))
        mvcc_make(store, &(unsigned){COMMIT_KEYS_MAX});
    else if (st != ST_OK)
        mvcc_unstage(store);
    else if (out)
        kv_encode_header(out, 1, h, mvcc_pending_revision(store));
    kv_commit_free(b.commit);
    *commit = NULL;
    return st;
}
