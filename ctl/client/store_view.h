/* SPDX-License-Identifier: Apache-2.0 */
/* Reads ranges of the store, all at one revision and in pages. The calls block. A key_set (key_set.h) collects the keys of such reads. */
#ifndef CTL_CLIENT_STORE_VIEW_H
#define CTL_CLIENT_STORE_VIEW_H

#include "common/progress.h"
#include "ctl/client/rpc.h"
#include "fskeys/request.h"

struct store_view {
    struct client *client;
    struct arena arena;  /* owns the responses */
    int64_t rev;         /* if 0, the first read is linearizable and sets it */
    int64_t range_count; /* of the keys in the range of the last scan, including those that min_mod_rev skipped */
    bool is_raftd;       /* known after the first read: responses have sizes, times and authors */
};

void store_view_init(struct store_view *v, struct client *c);
void store_view_fini(struct store_view *v);

/* Sends one Range request. A revision in `a` overrides that of the view. */
enum status store_view_range(struct store_view *v, const struct range_args *a, Etcdserverpb__RangeResponse **ret_response,
                             struct error *ret_error) MUST_CHECK;
/* Gets one key, or NULL if it does not exist. */
enum status store_view_get(struct store_view *v, struct slice key, const Mvccpb__KeyValue **ret_kv, struct error *ret_error) MUST_CHECK;

struct store_scan {
    struct slice prefix;    /* if it is empty, `from` and `end` select the keys */
    struct slice from, end; /* an empty end selects one key */
    int64_t rev;            /* 0: that of the view */
    int64_t min_mod_rev;    /* skips older keys */
    bool needs_values;      /* otherwise only value_size_of is valid */
    bool is_keys_only;      /* not even the sizes are needed, so etcd need not send the values */
    bool accepts_digests;   /* raftd replaces long values by their SHA-256; see value_is_digest */
    bool expects_small_values;
    bool omits_authors;
    bool only_children;        /* may skip keys of a subdirectory after its first one */
    bool is_transient;         /* a key is valid only during the call of key_fn; otherwise as long as the arena */
    struct arena *arena;       /* NULL: that of the view */
    struct progress *progress; /* NULL: show none */
    void (*key_fn)(void *arg, Mvccpb__KeyValue *kv);
    void *arg;
};
/* Calls key_fn for the keys, in key order. */
enum status store_view_scan(struct store_view *v, const struct store_scan *s, struct error *ret_error) MUST_CHECK;

static inline uint64_t value_size_of(const Mvccpb__KeyValue *kv)
{
    return kv->value_size ? kv->value_size : kv->value.len;
}

static inline bool value_is_digest(const Mvccpb__KeyValue *kv)
{
    return kv->value.len && kv->value.len < kv->value_size;
}

#endif
