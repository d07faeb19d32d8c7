/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the agent and the CA service from Unix sockets, through which root could have systemd run a command outside their sandbox.
 * Name resolution needs such sockets for Avahi, systemd-resolved, nscd and sssd. So a lookup process keeps them, and does nothing else.
 */
#ifndef CTL_SETUP_MACHINE_SOCKET_BAN_H
#define CTL_SETUP_MACHINE_SOCKET_BAN_H

#include "common/error.h"

#define SOCKET_BAN_VARIABLE "RAFTFS_FORBID_UNIX_SOCKETS"

/* Starts the lookup process and installs the ban, if the variable is "yes". Call it before the process reads a key or starts a thread. */
enum status socket_ban_start(struct error *ret_error) MUST_CHECK;

#endif
