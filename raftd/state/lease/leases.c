/* SPDX-License-Identifier: Apache-2.0 */
/* The lease table and its indexes by key, by due time and by checkpoint time. */
#include "raftd/state/lease/leases.h"

#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/codec.h"
#include "common/mem.h"
#include "common/planted.h"

#define ID_BYTES 8u
/* A lease gets a checkpoint after this long without a renewal. Shorter leases expire first. */
#define CHECKPOINT_INTERVAL_NS (600 * NS_PER_S)

/* The key of a row in by_id. */
struct id_key {
    uint8_t bytes[ID_BYTES];
};

static struct id_key key_of(int64_t id)
{
    struct id_key key;

    put_be64(key.bytes, (uint64_t)id);
    return key;
}

void leases_init(struct leases *l, uint64_t secret)
{
    *l = (struct leases){.by_id = {.tail_bytes = sizeof(struct lease)},
                         .by_user = {.tail_bytes = sizeof(struct lease_usage)},
                         .secret = {{secret, ~secret}}};
}

struct leases leases_copy(const struct leases *l)
{
    struct leases copy = *l;

    copy.by_id = chunk_table_copy(&l->by_id);
    copy.keys = chunk_table_copy(&l->keys);
    copy.dues = copy.checkpoints = copy.by_user = (struct chunk_table){0};
    copy.owners = (struct key_owners){0};
    copy.scratch = (struct buf){0};
    return copy;
}

void leases_fini(struct leases *l)
{
    buf_fini(&l->scratch);
    chunk_table_fini(&l->by_id);
    key_owners_fini(&l->owners);
    chunk_table_fini(&l->keys);
    chunk_table_fini(&l->dues);
    chunk_table_fini(&l->checkpoints);
    chunk_table_fini(&l->by_user);
    leases_init(l, l->secret.words[0]);
}

size_t leases_count(const struct leases *l)
{
    return l->by_id.count;
}

const struct lease *leases_find(const struct leases *l, int64_t id)
{
    struct id_key key = key_of(id);

    return (const void *)chunk_table_get(&l->by_id, slice_of(key.bytes, sizeof key.bytes));
}

static struct lease *edit(struct leases *l, int64_t id)
{
    struct id_key key = key_of(id);

    return (void *)chunk_table_edit(&l->by_id, slice_of(key.bytes, sizeof key.bytes));
}

/* ---- scheduling ---- */

static struct slice time_row(int64_t ns, int64_t id, uint8_t ret_row[2 * ID_BYTES])
{
    put_be64(put_be64(ret_row, (uint64_t)ns), (uint64_t)id);
    return slice_of(ret_row, 2 * ID_BYTES);
}

static void add_due(struct leases *l, struct lease *lease, int64_t due_ns)
{
    uint8_t row[2 * ID_BYTES];
    bool is_new;

    lease->due_ns = due_ns;
    chunk_table_put(&l->dues, time_row(due_ns, lease->id, row), &is_new);
}

static void remove_due(struct leases *l, const struct lease *lease)
{
    uint8_t row[2 * ID_BYTES];

    chunk_table_remove(&l->dues, time_row(lease->due_ns, lease->id, row));
}

static void set_due(struct leases *l, struct lease *lease, int64_t due_ns)
{
    remove_due(l, lease);
    add_due(l, lease, due_ns);
}

static void cancel_checkpoint(struct leases *l, struct lease *lease)
{
    uint8_t row[2 * ID_BYTES];

    if (lease->checkpoint_ns)
        chunk_table_remove(&l->checkpoints, time_row(lease->checkpoint_ns, lease->id, row));
    lease->checkpoint_ns = 0;
}

/* Schedules the next checkpoint. The ID adds jitter, so that leases granted together are spread out. */
static void schedule_checkpoint(struct leases *l, struct lease *lease, int64_t now_ns)
{
    int64_t checkpoint_ns = now_ns + CHECKPOINT_INTERVAL_NS + (int64_t)((uint64_t)lease->id % CHECKPOINT_INTERVAL_NS);
    uint8_t row[2 * ID_BYTES];
    bool is_new;

    cancel_checkpoint(l, lease);
    if (checkpoint_ns >= lease->ends_ns)
        return;
    lease->checkpoint_ns = checkpoint_ns;
    chunk_table_put(&l->checkpoints, time_row(checkpoint_ns, lease->id, row), &is_new);
}

int64_t leases_next_due(const struct leases *l)
{
    struct chunk_table_cursor first = {0};
    struct slice row;

    return chunk_table_next(&l->dues, &first, &row, NULL) ? (int64_t)get_be64(row.data) : INT64_MAX;
}

struct chunk_table leases_copy_order(const struct leases *l)
{
    return chunk_table_copy(&l->dues);
}

