/* SPDX-License-Identifier: Apache-2.0 */
/* The service manager that started this process, if it waits to hear from it: systemd's Type=notify. */
#ifndef NET_SOCKET_SD_NOTIFY_H
#define NET_SOCKET_SD_NOTIFY_H

#include "common/error.h"

/* READY=1 to the socket that $NOTIFY_SOCKET names: a path, or @ and the name of an abstract one. ST_OK where nobody waits. Does not block. */
enum status systemd_notify_ready(struct error *ret_error) MUST_CHECK;

#endif
