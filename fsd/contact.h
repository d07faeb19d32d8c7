/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first contact with the store, while errors can still be reported to the mount command. raftfs waits as long as the option wait=
 * says, or else for the request timeout, and then fails. With a saved offline cache it waits OFFLINE_CACHE_WAIT_NS and serves the cache.
 */
#ifndef FSD_CONTACT_H
#define FSD_CONTACT_H

#include "fsd/mount.h"

/* Waits for a connection, and returns the deadline for contact_store. *ending becomes true when the mount is asked to stop. */
int64_t contact_await(struct fs *fs, const struct mount_conf *c, const bool *ending);
/* Checks that the store responds, authenticates the user and permits what the options need. Retries until `until`. */
enum status contact_store(struct fs *fs, const struct mount_conf *c, const bool *ending, int64_t until, struct error *ret_error) MUST_CHECK;

#endif
