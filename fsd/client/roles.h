/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the mount's user may do, as the store tells it, if -o user= or a certificate says who he is. It is asked for when the mount begins, when a call is
 * refused, and every few seconds while there is something that he may not do: what changes counts by itself.
 *
 * The result is in store_state.reach. If the user may not read all of the mount, store_state.is_limited is set: the mount requests only
 * permitted keys, and caches nothing, because the store would deny the watch.
 */
#ifndef FSD_CLIENT_ROLES_H
#define FSD_CLIENT_ROLES_H

#include "fsd/fs.h"

void roles_start(struct fs *fs, const char *user); /* kept; NULL: nobody can say what he may do */
void roles_stop(struct fs *fs);

/* Returns whether the user has the root role, or authentication is disabled. */
bool roles_include_root(const struct fs *fs);

/* Now. */
void roles_refresh(struct fs *fs);
bool roles_are_refreshing(const struct fs *fs);
/* A call was refused, or is about to be: they may have changed. Asks the store, but not all the time. */
void roles_refresh_if_due(struct fs *fs);
/* Is fs->store->reach what they were then, or later? False: it will be; the store is being asked. */
bool roles_are_known(struct fs *fs, int64_t since_ns);

#endif
