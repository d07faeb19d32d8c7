/* SPDX-License-Identifier: Apache-2.0 */
/* Notifications for systemd's Type=notify, as in sd_notify(3). */
#ifndef NET_SOCKET_SD_NOTIFY_H
#define NET_SOCKET_SD_NOTIFY_H

#include <stdbool.h>

#include "common/error.h"

/* Returns whether $NOTIFY_SOCKET is set. */
bool systemd_is_listening(void);
/* Sends text, such as READY=1, to $NOTIFY_SOCKET: a path, or @ and an abstract name. Returns ST_OK if it is unset. Does not block. */
enum status systemd_notify(const char *text, struct error *ret_error) MUST_CHECK;

#endif
