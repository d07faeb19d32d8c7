/* SPDX-License-Identifier: Apache-2.0 */
/* Brings a local directory and the keys of a revision into one form, a local_tree sorted by key, and compares two of them. Pure. */
#ifndef CTL_CONFIG_FILE_LIST_H
#define CTL_CONFIG_FILE_LIST_H

#include "ctl/client/key_set.h"
#include "ctl/config/local_tree.h"

/* Lists the files and directory markers of a sorted set, with their modes. The list points into `keys`; free it with local_tree_fini. */
void file_list_from_keys(const struct key_set *keys, struct local_tree *ret_list);
/* Sorts a tree from local_tree_read. */
void file_list_sort(struct local_tree *list);

/* Receives one difference. `old` is NULL for an added entry, and `new` for a removed one. Any status but ST_OK ends the comparison. */
typedef enum status (*file_change_fn)(void *arg, const struct local_entry *old, const struct local_entry *new);
/* Reports the differences in key order. A directory that is added or removed is reported only if it is empty. */
enum status file_list_compare(const struct local_tree *old, const struct local_tree *new, file_change_fn fn, void *arg) MUST_CHECK;

#endif
