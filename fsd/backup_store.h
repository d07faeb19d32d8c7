/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The temporary store behind `raftfs BACKUP DIR`. A process named the keeper restores the backup into a private directory, and runs a raftd
 * there. When raftfs ends, also by a signal, the keeper stops that raftd and removes the directory.
 */
#ifndef FSD_BACKUP_STORE_H
#define FSD_BACKUP_STORE_H

#include "common/error.h"
#include "net/socket/url.h"

/* Blocks until the store listens. *ret_keeper_fd is for backup_store_stop; a forked child inherits the store with it. */
enum status backup_store_start(const char *backup, struct url *ret_url, int *ret_keeper_fd, struct error *ret_error) MUST_CHECK;
/* Blocks until the directory is removed, and closes the descriptor. */
void backup_store_stop(int keeper_fd);

#endif
