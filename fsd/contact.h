/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first contact with the store, while errors can still be reported to the mount command. If the store does not respond within -o
 * wait=, the mount fails, unless it has an offline cache (-o keep=) to serve.
 */
#ifndef FSD_CONTACT_H
#define FSD_CONTACT_H

#include "fsd/mount.h"

/* Waits for a connection, and returns the deadline for contact_store. *ending becomes true when the mount is asked to stop. */
int64_t contact_await(struct fs *fs, const struct mount_conf *c, const bool *ending);
/* Checks that the store responds, authenticates the user and permits what the options need. Retries until `until`. */
enum status contact_store(struct fs *fs, const struct mount_conf *c, const bool *ending, int64_t until, struct error *ret_error) MUST_CHECK;

#endif
