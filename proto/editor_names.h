/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recognizes the files that an editor keeps beside an open file NAME, their "owner". Pure. web/static/editor_files.js has the same patterns.
 *
 *     .NAME.swp to .NAME.swk      vim's swap files, and nano's lock file. vim adds no second dot to a NAME that starts with one
 *     .NAME.swx, .NAME.swpx       vim's probes
 *     .#NAME, #NAME#              the lock and the auto-save file of Emacs
 *
 * The owner must exist, except for .swp, .swx and .swpx: opening a mistyped name creates those too.
 * Backups and vim's probe 4913 are ordinary files: they come only with a write.
 */
#ifndef PROTO_EDITOR_NAMES_H
#define PROTO_EDITOR_NAMES_H

#include "common/slice.h"

/* Returns whether `path`, which may be a key, has such a name. is_file_fn says whether an owner exists. */
bool editor_file_matches(struct slice path, bool (*is_file_fn)(const void *arg, struct slice owner), const void *arg);

#endif
