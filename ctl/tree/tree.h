/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The entries at or below a directory, sorted by key, so that a directory precedes its contents. A source other than the store adds its
 * entries by path, and gets the keys that a mount would create for them:
 *
 *     tree_init(&t, prefix);
 *     tree_add(&t, origin, "", S_IFDIR | 0755, ...);  then every directory, file and link, in any order
 *     tree_sort(&t);
 */
#ifndef CTL_TREE_TREE_H
#define CTL_TREE_TREE_H

#include "ctl/tree/entry.h"

struct tree {
    struct arena arena;
    struct slice prefix; /* borrowed */
    struct entry *list;
    size_t count, cap;
    struct buf key, component; /* scratch space of tree_add */
};

void tree_init(struct tree *t, struct slice prefix);
void tree_fini(struct tree *t);

/*
 * Adds a copy of an entry. `path` is relative, and empty for the top directory; `mode` includes the file type. Whatever the store cannot
 * represent is ST_BAD_ARGUMENT, with a message that names ORIGIN/PATH.
 */
enum status tree_add(struct tree *t, const char *origin, const char *path, mode_t mode, struct slice value,
                     struct error *ret_error) MUST_CHECK;
void tree_sort(struct tree *t);

/* An entry that a source has added. */
struct tree_file {
    const char *path;
    mode_t mode;
    struct slice value;
    uint64_t size;   /* of the value, even if that was not read */
    bool is_copy;    /* it replaces a symbolic link */
    bool has_filter; /* it comes from a commit whose attributes give it a git filter */
};

/* Selects entries by their relative path. An excluded directory is not opened. */
struct tree_filter {
    bool (*excludes_fn)(void *arg, const char *path, bool is_dir);
    /* The entry is the last one of the tree, and has no value yet. f->value is valid only during the call. */
    enum status (*added_fn)(void *arg, struct tree *t, const struct tree_file *f, struct error *ret_error);
    void *arg;
    bool copies_unsafe_links; /* replace each link that link_is_unsafe (links.h) with the file or directory that it leads to */
    bool needs_only_sizes;
};
/* Adds an entry as tree_add does, but leaves its value to the filter. */
enum status tree_add_file(struct tree *t, const char *origin, const struct tree_file *f, const struct tree_filter *filter,
                          struct error *ret_error) MUST_CHECK;
/* Fills an empty tree from a local directory, and sorts it. Shows progress on a terminal. */
enum status tree_read_directory(struct tree *t, const char *dir, const struct tree_filter *filter, struct error *ret_error) MUST_CHECK;
/* Fills an empty tree with the files and directory markers of a sorted set (listing.h), to which it then refers. */
void tree_add_keys(struct tree *t, const struct key_set *keys);

/* Search a sorted tree. tree_find returns NULL if the key is absent. */
struct entry *tree_find(const struct tree *t, struct slice key);
bool tree_has_key(const struct tree *t, struct slice key);
/* Returns whether the directory at this index has no entries. */
bool tree_is_empty_at(const struct tree *t, size_t at);

/* Receives one difference. `old` is NULL for an added entry, and `new` for a removed one. Any status but ST_OK ends the comparison. */
typedef enum status (*tree_change_fn)(void *arg, const struct entry *old, const struct entry *new);
/* Reports the differences in key order. A directory that is added or removed is reported only if it is empty, or new with a mode other than the default. */
enum status tree_compare(const struct tree *old, const struct tree *new, tree_change_fn fn, void *arg) MUST_CHECK;

#endif
