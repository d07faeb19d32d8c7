/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/auth/key_usage.h"

#include "common/cleanup.h"
#include "raftd/state/kv/author.h"

/* Rows with keys of any length are not aligned, so this is copied in and out. */
struct counted_key {
    uint64_t user;
    int64_t bytes;
};

static void family_usage_fini(struct family_usage *u)
{
    chunk_table_fini(&u->keys);
    chunk_table_fini(&u->users);
    *u = (struct family_usage){0};
}

void key_usage_fini(struct key_usage *u)
{
    for (size_t i = 0; i < FAMILY_COUNT; i++)
        family_usage_fini(&u->families[i]);
}

static struct counted_key find_key(const struct family_usage *u, struct slice key)
{
    const uint8_t *row = chunk_table_get(&u->keys, key);
    struct counted_key k = {0};

    if (row)
        memcpy(&k, row, sizeof k);
    return k;
}

static void add_to_user(struct family_usage *u, struct counted_key k, int sign)
{
    struct slice id = slice_of(&k.user, sizeof k.user);
    bool is_new;
    struct key_amount *total = (void *)chunk_table_put(&u->users, id, &is_new);

    total->keys += sign;
    total->bytes += sign * k.bytes;
    if (!total->keys)
        chunk_table_remove(&u->users, id);
}

static bool add_key(const struct mvcc_kv *kv, void *arg)
{
    struct family_usage *u = arg;
    struct counted_key k = {.user = author_user_id(kv->author), .bytes = (int64_t)(kv->key.len + kv->value_len)};
    bool is_new;

    if (k.user) {
        memcpy(chunk_table_put(&u->keys, kv->key, &is_new), &k, sizeof k);
        add_to_user(u, k, 1);
    }
    return true;
}

enum status key_usage_load(struct key_usage *u, struct mvcc *store, const struct key_family *f)
{
    struct family_usage *usage = &u->families[f - key_families];
    struct mvcc_query query = {.no_count = true};
    struct mvcc_range_result result;
    CLEANUP(buf_fini) struct buf end = {0};
    enum status st;

    if (usage->is_loaded)
        return ST_OK;
    *usage = (struct family_usage){
        .is_loaded = true, .keys.tail_bytes = sizeof(struct counted_key), .users.tail_bytes = sizeof(struct key_amount)};
    family_range_end(f, &end);
    query.span = mvcc_span_of(f->prefix, buf_slice(&end));
    st = mvcc_range(store, &query, add_key, usage, &result);
    if (st != ST_OK)
        family_usage_fini(usage);
    return st;
}

void key_usage_on_change(struct key_usage *u, const struct mvcc_kv *kv, bool is_delete)
{
    const struct key_family *f = family_of(kv->key);
    struct family_usage *usage = f ? &u->families[f - key_families] : NULL;
    struct counted_key old;

    if (!usage || !usage->is_loaded)
        return;
    old = find_key(usage, kv->key);
    if (old.user) {
        add_to_user(usage, old, -1);
        chunk_table_remove(&usage->keys, kv->key);
    }
    if (!is_delete) {
        struct mvcc_kv whole = *kv;
        whole.value_len = kv->value.len; /* counted keys are never patched */
        add_key(&whole, usage);
    }
}

struct key_amount key_usage_of_user(const struct key_usage *u, const struct key_family *f, uint64_t user)
{
    const struct key_amount *total = (const void *)chunk_table_get(&u->families[f - key_families].users, slice_of(&user, sizeof user));

    return total ? *total : (struct key_amount){0};
}

struct key_amount key_usage_of_key(const struct key_usage *u, const struct key_family *f, uint64_t user, struct slice key)
{
    struct counted_key k = find_key(&u->families[f - key_families], key);

    return k.user == user ? (struct key_amount){1, k.bytes} : (struct key_amount){0};
}