bool leases_next_id(const struct chunk_table *order, struct chunk_table_cursor *cursor, int64_t *ret_id)
{
    struct slice row;
    bool found = chunk_table_next(order, cursor, &row, NULL);

    if (found)
        *ret_id = (int64_t)get_be64(row.data + ID_BYTES);
    return found;
}

const struct lease *leases_next_by_end(const struct leases *l, struct chunk_table_cursor *cursor)
{
    int64_t id;

    return leases_next_id(&l->dues, cursor, &id) ? leases_find(l, id) : NULL;
}

/* ---- leases ---- */

/* Saturates at INT64_MAX, which means never. */
static int64_t expiry_after(int64_t now_ns, int64_t seconds)
{
    return seconds < (INT64_MAX - now_ns) / NS_PER_S ? now_ns + seconds * NS_PER_S : INT64_MAX;
}

int64_t lease_expiry_from_remaining(int64_t now_ns, uint64_t left_ms)
{
    return left_ms < (uint64_t)(INT64_MAX - now_ns) / NS_PER_MS ? now_ns + (int64_t)left_ms * NS_PER_MS : INT64_MAX;
}

struct lease_usage leases_usage(const struct leases *l, uint64_t user)
{
    const struct lease_usage *usage = (const void *)chunk_table_get(&l->by_user, slice_of(&user, sizeof user));

    return usage ? *usage : (struct lease_usage){0};
}

/* Adds to the totals of the table and of a user. The amounts may be negative. */
static void account(struct leases *l, uint64_t user, int64_t leases, int64_t key_bytes)
{
    bool is_new;
    struct lease_usage *usage = (void *)chunk_table_put(&l->by_user, slice_of(&user, sizeof user), &is_new);

    l->bytes += PLANTED(lease_bytes_not_returned) && leases < 0 ? 0 : (uint64_t)(leases * LEASE_BYTES + key_bytes);
    usage->leases += (uint64_t)leases;
    usage->key_bytes += (uint64_t)key_bytes;
    if (!usage->leases)
        chunk_table_remove(&l->by_user, slice_of(&user, sizeof user));
}

enum status leases_add(struct leases *l, const struct lease *lease, int64_t now_ns)
{
    struct id_key key = key_of(lease->id);
    struct lease *row;
    bool is_new;

    if (l->bytes + LEASE_BYTES > LEASES_BYTES_MAX)
        return ST_LIMIT;
    if (lease->user && leases_usage(l, lease->user).leases >= USER_LEASES_MAX)
        return ST_LEASE_LIMIT;
    row = (void *)chunk_table_put(&l->by_id, slice_of(key.bytes, sizeof key.bytes), &is_new);
    if (!is_new)
        return ST_LEASE_EXISTS;
    *row = *lease;
    add_due(l, row, lease->ends_ns);
    schedule_checkpoint(l, row, now_ns);
    account(l, lease->user, 1, 0);
    return ST_OK;
}

enum status leases_grant_as(struct leases *l, uint64_t user, int64_t id, int64_t ttl_s, raft_index index, int64_t now_ns)
{
    struct lease lease = {.id = id, .user = user, .ttl_s = ttl_s, .renewed = index, .ends_ns = expiry_after(now_ns, ttl_s)};

    return leases_add(l, &lease, now_ns);
}

enum status leases_grant(struct leases *l, int64_t id, int64_t ttl_s, raft_index index, int64_t now_ns)
{
    return leases_grant_as(l, 0, id, ttl_s, index, now_ns);
}

bool leases_renew(struct leases *l, int64_t id, raft_index index, int64_t now_ns)
{
    struct lease *lease = edit(l, id);

    if (!lease)
        return false;
    lease->renewed = index;
    lease->ends_ns = expiry_after(now_ns, lease->ttl_s);
    if (lease->is_ending)
        set_due(l, lease, lease->ends_ns);
    if (!lease->checkpoint_ns)
        schedule_checkpoint(l, lease, now_ns);
    lease->is_ending = lease->is_checkpointed = lease->is_restored = false;
    return true;
}

void leases_apply_checkpoint(struct leases *l, int64_t id, raft_index renewed, uint64_t left_ms, int64_t now_ns)
{
    struct lease *lease = edit(l, id);

    if (!lease || lease->renewed != renewed)
        return;
    lease->ends_ns = lease_expiry_from_remaining(now_ns, left_ms);
    lease->is_ending = false;
    lease->is_checkpointed = true;
    set_due(l, lease, lease->ends_ns);
}

