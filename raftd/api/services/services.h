/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers that the method table (api.c) refers to, by the file that defines them. */
#ifndef RAFTD_API_SERVICES_SERVICES_H
#define RAFTD_API_SERVICES_SERVICES_H

#include "raftd/api/core/method.h"

/* kv.c, compact.c */
api_handler api_kv_range, api_kv_range_stream, api_kv_put, api_kv_delete, api_kv_txn, api_compact, api_tree_move, api_tree_commit;
api_handler api_tree_digests;

/* lease.c */
api_handler api_lease_grant, api_lease_revoke, api_lease_time_to_live, api_lease_leases, api_lease_keep_alive;
api_call_event api_lease_on_half_close, api_lease_on_cancel;
void api_lease_refuse_keep_alive(struct api *a, struct grpc_call *call, struct slice message, enum status st);
void api_lease_end_stream(struct grpc_call *call, enum status st);

/* auth.c, authenticate.c */
api_handler api_auth_change, api_auth_status, api_authenticate;
api_handler api_user_add, api_user_get, api_user_list, api_user_change_password;
api_handler api_role_add, api_role_get, api_role_list;
void api_log_failed_login(struct api *a, const struct grpc_call *call, struct slice name);

/* page.c */
api_handler api_page_viewer, api_page_load;

/* api_metrics.c */
void api_write_metrics(const struct api *a, struct metrics *m);
/* Keeps the problems of a report for /metrics, and responds to the requests that wait for them. */
void api_probes_on_report(struct api *a, const Raftfs__ClusterReport *report);

/* cluster.c */
api_handler api_member_list, api_member_add, api_member_remove, api_member_update, api_member_promote;

/* maintenance.c, hash.c, backup.c, downgrade.c */
api_handler api_status, api_alarm, api_move_leader, api_hash, api_hash_kv, api_snapshot, api_defragment, api_downgrade;
api_call_event api_snapshot_on_writable;
void api_hash_init(struct api *a);
void api_hash_fini(struct api *a);
#define API_VERSION_BYTES 32
/* Formats the cluster version as etcd reports it, such as "3.7.0". */
void api_cluster_version(const struct api *a, char ret_text[API_VERSION_BYTES]);

/* report.c */
api_handler api_report;
api_authorizer api_may_report;

/* signer_relay.c */
api_handler api_relay_request, api_relay_next, api_watch_marks;
void api_relay_init(struct api *a);
void api_relay_fini(struct api *a);

/* health.c */
api_handler api_health_check, api_health_watch;
api_call_event api_health_on_cancel;

#endif
