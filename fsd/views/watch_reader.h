/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The view .watch: a file there tells what happens to the one of the same path, or to all in its directory, a line an event (news.h). Reading waits
 * for the next one. Whoever has one open is a follower.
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

#include "fsd/client/op.h"
#include "fsd/views/watch_path.h"

#define FOLLOWERS_MAX 1024u /* of a mount; beyond: ENFILE */

struct follower;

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

/* Opens op->ino to read what happens from now on, or from its revision on. */
void follower_open(struct op *op, int flags);
void follower_read(struct follower *f, fuse_req_t req, size_t size, int flags);
/* Nobody has it open any more. NULL is fine. */
void follower_free(struct follower *f);

/* The mount has heard of these, and they are on their way to the kernel. It has heard all up to that revision. */
void followers_hear(struct fs *fs, Mvccpb__Event **events, size_t count, int64_t heard_rev);
/* The mount's watch stands, and tells what is behind fs->watch_rev: of whoever began before that (fsd/offline/offline_cache.h) the store is asked for the rest. */
void followers_begin(struct fs *fs);
/* The mount's watch goes on where it has heard all before. */
void followers_hear_again(struct fs *fs);
/* Now and then: whoever asks the store for the past wants to know when that is over, or has to ask again. */
void followers_settle(struct fs *fs);
/* Changes were missed. */
void followers_lose(struct fs *fs);

void followers_start(struct fs *fs);
void followers_stop(struct fs *fs);

#endif
