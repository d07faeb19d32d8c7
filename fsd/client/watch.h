/* SPDX-License-Identifier: Apache-2.0 */
/* The one watch that keeps the mount's caches true. */
#ifndef FSD_CLIENT_WATCH_H
#define FSD_CLIENT_WATCH_H

#include "fsd/fs.h"

void watch_start(struct fs *fs);
void watch_stop(struct fs *fs);
/* Give up the one that stands, and begin another where it was. */
void watch_again(struct fs *fs);
/* The store is another one, or was put back to an older state: nothing that is known of it holds. */
void fs_store_replaced(struct fs *fs);
/* Was everything heard that happened up to rev? If not, the store is asked: see again a little later. */
bool watch_has_heard(struct fs *fs, int64_t rev);
/* The same, and nobody is asked. */
bool watch_is_at(const struct fs *fs, int64_t rev);
/* Up to which revision has everything been heard? fs->progress_rev tells soon. */
void watch_ask_progress(struct fs *fs);
/* Events wait until as many releases: what is being moved is not to be taken for removed by somebody else. */
void watch_hold(struct fs *fs);
void watch_release(struct fs *fs);

#endif
