/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A reader is stranded when its file has been overwritten, because it stays at its revision. Programs such as `tail -F` and nginx reopen a
 * file only when its name has another st_ino. So a file with a stranded reader gets a new generation, which is a part of that number on
 * this mount. Pure.
 *
 * - A reader counts only once it is a second old.
 * - The number stays while the file is open for writing, or a descriptor of it has requested a lock. SQLite refuses to write a database
 *   whose number has changed, and lock protocols compare it.
 * - cp(1) rejects a file whose number changes between its stat(2) and its fstat(2). So the change waits until raftfs has seen all stats for
 *   a moment, and then for up to a second until no thread is a visitor: one that has just examined the file, and has yet to close it.
 *   A visit also ends when the thread has made no call for a moment. The time in a call does not count, because cp looks up its target in
 *   between, which takes a round trip.
 */
#ifndef FSD_INODE_RENUMBERING_H
#define FSD_INODE_RENUMBERING_H

#include <stdbool.h>
#include <stdint.h>

#define VISITORS_MAX 16u /* a further one replaces the oldest */

struct ino;
struct ino_table;

/* The visitors of all files that have a stranded reader. */
struct visitors {
    struct visitor {
        int32_t pid;
        int64_t until_ns;
    } list[VISITORS_MAX];
};

/* Returns whether the file has a stranded reader, so that the kernel must not cache its attributes. */
bool renumbering_is_pending(const struct ino *i);

enum renumbering {
    RENUMBERING_NONE,
    RENUMBERING_DONE, /* the file has got its next generation */
    RENUMBERING_SOON, /* the caller is a stranded reader. Its stat must wait, because nginx trusts the result for a minute. */
};
/* Call it in a stat or an open by the thread pid. */
enum renumbering renumbering_apply(struct ino_table *t, struct ino *i, int32_t pid, int64_t now_ns);
/* Record that a call by the thread begins or ends, whichever file it is for. */
void renumbering_begin_call(struct visitors *v, int32_t pid, int64_t now_ns);
void renumbering_end_call(struct visitors *v, int32_t pid, int64_t now_ns);
/* Records that a file which the thread has opened is closed. */
void renumbering_note_close(struct visitors *v, int32_t pid);

#endif
