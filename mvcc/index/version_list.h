/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The older versions of one key, as differences to the next newer one: four bytes or so each. They are read from the newest to the oldest, so who looks a little
 * back finds it at once. Where there are very many they lie in chunks, and only one of these is looked through. Pure.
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

/* Since when a key is there, and how often it was written since (etcd has the word, too). */
struct generation {
    int64_t create_rev, number;
};

/* NULL: there is nothing older than the newest version, which created the key. The newest one is not in it, and is handed in. */
struct history;

/* `was` is no longer the newest version, but `newest` is, of that generation; a tombstone is of the one that it ends. */
void history_push(struct history **h, const struct version *was, int64_t newest, const struct generation *g);
/* In place of what may be there: a newest version of that generation, and nothing older. */
void history_set(struct history **h, int64_t newest, const struct generation *g);
struct generation history_generation(const struct history *h, int64_t newest);
/* The last version at rev, which is before the newest one, and its generation as it was then. False: there is none. */
bool history_at(const struct history *h, const struct version *newest, int64_t rev, struct version *ret_version,
                struct generation *ret_generation);

/* Is told of each version that is forgotten. */
typedef void (*history_forget_fn)(void *arg, int64_t main, int64_t sub);
/*
 * Forget what nobody sees who looks at seen_from or later, but no change behind base: who follows is told of these. Returns how many there were.
 * forget_fn: NULL is fine.
 */
size_t history_trim(struct history **h, int64_t newest, int64_t base, int64_t seen_from, history_forget_fn forget_fn, void *arg);
void history_free(struct history *h);
size_t history_bytes(const struct history *h);

#endif
