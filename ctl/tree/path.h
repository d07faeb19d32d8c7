/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between keys and the paths that a mount of the whole store shows (fskeys/ns.h). Pure. */
#ifndef CTL_TREE_PATH_H
#define CTL_TREE_PATH_H

#include "common/buf.h"
#include "common/error.h"

/* Converts a path such as /app/limit, as seen in a mount of the whole store, to its key. Fails with ST_NOT_UNDERSTOOD. */
enum status path_to_key(const char *path, struct buf *ret_key, struct error *ret_error) MUST_CHECK;
/* Converts a directory's path to its prefix, which ends with '/'. */
enum status path_to_prefix(const char *path, struct buf *ret_prefix, struct error *ret_error) MUST_CHECK;
/* Appends the prefix of the directory that has the name of a key. */
void key_to_prefix(struct slice key, struct buf *ret_prefix);
/* Returns the prefix of the directory that contains a key. The root is its own parent. */
struct slice parent_prefix(struct slice key);
/* Returns a prefix without its final slash. The root keeps it. */
struct slice prefix_without_slash(struct slice prefix);
/* Returns the prefix of the deepest directory that contains both. Both start with '/', and `directory` ends with one. */
struct slice common_directory(struct slice directory, struct slice key);
/*
 * Returns the directory itself, or its deepest ancestor that weighs at most ANCESTORS_WEIGHT_MAX (fskeys/ns.h). Work for each ancestor of a
 * key from the store starts there. Every path that sync can install has that weight or less, below a PATH of ordinary length.
 */
#define ANCESTORS_WEIGHT_MAX (UINT64_C(1) << 20)
struct slice limit_depth(struct slice directory);
/*
 * Bounds the work for the ancestors of many keys, which limit_depth does for one. A zeroed budget covers one directory of the largest
 * weight, and each call adds enough for ANCESTORS_PER_KEY more ancestors. A real tree has far fewer directories for each file.
 */
#define ANCESTORS_PER_KEY 10
struct ancestor_budget {
    int64_t balance;
};
/* Works as limit_depth, and returns a higher directory if the budget does not cover all ancestors that are longer than done_len. */
struct slice ancestor_budget_take(struct ancestor_budget *b, struct slice directory, size_t done_len);
/* Appends the path of a key for display, escaped by escape_name. */
void key_to_path(struct slice key, struct buf *ret_path);
/* Appends the path of a key as a quoted word of a shell command. */
void key_to_shell_path(struct slice key, struct buf *ret_word);

#endif
