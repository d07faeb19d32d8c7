/* SPDX-License-Identifier: Apache-2.0 */
/* Readiness notification for systemd's Type=notify, as in sd_notify(3). */
#ifndef NET_SOCKET_SD_NOTIFY_H
#define NET_SOCKET_SD_NOTIFY_H

#include "common/error.h"

/* Sends READY=1 to $NOTIFY_SOCKET: a path, or @ and an abstract socket name. Returns ST_OK if it is unset. Does not block. */
enum status systemd_notify_ready(struct error *ret_error) MUST_CHECK;

#endif
