/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A reader is stranded when its file has been overwritten, because it stays at its revision. Programs such as `tail -F` and nginx reopen a
 * file only when its name has another st_ino. So a file with a stranded reader gets a new generation, which is a part of that number on
 * this mount.
 *
 * - A reader counts only after a second, because cp(1) rejects a file whose number changes between its stat(2) and its fstat(2).
 * - The number stays while the file is open for writing, or a descriptor of it has requested a lock. SQLite refuses to write a database
 *   whose number has changed, and lock protocols compare it.
 */
#ifndef FSD_CACHE_RENUMBERING_H
#define FSD_CACHE_RENUMBERING_H

#include "fsd/fs.h"

/* Returns whether the file has a stranded reader, so that the kernel must not cache its number. */
bool renumbering_is_pending(const struct ino *i);
/* Gives the file of i its next generation if that is due. Call it before a stat or an open by the thread pid. */
void renumbering_apply(struct fs *fs, struct ino *i, int32_t pid);

#endif
