/* SPDX-License-Identifier: Apache-2.0 */
/* What the store has in ranges of keys, all as of one revision. */
#ifndef CTL_CLIENT_KEY_SET_H
#define CTL_CLIENT_KEY_SET_H

#include "ctl/client/client.h"
#include "ctl/client/progress.h"
#include "proto/kv.pb-c.h"

struct keys {
    struct arena arena;
    Mvccpb__KeyValue **list; /* in their order, if the ranges were asked for in theirs */
    size_t count, cap;
    int64_t rev;              /* as of which all of it is; set it before the first call, or it is the newest */
    bool is_raftd;            /* and no etcd: it knows more */
    struct progress progress; /* of a call */
};

void keys_init(struct keys *k);
void keys_fini(struct keys *k);
/* Those in [from, end) are appended. Without an end: the one key. */
enum status keys_read(struct keys *k, struct client *c, struct slice from, struct slice end, struct error *ret_error) MUST_CHECK;

/* Single keys, many in one request, sorted; those that are there are appended. */
enum status keys_read_each(struct keys *k, struct client *c, const struct slice *list, size_t count, struct error *ret_error) MUST_CHECK;
/* The store's newest revision. key: of what the user may read, or of a directory in which he may. */
enum status keys_newest(struct client *c, struct slice key, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;

static inline struct slice key_of(const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->key.data, kv->key.len);
}
static inline struct slice value_of(const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->value.data, kv->value.len);
}

/* Of a sorted list: where key is, or would be; and the key itself, or NULL. */
size_t keys_at(const struct keys *k, struct slice key);
const Mvccpb__KeyValue *keys_find(const struct keys *k, struct slice key);

#endif
