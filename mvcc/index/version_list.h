/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The older versions of one key, each encoded in about four bytes as the difference to the next newer one. Lookups go from new to old,
 * so recent versions are found first. Long lists are split into chunks, of which a lookup scans only one.
 */
#ifndef MVCC_INDEX_VERSION_LIST_H
#define MVCC_INDEX_VERSION_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* One change of a key. */
struct version {
    int64_t main;
    uint32_t sub : 31;
    uint32_t tombstone : 1;
};

/* The create revision and version number of a key, as in etcd. */
struct generation {
    int64_t create_rev, number;
};

/* The newest version is not in the list; callers pass it in. NULL means that the newest version created the key and none is older. */
struct version_list;

/* Adds `was`, which revision `newest` of generation g replaces. A tombstone belongs to the generation that it ends. */
void version_list_push(struct version_list **h, const struct version *was, int64_t newest, const struct generation *g);
/* Replaces the list by one that has no older versions, for a newest version of generation g. */
void version_list_set(struct version_list **h, int64_t newest, const struct generation *g);
struct generation version_list_generation(const struct version_list *h, int64_t newest);
/* Finds the version at rev, which must be before the newest one, and its generation then. Returns false if there is none. */
bool version_list_at(const struct version_list *h, const struct version *newest, int64_t rev, struct version *ret_version,
                     struct generation *ret_generation);
/* Returns the revision of the first version after rev, which must be before the newest one. */
int64_t version_list_after(const struct version_list *h, const struct version *newest, int64_t rev);

/* Called for each version that is dropped. */
typedef void (*version_list_forget_fn)(void *arg, int64_t main, int64_t sub);
/*
 * Drops the versions that no read at seen_from or later can see, but keeps changes after base for watches. Returns how many were
 * dropped. forget_fn may be NULL.
 */
size_t version_list_trim(struct version_list **h, int64_t newest, int64_t base, int64_t seen_from, version_list_forget_fn forget_fn,
                         void *arg);
void version_list_free(struct version_list *h);
size_t version_list_bytes(const struct version_list *h);

#endif
