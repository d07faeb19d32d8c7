/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first contact with a store, while somebody waits who can be told. One that nobody answers for is refused, after as long as -o wait= says, unless there
 * is a tree that was kept (-o keep=): that is shown then.
 */
#ifndef FSD_CONTACT_H
#define FSD_CONTACT_H

#include "fsd/mount.h"

/* Until there is a connection, or no more time for that: returns when that is over. ending: set when the mount is told to end. */
int64_t contact_await(struct fs *fs, const struct mount_conf *c, const bool *ending);
/* Then: is it a store, does it know who we are, and may we do what the options need? It may need until then to be ready. */
enum status contact_store(struct fs *fs, const struct mount_conf *c, const bool *ending, int64_t until, struct error *ret_error) MUST_CHECK;

#endif
