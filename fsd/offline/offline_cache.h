/* SPDX-License-Identifier: Apache-2.0 */
/*
 * -o keep=DIR: the last tree that the mount saw, for when its store is away, and for a machine that boots without it. All keys below the prefix are held in
 * memory and in a file (offline_tree.h): copied once, then kept true by the watch. While the store is away, plain reads are answered from them.
 *
 * Away is a store without a connection; one that is silent, as behind a cable that was cut; and one that cannot say who we are, which takes a quorum. The
 * tree is of one prefix and of one user of the store. Who was refused does not see it, and it goes when he may no longer read all of it.
 */
#ifndef FSD_OFFLINE_OFFLINE_CACHE_H
#define FSD_OFFLINE_OFFLINE_CACHE_H

#include "common/clock.h"
#include "fsd/client/subscriber.h"
#include "fsd/fs.h"

#define OFFLINE_CACHE_WAIT_NS (NS_PER_S / 2) /* with a store that does not answer */

/* Reads what was kept before for this user, if there is something. */
enum status offline_cache_start(struct fs *fs, const char *dir, struct slice user, struct error *ret_error) MUST_CHECK;
void offline_cache_stop(struct fs *fs);

/* All that follows does nothing for a mount that keeps nothing. */

/* Plain reads show all that was committed before this time, of the wall clock. */
void offline_cache_set_fresh_time(struct fs *fs, int64_t ns);
/* The revision up to which the tree has all that has happened; 0: nobody knows, or there is none. */
int64_t offline_cache_watch_rev(const struct fs *fs);
/* Is there a tree to show? */
bool offline_cache_has_tree(const struct fs *fs);
/* Is the tree being copied from the store, or written to its file? */
bool offline_cache_is_busy(const struct fs *fs);
/* Is that what plain reads show? */
bool offline_cache_is_serving(const struct fs *fs);
/* A plain read has waited for OFFLINE_CACHE_WAIT_NS. */
void offline_cache_on_slow_read(struct fs *fs);
/* False: the store is asked, be it away. */
bool offline_cache_serve(struct fs *fs, const char *path, struct slice request, struct buf *ret_answer);

/* Keeps the offline cache up to date. */
extern const struct subscriber offline_cache_subscriber;

#endif
