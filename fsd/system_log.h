/* SPDX-License-Identifier: Apache-2.0 */
/* The log of a mount in the background: one datagram per line to /dev/log. Unlike syslog(3), sending never blocks. */
#ifndef FSD_SYSTEM_LOG_H
#define FSD_SYSTEM_LOG_H

/*
 * Sends all further log lines to the system log, which may start later or restart. Returns a socket that is connected to the current
 * syslog daemon, for what libraries write to standard error, or -1 if there is none. The caller closes it.
 */
int system_log_start(void);

#endif
