/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What each client may have for long (raftd/api/limiter.h has the rules), by options, or by a file that is read again at a signal. The file is
 * written as systemd's EnvironmentFile and may be the same: ETCD_MAX_CLIENT_REQUESTS_PER_SECOND=100. While it is missing there are no limits.
 */
#ifndef RAFTD_CONFIG_CLIENT_LIMITS_H
#define RAFTD_CONFIG_CLIENT_LIMITS_H

#include "raftd/api/limiter.h"
#include "raftd/config/conf.h"

#define CLIENT_LIMITS_FILE_BYTES_MAX (1u << 20)

/* As of now. ST_BAD_ARGUMENT says what is wrong with which file: there is nothing to go by, and what was in force had better stay. */
enum status client_limits_read(const struct conf *conf, struct limiter_rates *ret_rates, struct error *ret_error) MUST_CHECK;
/* For a log. */
void client_limits_tell(const struct limiter_rates *rates);

#endif
