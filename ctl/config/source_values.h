/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which contents of a source stay in memory. A tree holds the first SOURCE_SMALL_BYTES. Beyond those, each file is compared with the
 * "base", which is the listing of the stored version, and an equal file keeps only its digest. A changed file keeps the bytes of its one
 * read, so a publication uploads what it has signed. The changed files may have at most COMMIT_BYTES_MAX. The calls block.
 */
#ifndef CTL_CONFIG_SOURCE_VALUES_H
#define CTL_CONFIG_SOURCE_VALUES_H

#include "ctl/tree/tree.h"

#define SOURCE_SMALL_BYTES (4u << 20)

/* Where the files come from. The strings are borrowed. */
struct source_origin {
    const char *dir;
    const struct buf *commit_id; /* empty for the working tree */
    bool copies_unsafe_links;
};

enum source_use {
    SOURCE_FOR_PUBLISH,
    SOURCE_FOR_LINES,
    SOURCE_FOR_NAMES, /* changed files lose their contents too, and have no limit; a digest is valid only if the base has the same size */
};

struct source_base {
    enum source_use use;
    /* Returns the keys of a comparable listing (listing.h). It is called at most once, and not for a small source. */
    enum status (*read_fn)(void *arg, const struct key_set **ret_keys, struct error *ret_error);
    void *arg;
};

struct source_values {
    struct source_origin origin;
    struct source_base base;
    bool (*excludes_fn)(void *arg, const char *path, bool is_dir); /* as in the tree's filter, but without side effects */
    void *arg;
    /* Private; initialize with zeros. */
    const struct key_set *stored;
    uint64_t small_bytes, changed_bytes;
    bool has_measured;
};

/* Gives the entry that a source has just added its value, its digest, or both. */
enum status source_values_add(struct source_values *v, struct tree *t, const struct tree_file *f, struct error *ret_error) MUST_CHECK;
/*
 * Reads the files of a sorted tree again that have only a digest, and differ from a later listing. Fails if one of them no longer has that
 * digest.
 */
enum status source_values_reload(const struct source_origin *origin, struct tree *t, const struct key_set *stored,
                                 struct error *ret_error) MUST_CHECK;

#endif
