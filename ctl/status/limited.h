/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A limited cluster report for etcd, from MemberList and each member's Status. Like etcdctl --cluster, it sends the user's credentials
 * to the members' client URLs. It skips URLs without TLS if the first connection has TLS.
 */
#ifndef CTL_STATUS_LIMITED_H
#define CTL_STATUS_LIMITED_H

#include "ctl/client/client.h"
#include "proto/report.h"

enum status limited_report(struct client *c, struct arena *a, Raftfs__ClusterReport **ret_report, struct error *ret_error) MUST_CHECK;

/* Returns whether one of conf's endpoints accepts a connection. A refused connection costs no timeout, unlike in client_call. */
bool endpoint_accepts(const struct client_conf *conf);

#endif
