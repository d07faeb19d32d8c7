/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts the live reserved keys of each user, for the limits of proto/reserved.h. A key counts for the user who wrote it last.
 *
 * The counts are a cache of the store's records, so they are equal on all members and are never saved. A family is read from the store
 * when its counts are first needed, and every change keeps them current from then on. A zeroed struct is an empty cache.
 */
#ifndef RAFTD_STATE_AUTH_KEY_USAGE_H
#define RAFTD_STATE_AUTH_KEY_USAGE_H

#include "mvcc/mvcc.h"
#include "proto/reserved.h"
#include "raftd/state/lease/chunk_table.h"

struct key_amount {
    int64_t keys, bytes;
};

struct key_usage {
    struct family_usage {
        bool is_loaded;
        struct chunk_table keys;  /* key -> its user and size */
        struct chunk_table users; /* user ID (author.h) -> struct key_amount */
    } families[FAMILY_COUNT];
};

/* Empties the cache. */
void key_usage_fini(struct key_usage *u);
/* Reads a family unless that has been done. The current write must not have changed a key yet. Fails with ST_CORRUPT or ST_IO. */
enum status key_usage_load(struct key_usage *u, struct mvcc *store, const struct key_family *f) MUST_CHECK;
/* Records a change of any key. */
void key_usage_on_change(struct key_usage *u, const struct mvcc_kv *kv, bool is_delete);

/* Return what a user has of a loaded family, and how much of that is one key. */
struct key_amount key_usage_of_user(const struct key_usage *u, const struct key_family *f, uint64_t user);
struct key_amount key_usage_of_key(const struct key_usage *u, const struct key_family *f, uint64_t user, struct slice key);

#endif