bool leases_set_ttl(struct leases *l, int64_t id, int64_t ttl_s, raft_index index, int64_t now_ns)
{
    struct lease *lease = edit(l, id);

    if (!lease)
        return false;
    lease->ttl_s = ttl_s;
    lease->renewed = index;
    lease->ends_ns = expiry_after(now_ns, ttl_s);
    lease->is_ending = lease->is_checkpointed = lease->is_restored = false;
    set_due(l, lease, lease->ends_ns); /* the new expiry may be earlier */
    schedule_checkpoint(l, lease, now_ns);
    return true;
}

/* ---- keys ---- */

static struct slice key_row(struct leases *l, int64_t id, struct slice key)
{
    struct id_key first = key_of(id);

    buf_clear(&l->scratch);
    buf_append(&l->scratch, first.bytes, sizeof first.bytes);
    buf_append_slice(&l->scratch, key);
    return buf_slice(&l->scratch);
}

/* Returns the ID of the key's lease, or 0. */
static int64_t owner_of(struct leases *l, struct slice key, uint64_t hash)
{
    unsigned at = 0;
    int64_t id;

    while ((id = key_owners_next(&l->owners, hash, &at)))
        if (chunk_table_get(&l->keys, key_row(l, id, key)))
            break;
    return id;
}

int64_t leases_owner(struct leases *l, struct slice key)
{
    return owner_of(l, key, keyed_hash(&l->secret, key));
}

/* key may point into the row that this removes. */
static void detach(struct leases *l, struct slice key, uint64_t hash, int64_t id)
{
    struct lease *lease = edit(l, id);
    size_t len = key.len;

    key_owners_remove(&l->owners, hash, id);
    chunk_table_remove(&l->keys, key_row(l, id, key));
    lease->key_count--;
    account(l, lease->user, 0, -(int64_t)(len + LEASED_KEY_BYTES));
}

void leases_attach(struct leases *l, struct slice key, int64_t id)
{
    uint64_t hash = keyed_hash(&l->secret, key);
    int64_t old = owner_of(l, key, hash);
    struct lease *lease;
    bool is_new;

    if (old && old != id)
        detach(l, key, hash, old);
    lease = id && old != id ? edit(l, id) : NULL;
    if (!lease)
        return;
    key_owners_add(&l->owners, hash, id);
    chunk_table_put(&l->keys, key_row(l, id, key), &is_new);
    lease->key_count++;
    account(l, lease->user, 0, (int64_t)(key.len + LEASED_KEY_BYTES));
}

enum status leases_check_attach(const struct leases *l, int64_t id, struct slice key)
{
    if (!id)
        return ST_OK;
    if (!leases_find(l, id))
        return ST_LEASE_NOT_FOUND;
    return l->bytes + key.len + LEASED_KEY_BYTES > LEASES_BYTES_MAX ? ST_LIMIT : ST_OK;
}

struct chunk_table_cursor lease_keys(const struct leases *l, int64_t id)
{
    struct id_key first = key_of(id);

    return chunk_table_seek(&l->keys, slice_of(first.bytes, sizeof first.bytes));
}

struct chunk_table_cursor lease_keys_from(const struct leases *l, int64_t id, struct slice key)
{
    struct id_key first = key_of(id);
    struct chunk_table_cursor cursor;
    CLEANUP(buf_fini) struct buf row = {0};

    buf_append(&row, first.bytes, sizeof first.bytes);
    buf_append_slice(&row, key);
    cursor = chunk_table_seek(&l->keys, buf_slice(&row));
    return cursor;
}

bool lease_next_key(const struct leases *l, int64_t id, struct chunk_table_cursor *cursor, struct slice *ret_key)
{
    struct slice row;

    if (!chunk_table_next(&l->keys, cursor, &row, NULL) || (int64_t)get_be64(row.data) != id)
        return false;
    *ret_key = slice_of(row.data + ID_BYTES, row.len - ID_BYTES);
    return true;
}

void leases_remove(struct leases *l, int64_t id)
{
    const struct lease *lease = leases_find(l, id);
    struct id_key row = key_of(id);

    if (!lease)
        return;
    while (lease->key_count) {
        struct chunk_table_cursor first = lease_keys(l, id);
        struct slice key;
        INVARIANT(lease_next_key(l, id, &first, &key));
        detach(l, key, keyed_hash(&l->secret, key), id);
        lease = leases_find(l, id);
    }
    account(l, lease->user, -1, 0);
    remove_due(l, lease);
    cancel_checkpoint(l, edit(l, id));
    chunk_table_remove(&l->by_id, slice_of(row.bytes, sizeof row.bytes));
}

/* ---- expiry ---- */

/* Returns the time between the two neighbours of term i, in millionths of the age of the earlier one. */
static int64_t relative_spacing(const struct leases *l, unsigned i, int64_t now_ns)
{
    int64_t before_ns = l->terms[i - 1].since_ns;

    return (l->terms[i + 1].since_ns - before_ns) / NS_PER_MS * 1000000 / ((now_ns - before_ns) / NS_PER_MS + 1);
}

