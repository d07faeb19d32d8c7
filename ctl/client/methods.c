/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/methods.h"

#include "common/array.h"
#include "fskeys/request.h"
#include "proto/auth.pb-c.h"
#include "proto/report.pb-c.h"
#include "proto/tree.pb-c.h"

#define AUTH "/etcdserverpb.Auth/"
#define CLUSTER "/etcdserverpb.Cluster/"
#define LEASE "/etcdserverpb.Lease/"

const struct rpc_method_row rpc_methods[] = {
    [RPC_RANGE] = {PATH_RANGE, &etcdserverpb__range_response__descriptor, RPC_HAS_HEADER},
    [RPC_PUT] = {"/etcdserverpb.KV/Put", NULL, 0},
    [RPC_TXN] = {PATH_TXN, &etcdserverpb__txn_response__descriptor, RPC_HAS_HEADER},
    [RPC_COMMIT] = {"/raftfs.Tree/Commit", &raftfs__commit_response__descriptor, RPC_HAS_HEADER},
    [RPC_DIGESTS] = {"/raftfs.Tree/Digests", &etcdserverpb__range_response__descriptor, RPC_HAS_HEADER},
    [RPC_LEASE_GRANT] = {LEASE "LeaseGrant", &etcdserverpb__lease_grant_response__descriptor, 0},
    [RPC_LEASE_REVOKE] = {LEASE "LeaseRevoke", NULL, RPC_NEEDS_ROOT},
    [RPC_LEASE_KEEP_ALIVE] = {LEASE "LeaseKeepAlive", NULL, 0},
    [RPC_LEASE_TTL] = {LEASE "LeaseTimeToLive", &etcdserverpb__lease_time_to_live_response__descriptor, RPC_NEEDS_ROOT},
    [RPC_LEASE_LIST] = {LEASE "LeaseLeases", &etcdserverpb__lease_leases_response__descriptor, RPC_NEEDS_ROOT},
    [RPC_STATUS] = {PATH_STATUS, &etcdserverpb__status_response__descriptor, 0},
    [RPC_REPORT] = {PATH_REPORT, &raftfs__cluster_report__descriptor, 0},
    [RPC_VIEWER] = {"/raftfs.Page/Viewer", NULL, 0},
    [RPC_SNAPSHOT] = {"/etcdserverpb.Maintenance/Snapshot", NULL, RPC_NEEDS_ROOT},
    [RPC_MOVE_LEADER] = {"/etcdserverpb.Maintenance/MoveLeader", NULL, RPC_NEEDS_ROOT},
    [RPC_MEMBERS] = {PATH_MEMBERS, &etcdserverpb__member_list_response__descriptor, 0},
    [RPC_MEMBER_ADD] = {CLUSTER "MemberAdd", NULL, RPC_NEEDS_ROOT},
    [RPC_MEMBER_PROMOTE] = {CLUSTER "MemberPromote", NULL, RPC_NEEDS_ROOT},
    [RPC_MEMBER_UPDATE] = {CLUSTER "MemberUpdate", NULL, RPC_NEEDS_ROOT},
    [RPC_MEMBER_REMOVE] = {CLUSTER "MemberRemove", NULL, RPC_NEEDS_ROOT},
    [RPC_AUTHENTICATE] = {AUTH "Authenticate", NULL, 0},
    [RPC_AUTH_ENABLE] = {AUTH "AuthEnable", NULL, RPC_NEEDS_ROOT},
    [RPC_AUTH_STATUS] = {AUTH "AuthStatus", &etcdserverpb__auth_status_response__descriptor, RPC_NEEDS_ROOT},
    [RPC_USER_ADD] = {AUTH "UserAdd", NULL, RPC_NEEDS_ROOT},
    [RPC_USER_GET] = {AUTH "UserGet", &etcdserverpb__auth_user_get_response__descriptor, RPC_NEEDS_ROOT},
    [RPC_USER_LIST] = {AUTH "UserList", &etcdserverpb__auth_user_list_response__descriptor, RPC_NEEDS_ROOT},
    [RPC_USER_DELETE] = {AUTH "UserDelete", NULL, RPC_NEEDS_ROOT},
    [RPC_USER_CHANGE_PASSWORD] = {AUTH "UserChangePassword", NULL, RPC_NEEDS_ROOT},
    [RPC_USER_GRANT_ROLE] = {AUTH "UserGrantRole", NULL, RPC_NEEDS_ROOT},
    [RPC_ROLE_ADD] = {AUTH "RoleAdd", NULL, RPC_NEEDS_ROOT},
    [RPC_ROLE_GET] = {AUTH "RoleGet", &etcdserverpb__auth_role_get_response__descriptor, RPC_NEEDS_ROOT},
    [RPC_ROLE_LIST] = {AUTH "RoleList", &etcdserverpb__auth_role_list_response__descriptor, RPC_NEEDS_ROOT},
    [RPC_ROLE_DELETE] = {AUTH "RoleDelete", NULL, RPC_NEEDS_ROOT},
    [RPC_ROLE_REVOKE_PERMISSION] = {AUTH "RoleRevokePermission", NULL, RPC_NEEDS_ROOT},
    [RPC_ROLE_GRANT_PERMISSION] = {AUTH "RoleGrantPermission", NULL, RPC_NEEDS_ROOT},
};

static const struct {
    enum status status;
    unsigned rules;
} retry_rules[] = {
    {ST_UNREACHABLE, RETRY_LATER | RETRY_OUTCOME_UNKNOWN},
    {ST_DEADLINE, RETRY_LATER | RETRY_OUTCOME_UNKNOWN},
    {ST_CANCELED, RETRY_LATER | RETRY_OUTCOME_UNKNOWN},
    {ST_TIMEOUT, RETRY_LATER | RETRY_OUTCOME_UNKNOWN},
    {ST_TIMEOUT_LEADER_FAIL, RETRY_LATER | RETRY_OUTCOME_UNKNOWN},
    {ST_TIMEOUT_CONNECTION, RETRY_LATER | RETRY_OUTCOME_UNKNOWN},
    {ST_LEADER_CHANGED, RETRY_LATER | RETRY_OUTCOME_UNKNOWN},
    {ST_STOPPED, RETRY_LATER | RETRY_OUTCOME_UNKNOWN},
    {ST_TOO_MANY_REQUESTS, RETRY_LATER},
    {ST_LEARNER_NOT_READY, RETRY_AFTER_JOIN},
    {ST_TOO_MANY_LEARNERS, RETRY_AFTER_JOIN},
    {ST_NOT_ENOUGH_STARTED, RETRY_AFTER_JOIN},
    {ST_NOT_FOR_LEARNER, RETRY_AFTER_JOIN},
    {ST_AUTH_OLD_REVISION, RETRY_AFTER_JOIN | RETRY_WITH_NEW_TOKEN},
    {ST_BAD_AUTH_TOKEN, RETRY_WITH_NEW_TOKEN},
    {ST_USER_EMPTY, RETRY_WITH_NEW_TOKEN},
    {ST_TOO_MANY_OPS, RETRY_SMALLER},
    {ST_REQUEST_TOO_LARGE, RETRY_SMALLER},
    {ST_MESSAGE_TOO_LARGE, RETRY_SMALLER},
};

bool status_has_rule(enum status st, unsigned rules)
{
    for (size_t i = 0; i < COUNT_OF(retry_rules); i++)
        if (retry_rules[i].status == st)
            return retry_rules[i].rules & rules;
    return rules & RETRY_LATER && status_grpc_code(st) == GRPC_UNAVAILABLE;
}
