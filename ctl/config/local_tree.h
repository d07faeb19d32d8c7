/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A directory of this machine as the keys that a mount would make of it: names as fsd/names/ns.h spells them, symbolic links as files that hold their
 * target. What the store has no place for is refused, with its path.
 */
#ifndef CTL_CONFIG_LOCAL_TREE_H
#define CTL_CONFIG_LOCAL_TREE_H

#include <stdbool.h>
#include <sys/stat.h>

#include "common/buf.h"
#include "common/error.h"
#include "proto/arena.h"

struct tree_entry {
    struct slice key;   /* of a file; or a directory's prefix, which ends with '/' */
    struct slice value; /* of a file */
    mode_t mode;        /* with its type */
    bool is_empty;      /* a directory without entries */
    bool has_value;     /* a directory whose marker's place is taken by its file %empty */
};

struct tree {
    struct arena arena;
    struct tree_entry *list; /* a directory before what is in it; the first one is the tree's own */
    size_t count, cap;
};

/* prefix: of the directory that it is to become. Free it in any case. */
enum status tree_read(struct tree *t, const char *dir, struct slice prefix, struct error *ret_error) MUST_CHECK;
void tree_fini(struct tree *t);

/* The key of a path below a mount of everything: /app/limit. ST_NOT_UNDERSTOOD says what is wrong with it. */
enum status tree_key_of(const char *path, struct buf *ret_key, struct error *ret_error) MUST_CHECK;
/* The same of a directory: with a '/' at its end. */
enum status tree_prefix_of(const char *path, struct buf *ret_prefix, struct error *ret_error) MUST_CHECK;
/* Appends the path of a key for display, escaped by escape_name. */
void tree_path_of(struct slice key, struct buf *ret_path);
/* Appends the path of a key as a quoted word of a shell command. */
void tree_shell_path_of(struct slice key, struct buf *ret_word);

#endif
