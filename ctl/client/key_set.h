/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects keys and values of the store, all at one revision. Reads are paged and block. A set owns the keys that it reads itself. A set
 * that only borrows keys, by key_set_append or key_set_scan, may be initialized with zeros.
 */
#ifndef CTL_CLIENT_KEY_SET_H
#define CTL_CLIENT_KEY_SET_H

#include "ctl/client/store_view.h"

struct key_set {
    struct arena arena;
    Mvccpb__KeyValue **list; /* sorted if the ranges were read in key order */
    size_t count, cap;
    int64_t rev;               /* revision of all reads; if 0, the first read sets it to the current one */
    int64_t min_mod_rev;       /* key_set_read skips older keys */
    int64_t range_count;       /* of the last key_set_read; see struct store_view */
    uint64_t value_bytes;      /* that etcd has sent in place of digests */
    bool is_keys_only;         /* read no values; set it before the first read */
    bool accepts_digests;      /* key_set_read may return digests instead of values (store_view.h), on etcd only in a large set */
    bool expects_small_values; /* key_set_read starts with a large page */
    bool has_authors;          /* the reads ask for them */
    bool is_raftd;             /* the server is raftd, not etcd */
    struct progress progress;  /* of the running read */
};

void key_set_init(struct key_set *k);
void key_set_fini(struct key_set *k);
/* Appends a key that the caller owns. */
void key_set_append(struct key_set *k, Mvccpb__KeyValue *kv);
/* Appends the keys of a scan, which needs no key_fn. They stay in the arena of the scan or the view. */
enum status key_set_scan(struct key_set *k, struct store_view *v, struct store_scan s, struct error *ret_error) MUST_CHECK;
/* Appends the keys in [from, end), or the single key `from` if end is empty. */
enum status key_set_read(struct key_set *k, struct client *c, struct slice from, struct slice end, struct error *ret_error) MUST_CHECK;

/* Sorts `list`, reads its keys with many per request, and appends those that exist. */
enum status key_set_read_each(struct key_set *k, struct client *c, struct slice *list, size_t count, struct error *ret_error) MUST_CHECK;
/* Replaces the digests of the listed keys of a sorted set by their values. Reorders `list`. */
enum status key_set_fetch_values(struct key_set *k, struct client *c, struct slice *list, size_t count, struct error *ret_error) MUST_CHECK;
/* Gets the store's current revision. The user must be allowed to read `key`, or the directory of that name. */
enum status read_current_revision(struct client *c, struct slice key, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* Works as read_current_revision, and also gets whether `key` exists. */
enum status read_current_state(struct client *c, struct slice key, int64_t *ret_rev, bool *ret_exists, struct error *ret_error) MUST_CHECK;

static inline struct slice key_of(const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->key.data, kv->key.len);
}
static inline struct slice value_of(const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->value.data, kv->value.len);
}

/* Returns the user who wrote the key. That is empty on etcd, without authentication, or if the read did not ask for authors. */
static inline struct slice user_of(const Mvccpb__KeyValue *kv)
{
    bool has_user = kv->author && kv->author->who_case == MVCCPB__AUTHOR__WHO_USER;

    return has_user ? slice_of(kv->author->user.data, kv->author->user.len) : slice_of(NULL, 0);
}

void key_set_sort(struct key_set *k);
/* Search a sorted set: for the index of the first key not less than `key`, and for the key itself (NULL if absent). */
size_t key_set_lower_bound(const struct key_set *k, struct slice key);
const Mvccpb__KeyValue *key_set_find(const struct key_set *k, struct slice key);
/* Returns whether a key of the sorted set starts with prefix. */
bool key_set_has_prefix(const struct key_set *k, struct slice prefix);

#endif
