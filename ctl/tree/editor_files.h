/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files of editors (proto/editor_names.h) in a listing. Pure. */
#ifndef CTL_TREE_EDITOR_FILES_H
#define CTL_TREE_EDITOR_FILES_H

#include "ctl/client/key_set.h"
#include "proto/editor_names.h"

/* Returns whether `key` is an editor's file, or the attribute key of one. The sorted set has the owners, and may lack `key`. */
bool editor_file_is_key(const struct key_set *keys, struct slice key);
/* Works as editor_file_is_key, but is also true for a stamp. */
bool editor_may_write(const struct key_set *keys, struct slice key);
/* Returns a hash, never 0, of the names and revisions in a listing, without the editors' files and the stamps that those write. */
uint64_t editor_files_hash_others(const struct key_set *keys);

#endif
