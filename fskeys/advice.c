/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/advice.h"

#include "common/array.h"
#include "common/escape.h"

#define KEY_SHOWN_BYTES 200u

#define CHECK_MEMBERS "check the members with raftctl status, and read their logs"
#define USE_OTHER_MEMBER "use another member, and repair this one as its log describes"

static const struct {
    enum status status;
    const char *cause, *remedy;
} rows[] = {
    {ST_DEADLINE, "the request timed out", CHECK_MEMBERS},
    {ST_TIMEOUT, "the request timed out", CHECK_MEMBERS},
    {ST_TIMEOUT_LEADER_FAIL, "the request timed out during a leader failover", "retry"},
    {ST_TIMEOUT_CONNECTION, "the connection was lost before the response arrived", CHECK_MEMBERS},
    {ST_LEADER_CHANGED, "the leader changed during the request", "retry"},
    {ST_NO_LEADER, "the member has no leader", CHECK_MEMBERS},
    {ST_UNREACHABLE, "the store is unreachable", "check that the members are running, and the network to them"},
    {ST_STOPPED, "the member is shutting down", "retry, and list several endpoints for failover"},
    {ST_NOT_FOR_LEARNER, "the member is a learner", "use a voting member, or promote the learner with etcdctl member promote"},
    {ST_NO_SPACE, "the store has reached its quota, or a member's disk is full",
     "delete keys and compact the history, free disk space, or raise --quota-backend-bytes; then check raftctl status"},
    {ST_INDEX_FULL, "no more keys fit into a member's memory", "run raftctl status; add memory, or delete keys"},
    {ST_REQUEST_TOO_LARGE, "the request exceeds the store's size limit", "write less data, or raise --max-request-bytes on all members"},
    {ST_MESSAGE_TOO_LARGE, "the message exceeds the size limit", "write less data, or raise --max-request-bytes on all members"},
    {ST_TOO_MANY_OPS, "the transaction has too many operations", "change fewer keys at once, or raise --max-txn-ops on all members"},
    {ST_TOO_MANY_REQUESTS, "the member is overloaded, or this client has exceeded its rate limit", "retry later, or send fewer requests"},
    {ST_COMPACTED, "the revision has been compacted", "use a newer revision, or keep more history with --auto-compaction-retention"},
    {ST_LEASE_NOT_FOUND, "the lease or lock has expired", "create the lease or take the lock again"},
    {ST_USER_EMPTY, "the store requires authentication, and the request had no valid credentials",
     "give a user and a password, or a client certificate whose common name is a user"},
    {ST_AUTH_FAILED, "the store rejected the user name or the password", "check both; raftctl user passwd sets a new password"},
    {ST_BAD_AUTH_TOKEN, "the store rejected the token", "give a valid password or a new token"},
    {ST_CORRUPT_CLUSTER, "the cluster has a CORRUPT alarm", "find the member with raftctl status, and read its log"},
    {ST_CORRUPT, "the member has found corruption in its data", USE_OTHER_MEMBER},
    {ST_DAMAGED_HERE, "the member has found corruption in its data", USE_OTHER_MEMBER},
    {ST_BAD_MESSAGE, "a request or response could not be decoded", "check that the endpoint is raftd or etcd, and any proxy before it"},
};

void advice_fini(struct advice *a)
{
    buf_fini(&a->cause);
    buf_fini(&a->remedy);
}

void advice_set(struct advice *a, const char *cause, const char *remedy)
{
    buf_clear(&a->cause);
    buf_clear(&a->remedy);
    buf_append_text(&a->cause, cause);
    buf_append_text(&a->remedy, remedy);
}

bool advice_for_status(struct advice *a, enum status st)
{
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i].status == st) {
            advice_set(a, rows[i].cause, rows[i].remedy);
            return true;
        }
    advice_set(a, status_text(st), "read the member's log");
    return false;
}

/* Unlike a role's permission for a prefix, that command covers the directory's reserved keys too. */
static void append_user_grant(struct slice user, enum advice_permission permission, struct slice key, struct buf *out)
{
    buf_append_text(out, "an administrator can run raftctl user grant ");
    buf_append_text(out, permission == ADVICE_READ ? "" : "--read-write ");
    escape_shell_word(user.len ? user : slice_of_text("USER"), out);
    buf_append_byte(out, ' ');
    escape_shell_word(key, out);
}

void advice_for_denial(struct advice *a, struct slice user, enum advice_permission permission, struct slice key)
{
    const char *name = permission == ADVICE_READ ? "read" : "readwrite";
    bool is_prefix = !key.len || slice_ends_with_slash(key), is_cut = key.len > KEY_SHOWN_BYTES;

    advice_set(a, "permission denied: ", "");
    if (user.len) {
        buf_append_text(&a->cause, "user \"");
        escape_name(user, &a->cause);
        buf_append_byte(&a->cause, '"');
    } else {
        buf_append_text(&a->cause, "the authenticated user");
    }
    buf_printf(&a->cause, " needs %s permission on %s ", name, is_prefix ? "the keys with prefix" : "key");
    escape_shell_word(slice_of(key.data, is_cut ? KEY_SHOWN_BYTES : key.len), &a->cause);
    buf_append_text(&a->cause, is_cut ? "..." : "");
    if (key.len && key.data[0] == '/' && !is_cut) {
        buf_append_text(&a->remedy, is_prefix ? "" : "if it is a directory, ");
        append_user_grant(user, permission, key, &a->remedy);
        if (is_prefix)
            return;
        buf_append_text(&a->remedy, " ; for one file, ");
    }
    buf_printf(&a->remedy, "grant it to one of the user's roles: etcdctl role grant-permission ROLE %s %s", name,
               is_prefix ? "--prefix " : "");
    escape_shell_word(is_cut ? slice_of_text("KEY") : key, &a->remedy);
}

void advice_for_connection(struct advice *a, enum dial_failure kind, const char *failures, const struct missing_tls_options *missing)
{
    advice_set(a, "cannot connect to the store: ", "");
    buf_append_text(&a->cause, *failures ? failures : "no response");
    if (!dial_failure_is_tls(kind))
        buf_append_text(&a->remedy, "check that the member is running and listens for clients at that URL");
    else if (kind == DIAL_UNTRUSTED && missing->ca)
        buf_printf(&a->remedy, "the system's CAs did not issue the member's certificate, so give the cluster's CA with %s", missing->ca);
    else if (kind == DIAL_UNTRUSTED)
        buf_append_text(&a->remedy, "check that the cacert file holds the CA that issued the member's certificate");
    else if (missing->cert && kind != DIAL_WRONG_HOST)
        buf_printf(&a->remedy, "check the member's TLS options; if it requires a client certificate, give one with %s", missing->cert);
    else
        buf_append_text(&a->remedy, "check the URL, and the certificates of the client and the member");
}
