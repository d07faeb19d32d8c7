/* SPDX-License-Identifier: Apache-2.0 */
/* --discovery-srv: the initial cluster from DNS SRV records, with etcd's service names. */
#ifndef RAFTD_CONFIG_DISCOVERY_H
#define RAFTD_CONFIG_DISCOVERY_H

#include "raftd/config/conf.h"

/* Looks the members up, and makes them the initial cluster. Only a member's first start needs it. Blocks. */
enum status discovery_run(struct conf *conf, struct error *ret_error) MUST_CHECK;

#endif
