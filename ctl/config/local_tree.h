/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a local directory into the keys that a mount would create for it, and converts between paths and keys. Names are mapped by
 * fskeys/ns.h, and a symbolic link becomes a key that holds its target. Anything that the store cannot represent is rejected with
 * its path.
 */
#ifndef CTL_CONFIG_LOCAL_TREE_H
#define CTL_CONFIG_LOCAL_TREE_H

#include <stdbool.h>
#include <sys/stat.h>

#include "common/buf.h"
#include "common/error.h"
#include "proto/arena.h"

struct local_entry {
    struct slice key;   /* a file's key, or a directory's prefix, which ends with '/' */
    struct slice value; /* of a file */
    mode_t mode;        /* including the file type */
    bool is_empty;      /* a directory without entries */
    bool has_value;     /* a directory whose marker key is used by its file %empty */
};

struct local_tree {
    struct arena arena;
    struct local_entry *list; /* each directory precedes its contents; the root is first */
    size_t count, cap;
};

/* Reads `dir` as the keys below `prefix`. Call local_tree_fini even after a failure. */
enum status local_tree_read(struct local_tree *t, const char *dir, struct slice prefix, struct error *ret_error) MUST_CHECK;
void local_tree_fini(struct local_tree *t);

/* Converts a path such as /app/limit, as seen in a mount of the whole store, to its key. Fails with ST_NOT_UNDERSTOOD. */
enum status path_to_key(const char *path, struct buf *ret_key, struct error *ret_error) MUST_CHECK;
/* Converts a directory's path to its prefix, which ends with '/'. */
enum status path_to_prefix(const char *path, struct buf *ret_prefix, struct error *ret_error) MUST_CHECK;
/* Returns the prefix of the directory that contains a key. The root is its own parent. */
struct slice parent_prefix(struct slice key);
/* Appends the path of a key for display, escaped by escape_name. */
void key_to_path(struct slice key, struct buf *ret_path);
/* Appends the path of a key as a quoted word of a shell command. */
void key_to_shell_path(struct slice key, struct buf *ret_word);

#endif
