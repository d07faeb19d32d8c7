/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The configuration of per-client rate limits, which raftd/api/core/limiter.h enforces. They come from flags, or from --client-limits-file,
 * which is reloaded on SIGHUP. The file has the syntax of systemd's EnvironmentFile and may be the unit's own:
 * ETCD_MAX_CLIENT_REQUESTS_PER_SECOND=100. A missing file means no limits.
 */
#ifndef RAFTD_CONFIG_CLIENT_LIMITS_H
#define RAFTD_CONFIG_CLIENT_LIMITS_H

#include "raftd/api/core/limiter.h"
#include "raftd/config/conf.h"

#define CLIENT_LIMITS_FILE_BYTES_MAX (1u << 20)

/* Reads the current limits. ST_BAD_ARGUMENT: the file is invalid or unreadable, and the caller should keep the previous limits. */
enum status client_limits_read(const struct conf *conf, struct limiter_rates *ret_rates, struct error *ret_error) MUST_CHECK;
void client_limits_log(const struct limiter_rates *rates);

#endif
