/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The children of a directory, out of the keys (or groups of keys) below its prefix: every name once, in the order of their
 * components. A name that is a key and a directory is a directory. Pure.
 */
#ifndef FSD_NAMES_CHILDREN_H
#define FSD_NAMES_CHILDREN_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/buf.h"
#include "proto/kv.pb-c.h"

struct child {
    size_t component_at, name_at; /* in listing->bytes; the name is terminated */
    uint32_t component_len;
    bool dir;
    bool value;   /* %value */
    bool pending; /* made here, not in the store yet */
    bool marked;  /* a directory: the first key below it is its marker */
    /* what the key of a file, or the first one below a directory, says, but for its value; no create_rev: the server did not tell */
    int64_t create_rev, mod_rev, version, lease;
    int64_t create_time_ns, mod_time_ns;
    uint64_t size;
};

/* Attributes (attributes.h) that are kept under the name of a child, perhaps for one that was there before. */
struct listed_attributes {
    size_t component_at, component_len; /* in listing->bytes; a directory's with the '/', its stamp's with one more */
    size_t message_at, message_len;     /* likewise */
    int64_t rev, time_ns;
};

struct listing {
    struct buf bytes;
    struct child *children;
    size_t count, cap;
    struct listed_attributes *attributes; /* in the order of components */
    size_t attributes_count, attributes_cap;
    int64_t rev;
    int64_t begun_ns;           /* when it was asked for */
    bool has_sizes;             /* the server told sizes and times */
    bool is_partial;            /* others may not be read: nothing is told of its children but their names */
    bool has_marker;            /* the directory's marker is there, perhaps with a value: its size was not told */
    bool has_children;          /* all of them are in, but for the own keys (list.c) */
    struct buf more_attributes; /* where the next ones begin; empty: all are in (list.c) */
    unsigned page;              /* how many keys are asked for at once (list.c) */
    unsigned asked;             /* for which keys beside those below (list.c) */
    unsigned ahead;             /* how many files the next question about one reads ahead (ahead.h) */
    /* shared by who reads it (kept_listings.h) */
    unsigned refs;
    uint32_t number;         /* nobody else's */
    bool read;               /* it is whole */
    unsigned cached_readers; /* open directories that read it through the kernel's cache */
    struct ino *dir;         /* that it stands for, or NULL */
    size_t cached_bytes;
    TAILQ_ENTRY(listing) link;
};

void listing_fini(struct listing *l);
/* Of those that listing_cache_new_listing made. */
struct listing *listing_ref(struct listing *l);
void listing_unref(struct listing *l); /* NULL is fine */
/* Forget the children. */
void listing_clear(struct listing *l);

/*
 * A key, or a group of keys, below prefix. Returns the key up to the '/' behind its first component if that is a directory, else an
 * empty slice: whatever begins with it and a '/' says nothing new. top: the mount's root.
 */
struct slice listing_add_key(struct listing *l, bool top, struct slice prefix, const Mvccpb__KeyValue *kv);
/* The value of the directory itself. */
void listing_add_value(struct listing *l, const Mvccpb__KeyValue *kv);
void listing_add_pending(struct listing *l, bool top, struct slice component);
/* Attributes of a child, in the order of their keys. */
void listing_add_attributes(struct listing *l, struct slice component, const Mvccpb__KeyValue *kv);
/* As their key has them: *ret_kv, which points into the listing. False: none are kept; those of %value are not asked for. */
bool listing_attributes(const struct listing *l, struct slice component, bool dir, Mvccpb__KeyValue *ret_kv);
/* Likewise a directory's stamp. */
void listing_add_stamp(struct listing *l, struct slice component, const Mvccpb__KeyValue *kv);
bool listing_stamp(const struct listing *l, struct slice component, Mvccpb__KeyValue *ret_kv);
/* All are in: what was taken for more is given back. */
void listing_finish(struct listing *l);
/* The child of that component, or NULL; not %value. */
const struct child *listing_find(const struct listing *l, struct slice component);
/* A file's key as the store tells it, without name and value. */
Mvccpb__KeyValue child_kv(const struct child *c);

/* The length of a value, whether or not it came along. */
static inline uint64_t kv_size(const Mvccpb__KeyValue *kv)
{
    return kv->value.len ? kv->value.len : kv->value_size;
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
