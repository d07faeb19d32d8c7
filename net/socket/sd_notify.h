/* SPDX-License-Identifier: Apache-2.0 */
/* Notifications for systemd's Type=notify, as in sd_notify(3). */
#ifndef NET_SOCKET_SD_NOTIFY_H
#define NET_SOCKET_SD_NOTIFY_H

#include <stdbool.h>

#include "common/error.h"
#include "net/event/loop.h"

/* Returns whether $NOTIFY_SOCKET is set. */
bool systemd_is_listening(void);
/*
 * Sends text to $NOTIFY_SOCKET: a path, or @ and an abstract name. Does not block. Returns ST_OK if the variable is unset, and ST_BUSY if
 * a later attempt may succeed, as when the manager's queue is full.
 */
enum status systemd_notify(const char *text, struct error *ret_error) MUST_CHECK;

/* Initialize with zeros. */
struct systemd_readiness {
    struct loop *loop;
    struct loop_timer retry;
};

/* Sends READY=1, and retries from the loop while the result is ST_BUSY. Logs any other failure. */
void systemd_readiness_start(struct systemd_readiness *r, struct loop *loop);
/* Ends the retries, if there are any. */
void systemd_readiness_stop(struct systemd_readiness *r);

#endif
