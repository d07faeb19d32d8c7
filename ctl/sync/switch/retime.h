/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sets the modification times of the entries that are about to move from the state directory into DIR. A rename keeps the time, and
 * services such as BIND skip a file that is not newer than the one that they have loaded.
 *
 * An incoming file or link is compared with the live one, which DIR has at its path. If they have the same contents, mode and owner, it gets
 * the time of the live one. Otherwise it gets the current time, as every incoming directory does.
 *
 *     retime_begin(&r, m, manifest);     retime_entry(&r, stored, path); ...     retime_end(&r);     move the entries
 *
 * The times are on disk before the move, and the calls can be repeated. So the recovery from a crash needs no record of them. A failure is
 * only logged, because it must not prevent a return.
 *
 * Many programs compare whole seconds. So a file that returns waits for a later second than that of the live one, and the files of the next
 * change wait for a later second than that of the return. A repaired file waits for a later second than that of the local change, and
 * new contents of the same size wait for a later second than that of the live file. No other file waits, and all files of a change share
 * one wait. The earliest time for the next change is stored as the modification time of MIRROR_SCRUBBED. That needs no free space, and
 * outlasts a restart and the removal of a first version.
 */
#ifndef CTL_SYNC_SWITCH_RETIME_H
#define CTL_SYNC_SWITCH_RETIME_H

#include "ctl/sync/state/mirror.h"

struct retime {
    struct mirror *mirror;
    struct manifest *manifest;
    struct buf path;     /* of the incoming entry, relative to DIR */
    int64_t earliest_ns; /* for any changed file: the second after the last return */
    size_t fsync_count;
    bool is_return, needs_syncfs, has_warned;
};

/* `manifest` lists the incoming version, and gets the new times. m->next must be the manifest of the switch. */
void retime_begin(struct retime *r, struct mirror *m, struct manifest *manifest);
/* Sets the times of `stored` in the state directory, if it exists, and of everything below it. It will move to `path` in DIR. */
void retime_entry(struct retime *r, const char *stored, const char *path);
/* Flushes the times to disk, and frees `r`. */
void retime_end(struct retime *r);

/* Makes the three calls for a whole tree that will replace DIR. */
void retime_tree(struct mirror *m, struct manifest *manifest, const char *stored);
/* Sets the times in build/ that the build could not know. DIR must be freshly scanned. An ordinary change takes one system call. */
void retime_build(struct mirror *m);
/* Lets new contents of the same size wait before the check, which could otherwise use what the service has cached of the live file. */
void retime_for_check(struct mirror *m, struct manifest *plan);
/*
 * Gives the changed files of `plan` in build/ the current time after a check. What a service has derived from the old files during the
 * check must not look newer than them. Call it before retime_build().
 */
void retime_checked(struct mirror *m, struct manifest *plan);
/* Call it when a switch or a revert has moved its entries. After a return, the files of the next change wait for the next second. */
void retime_note_switch(struct mirror *m);

#endif
