/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recognizes the files that an editor keeps beside an open file NAME, their "owner". Pure. web/static/editor_files.js has the same patterns.
 *
 *     .NAME.swp to .NAME.swk      vim's swap files, and nano's lock file. vim adds no second dot to a NAME that starts with one
 *     .NAME.swx, .NAME.swpx       vim's probes
 *     .#NAME, #NAME#              the lock and the auto-save file of Emacs
 *
 * A name alone proves nothing, so the owner must exist. Backups and vim's probe 4913 are ordinary files: they come only with a write.
 */
#ifndef CTL_TREE_EDITOR_FILES_H
#define CTL_TREE_EDITOR_FILES_H

#include "ctl/client/key_set.h"

/* Returns whether `path`, which may be a key, has such a name, and is_file_fn accepts the path of its owner. */
bool editor_file_matches(struct slice path, bool (*is_file_fn)(const void *arg, struct slice owner), const void *arg);
/* Returns whether `key` is an editor's file, or the attribute key of one, whose owner is in the sorted set. `key` need not be in the set. */
bool editor_file_is_key(const struct key_set *keys, struct slice key);
/* Returns a hash, never 0, of the names and revisions in a listing, without the editors' files and the stamps that those write. */
uint64_t editor_files_hash_others(const struct key_set *keys);

#endif
