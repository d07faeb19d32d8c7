/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the steps of a setup command against the cluster, and repeats them while the cluster is temporarily unable to serve them. */
#ifndef CTL_SETUP_CLUSTER_CLUSTER_H
#define CTL_SETUP_CLUSTER_CLUSTER_H

#include "ctl/admin/members.h"
#include "ctl/setup/machine/host.h"

/* Returns the settings for a connection with this machine's certificate for root, or else for its mount. */
struct client_conf cluster_client_conf(const char *endpoints, bool is_root);
/* Appends the endpoints that raftctl uses on this machine, separated by commas. */
enum status cluster_read_endpoints(struct buf *out, struct error *ret_error) MUST_CHECK;

/* A step must be safe to repeat. It gets a new connection for each attempt. */
typedef enum status (*cluster_step_fn)(struct client *c, void *arg, struct error *ret_error);
/* Repeats the step until it succeeds, fails permanently, or timeout_ns has passed. Reports a long wait on standard error. */
enum status cluster_run(const struct client_conf *conf, int64_t timeout_ns, cluster_step_fn step_fn, void *arg,
                        struct error *ret_error) MUST_CHECK;

struct member_progress {
    uint64_t member_id, applied_index, store_bytes;
};
/* Requests the status of the member that the client is connected to. */
enum status cluster_get_progress(struct client *c, struct member_progress *ret_progress, struct error *ret_error) MUST_CHECK;

/*
 * Finds the member with the host's peer URL, or NULL. Fails if that member has another name or another role, or if another member has
 * the host's name. Pure.
 */
enum status cluster_find_host(const struct member_set *members, const struct host *host, bool is_replica,
                              const Etcdserverpb__Member **ret_member, struct error *ret_error) MUST_CHECK;
/* Appends one client URL of each started voter but `except`, which may be NULL, separated by commas. Pure. */
void cluster_append_endpoints(const struct member_set *members, const Etcdserverpb__Member *except, struct buf *out);
/* Appends the --initial-cluster of the host, whose member has this ID. Pure. */
void cluster_append_peers(const struct member_set *members, const struct host *host, uint64_t id, struct buf *out);
/* Succeeds if a member already has the peer URL. */
enum status cluster_add_learner(struct client *c, const struct host *host, bool is_replica, struct error *ret_error) MUST_CHECK;
/* Changes the member's peer URL to the host's, unless it has that one. */
enum status cluster_move_member(struct client *c, const Etcdserverpb__Member *member, const struct host *host,
                                struct error *ret_error) MUST_CHECK;

#endif
