/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The private store of a user: one raftd with its data under $XDG_DATA_HOME/raftfs (~/.local/share/raftfs; /var/lib/raftfs for root),
 * listening on a Unix socket there. Started if nobody answers, found again if somebody does; it outlives the mount.
 */
#ifndef FSD_EMBEDDED_H
#define FSD_EMBEDDED_H

#include "common/error.h"
#include "net/socket/url.h"

/*
 * Returns the URL of the store once it accepts connections. Blocks while raftd is starting, for up to wait_ns (at least 5 s), or
 * 5 minutes if wait_ns is 0.
 */
enum status embedded_start(int64_t wait_ns, struct url *ret_url, struct error *ret_error) MUST_CHECK;

/* Finds a program beside raftfs, or in its module's folder of a build tree. Otherwise the result is its name, for a search in PATH. */
void embedded_find_program(const char *name, const char *module, char *ret_path, size_t cap);
/* Prefers RAFTFS_RAFTD. */
void embedded_find_raftd(char *ret_path, size_t cap);
/* Removes raftd's options and systemd's socket from this process's environment. */
void embedded_forget_settings(void);

#endif
