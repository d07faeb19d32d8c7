/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A directory listing, built from the keys (or groups of keys) below the directory's prefix. Each name appears once, sorted by
 * component. A name that is both a key and a directory is listed as a directory. Pure.
 */
#ifndef FSD_INODE_LISTING_H
#define FSD_INODE_LISTING_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/buf.h"
#include "proto/kv.pb-c.h"

struct child {
    size_t component_at, name_at; /* offsets in listing->bytes; the name is NUL-terminated */
    uint32_t component_len;
    bool dir;
    bool value;   /* %value */
    bool pending; /* created by this mount and not committed yet */
    bool has_marker;  /* a directory: the first key below it is its marker */
    /* metadata of the file's key, or of the first key below a directory; create_rev is 0 if the server sent none */
    int64_t create_rev, mod_rev, version, lease;
    int64_t create_time_ns, mod_time_ns;
    uint64_t size;
};

/* Attributes (attributes.h) stored under a child's name. They may belong to an earlier file of that name. */
struct listed_attributes {
    size_t component_at, component_len; /* in listing->bytes; followed by "/" for a directory, "/\1" for its stamp */
    size_t message_at, message_len;     /* in listing->bytes */
    int64_t create_rev, rev, time_ns;
};

struct listing {
    struct buf bytes;
    struct child *children;
    size_t count, cap;
    struct listed_attributes *attributes; /* in the order of components */
    size_t attributes_count, attributes_cap;
    int64_t rev;
    int64_t requested_ns;           /* when it was requested */
    bool has_sizes;             /* the server sent sizes and times */
    bool is_partial;            /* the user may read only some keys; only the names of children are reported */
    bool has_marker;            /* the directory's marker exists; it may have a value if the server sent no sizes */
    bool has_children;          /* all children are loaded (list.c) */
    struct buf more_attributes; /* first key of the next page of attributes; empty: all are loaded (list.c) */
    unsigned page;              /* keys per request (list.c) */
    unsigned names_max;         /* if not 0, the fetch is one request for so many keys, and fails with EFBIG beyond (list.c) */
    unsigned requested;             /* which keys were requested besides those below the prefix (list.c) */
    unsigned readahead_count;             /* number of files that the next read-ahead fetches (readahead.h) */
    /* for sharing between readers (listing_cache.h) */
    unsigned refs;
    uint32_t number;         /* unique */
    unsigned restore_count;  /* the cache's, when the listing was created */
    bool is_loaded;               /* completely loaded */
    unsigned cached_readers; /* open directories that read it through the kernel's cache */
    struct ino *dir;         /* the directory whose current listing this is, or NULL */
    size_t cached_bytes;
    TAILQ_ENTRY(listing) link;
};

void listing_fini(struct listing *l);
/* Only for listings from listing_cache_new_listing. */
struct listing *listing_ref(struct listing *l);
void listing_unref(struct listing *l); /* accepts NULL */
/* Removes all children. */
void listing_clear(struct listing *l);

/*
 * Adds a key, or a group of keys, below prefix. `top` is true in the mount's root. If the key is in a subdirectory, returns that
 * directory's prefix without the final '/', so that the caller can skip its other keys. Otherwise returns an empty slice.
 */
struct slice listing_add_key(struct listing *l, bool top, struct slice prefix, const Mvccpb__KeyValue *kv);
/* Adds %value, the value of the directory's own name. */
void listing_add_value(struct listing *l, const Mvccpb__KeyValue *kv);
void listing_add_pending(struct listing *l, bool top, struct slice component);
/* Adds a child of which only the name is known. Like a pending one, it is looked up later. */
void listing_add_name(struct listing *l, bool top, struct slice component, bool dir);
void listing_remove_if(struct listing *l, bool (*matches_fn)(void *arg, const struct child *c), void *arg);
/* Adds the attributes of a child. Calls must be in key order. */
void listing_add_attributes(struct listing *l, struct slice component, const Mvccpb__KeyValue *kv);
/* Finds the attribute key of a child; *ret_kv points into the listing. Returns false if there is none. Those of %value are not loaded. */
bool listing_attributes(const struct listing *l, struct slice component, bool dir, Mvccpb__KeyValue *ret_kv);
/* Add and find the stamp of a subdirectory, by the same rules as for attributes. */
void listing_add_stamp(struct listing *l, struct slice component, const Mvccpb__KeyValue *kv);
bool listing_stamp(const struct listing *l, struct slice component, Mvccpb__KeyValue *ret_kv);
/* Frees unused capacity once all children are added. */
void listing_finish(struct listing *l);
/* Returns the child with this component, or NULL. Never returns %value. */
const struct child *listing_find(const struct listing *l, struct slice component);
/* Returns a child's metadata as a KeyValue without key and value. */
Mvccpb__KeyValue child_kv(const struct child *c);

/* Returns the size of a value, even if the message has only a delta, or omits the value. */
static inline uint64_t kv_size(const Mvccpb__KeyValue *kv)
{
    return kv->value.len && !kv->part ? kv->value.len : kv->value_size;
}
/* Returns whether the key only marks a directory. With a value, the marker is also the file %empty. */
static inline bool kv_is_empty_marker(const Mvccpb__KeyValue *kv)
{
    return slice_ends_with_slash(slice_of(kv->key.data, kv->key.len)) && !kv_size(kv);
}
static inline struct slice child_component(const struct listing *l, const struct child *c)
{
    return slice_of(l->bytes.data + l->bytes.start + c->component_at, c->component_len);
}
static inline const char *child_name(const struct listing *l, const struct child *c)
{
    return (const char *)l->bytes.data + l->bytes.start + c->name_at;
}

#endif
