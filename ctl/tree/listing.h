/* SPDX-License-Identifier: Apache-2.0 */
/* Lists a directory of the store at one revision, with its attribute keys. The calls block. */
#ifndef CTL_TREE_LISTING_H
#define CTL_TREE_LISTING_H

#include "ctl/client/key_set.h"
#include "proto/tree_version.h"

struct listing {
    struct key_set keys; /* sorted: the attribute keys with their values, then the keys of the files */
    size_t first_file;   /* index in keys */
    struct tree_version version;
};

/* Makes an empty listing. The functions that read one call this themselves. */
void listing_init(struct listing *l, int64_t rev);
/* Derives the version from the keys. */
void listing_set_version(struct listing *l, uint64_t cluster_id);
/* Reads the tree below `prefix` at `rev`, or linearizably if that is 0, without the contents of its files. Call listing_fini even after a failure. */
enum status listing_read(struct listing *l, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error) MUST_CHECK;
/* Works as listing_read, but the files have digests or values, which entry_has_same_value compares. */
enum status listing_read_comparable(struct listing *l, struct client *c, struct slice prefix, int64_t rev,
                                    struct error *ret_error) MUST_CHECK;
/* Works as listing_read, but leaves out the keys that were last written before first_rev. */
enum status listing_read_since(struct listing *l, struct client *c, struct slice prefix, int64_t first_rev, int64_t rev,
                               struct error *ret_error) MUST_CHECK;
/*
 * Finds out in one request whether the tree is still as a whole listing shows it. If so, the listing gets the current revision. Returns
 * false if the request fails.
 */
bool listing_renew(struct listing *l, struct client *c, struct slice prefix);
/* Completes the result of listing_read: etcd does not list sizes, but a key that ends with '/' is a file if it has a value. */
enum status listing_read_marker_sizes(struct listing *l, struct client *c, struct error *ret_error) MUST_CHECK;
/* Drops the files outside a subdirectory. The attribute keys and the version stay. */
void listing_narrow(struct listing *l, struct slice prefix);
/* Returns whether the tree still has something that the revision `rev` wrote. */
bool listing_has_write(const struct listing *l, int64_t rev);
/* Returns a key that changed_rev wrote, or NULL if the listing is empty. */
const Mvccpb__KeyValue *listing_find_last_write(const struct listing *l);
/* Initializes `l` with the contents of `from`, which becomes empty. */
void listing_take(struct listing *l, struct listing *from);
void listing_fini(struct listing *l);

static inline bool listing_has_files(const struct listing *l)
{
    return l->first_file < l->keys.count;
}

/* Appends the keys that start with `prefix` to a set. */
enum status listing_read_prefix(struct key_set *k, struct client *c, struct slice prefix, struct error *ret_error) MUST_CHECK;

#endif
