/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Looks up paths and lists directories by the rules of a mount of the prefix /: names are mapped by fskeys/ns.h, a name that is both a key
 * and a directory is the directory, and symbolic links are followed. Results point into the view. The calls block.
 */
#ifndef CTL_TREE_FILE_TREE_H
#define CTL_TREE_FILE_TREE_H

#include "ctl/tree/entry.h"

/*
 * Finds a path. It succeeds even if the file or its directory is missing. A link in the last component is followed if `follows`,
 * or if the path ends with '/'. Sets the client's scope.
 */
enum status file_tree_find(struct store_view *v, const char *path, bool follows, struct entry *ret_entry,
                           struct error *ret_error) MUST_CHECK;
/* Finds a path like file_tree_find, but fails with ST_NOT_FOUND if it is missing. */
enum status file_tree_find_existing(struct store_view *v, const char *path, bool follows, struct entry *ret_entry,
                                    struct error *ret_error) MUST_CHECK;

struct entry_list {
    struct entry *list; /* sorted by name; the caller frees it, even after a failure */
    size_t count, cap;
};
/* Lists the directory with this prefix. Only links have their values. */
enum status file_tree_list(struct store_view *v, struct slice prefix, struct entry_list *ret_entries, struct error *ret_error) MUST_CHECK;

#endif
