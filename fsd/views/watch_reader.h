/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The view .watch: a file there reports changes of the file with the same path, or of all below a directory, one line per event
 * (watch_buffer.h). A read blocks until the next event. Each open handle is a follower.
 *
 * Followers hear what the mount's own watch hears (fsd/client/watch.h), which goes on where it was when a connection or a member is lost; so they cost the store
 * nothing. Only one that has read too slowly, or begins in the past, asks the store, for what was not kept. If changes were missed that nobody can tell
 * any more, its reads fail with ESTALE.
 *
 * A mount whose store user may read only some keys has no watch, so each reader there has its own. Where the kernel checks modes, the
 * lines for a user other than root pass through a filter (fsd/views/watch_filter.h).
 */
#ifndef FSD_VIEWS_WATCH_READER_H
#define FSD_VIEWS_WATCH_READER_H

#include "fsd/client/subscriber.h"
#include "fsd/views/virtual_dir.h"
#include "fsd/views/watch_path.h"

#define FOLLOWERS_MAX 1024u /* of a mount; beyond: ENFILE */

/* ---- watch_lookup.c ---- */

struct watch_step { /* op->own */
    int64_t since;  /* of the directory that a name is looked up in */
    bool is_value;  /* the name is %value */
    int64_t rev;    /* that is asked about; 0: now */
    void (*then)(struct op *op, bool is_there);
};
/* Was there a key in [op->end, op->key2) as of this revision? ESTALE: the store does not know that one any more, or not yet. */
void watch_ask(struct op *op, int64_t rev, void (*then)(struct op *op, bool is_there));
/* Answers a look-up in op->parent: a directory if the tree has one there, else a file, whether or not the tree has it. */
void watch_look_up(struct op *op, const char *name);
/* The directory that shows the same names and can be listed; NULL: there is none. */
struct ino *watch_tree_dir(struct fs *fs, struct ino *dir);

/* ---- watch_reader.c ---- */

void followers_start(struct fs *fs);
void followers_stop(struct fs *fs);

/* Passes events to the readers. It must follow cache_subscriber, because a line is held back until the kernel has been invalidated. */
extern const struct subscriber watch_reader_subscriber;

#endif