/*
 * Drops one term from the full list. Leases that were extended from its start are then extended from the start of the next term. The
 * spacing of the remaining terms grows with their age, so a live lease gains at most a few percent of its TTL.
 */
static void drop_term(struct leases *l, int64_t now_ns)
{
    unsigned nearest = 2;

    for (unsigned i = 3; i + 1 < l->term_count; i++)
        if (relative_spacing(l, i, now_ns) < relative_spacing(l, nearest, now_ns))
            nearest = i;
    l->term_count--;
    memmove(l->terms + nearest, l->terms + nearest + 1, (l->term_count - nearest) * sizeof *l->terms);
}

void leases_on_term(struct leases *l, raft_term term, raft_index index, int64_t now_ns)
{
    if (term == l->term)
        return;
    l->term = term;
    if (l->term_count == LEASE_TERMS_MAX)
        drop_term(l, now_ns);
    l->terms[l->term_count++] = (struct lease_term){.index = index, .since_ns = now_ns};
}

/* A leader before 0.6.0 renews a restored lease in memory in every term. */
static bool may_be_renewed_in_memory(const struct leases *l, const struct lease *lease)
{
    if (lease->is_checkpointed)
        return false;
    return lease->is_restored || !l->term_count || lease->renewed >= l->terms[l->term_count - 1].index;
}

bool lease_can_renew_in_memory(const struct leases *l, const struct lease *lease)
{
    return !lease->is_restored && may_be_renewed_in_memory(l, lease);
}

int64_t lease_end(const struct leases *l, const struct lease *lease)
{
    unsigned i = l->term_count;
    int64_t end_ns;

    while (i && l->terms[i - 1].index > lease->renewed)
        i--;
    if ((lease->is_restored || PLANTED(lease_always_extended)) && l->term_count)
        i = l->term_count - 1; /* each leader extends it, until a renewal is logged */
    if (lease->is_checkpointed || PLANTED(lease_time_not_given_anew))
        return lease->ends_ns;
    if (i == l->term_count || l->terms[i].since_ns == LEASE_TERM_RESTORED) /* no later leader extends it */
        return lease->ends_ns;
    end_ns = expiry_after(l->terms[i].since_ns, lease->ttl_s);
    return MAX(end_ns, lease->ends_ns);
}

void leases_renew_in_memory(struct leases *l, int64_t id, int64_t now_ns)
{
    struct lease *lease = edit(l, id);

    lease->ends_ns = expiry_after(now_ns, lease->ttl_s);
}

const struct lease *leases_next_expired(struct leases *l, bool is_leader, int64_t now_ns, unsigned *left)
{
    for (; *left; --*left) {
        struct chunk_table_cursor first = {0};
        struct slice row;
        struct lease *lease;
        int64_t end_ns;
        if (!chunk_table_next(&l->dues, &first, &row, NULL) || (int64_t)get_be64(row.data) > now_ns)
            return NULL;
        lease = edit(l, (int64_t)get_be64(row.data + ID_BYTES));
        end_ns = !is_leader && may_be_renewed_in_memory(l, lease) ? expiry_after(now_ns, lease->ttl_s) : lease_end(l, lease);
        if (end_ns <= now_ns)
            return lease;
        set_due(l, lease, end_ns);
    }
    return NULL;
}

/* Returns whether the lease is counting down, and has used at least one checkpoint interval of its TTL. */
static bool needs_checkpoint(const struct leases *l, const struct lease *lease, int64_t now_ns)
{
    int64_t end_ns = lease_end(l, lease);

    if (end_ns <= now_ns || end_ns == INT64_MAX)
        return false;
    return end_ns - now_ns <= expiry_after(0, lease->ttl_s) - CHECKPOINT_INTERVAL_NS;
}

const struct lease *leases_next_checkpoint(struct leases *l, bool is_leader, int64_t now_ns, unsigned *left)
{
    for (; *left; --*left) {
        struct chunk_table_cursor first = {0};
        struct slice row;
        struct lease *lease;
        if (!chunk_table_next(&l->checkpoints, &first, &row, NULL) || (int64_t)get_be64(row.data) > now_ns)
            return NULL;
        lease = edit(l, (int64_t)get_be64(row.data + ID_BYTES));
        schedule_checkpoint(l, lease, now_ns);
        if (!is_leader || !needs_checkpoint(l, lease, now_ns))
            continue;
        lease->is_ending = true;
        return lease;
    }
    return NULL;
}

void leases_mark_ending(struct leases *l, int64_t id, int64_t again_ns)
{
    struct lease *lease = edit(l, id);

    lease->is_ending = true;
    set_due(l, lease, again_ns);
}
