/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes the kernel forget what no longer exists: removed files and directories, ended leases, and compacted revisions. The kernel keeps
 * an expired name until its next lookup, and raftfs must keep the inode for as long.
 *
 * A sweep collects the doubtful names (kernel_name.h), and probes the store for them, with one request in flight. Dropping a name detaches
 * a mount on it, and breaks getcwd(3) below it. A name that can come back is therefore dropped only if a second probe, some seconds later,
 * misses it too. Nothing is dropped while the store is unreachable.
 */
#ifndef FSD_VIEWS_FORGET_H
#define FSD_VIEWS_FORGET_H

#include "fsd/client/subscriber.h"

void forget_start(struct fs *fs);
/* Call it before the channel is freed. */
void forget_stop(struct fs *fs);

/* Starts the sweeps. */
extern const struct subscriber forget_subscriber;

#endif
