/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetches the permissions of the mount's user, if -o user= or a certificate names one. They are refreshed at startup, after a denied
 * call, and every 3 s while the user lacks some permission, so changes take effect without a remount.
 *
 * The result is in store_state.reach. If the user may not read all of the mount, store_state.is_limited is set: the mount requests
 * only permitted keys, and caches nothing, because the store would deny the watch.
 */
#ifndef FSD_CLIENT_ROLES_H
#define FSD_CLIENT_ROLES_H

#include "fsd/fs.h"

void roles_start(struct fs *fs, const char *user); /* user is not copied; if NULL, nothing is fetched */
void roles_stop(struct fs *fs);

/* Returns whether the user has the root role, or authentication is disabled. */
bool roles_include_root(const struct fs *fs);

/* Starts a refresh, unless one or an authentication is in progress. */
void roles_refresh(struct fs *fs);
bool roles_are_refreshing(const struct fs *fs);
/* Starts a refresh, at most every 2 s. Call it when a request is denied. */
void roles_refresh_if_due(struct fs *fs);
/* Returns whether the permissions were fetched at since_ns or later. If not, starts a refresh. */
bool roles_are_known(struct fs *fs, int64_t since_ns);

#endif
