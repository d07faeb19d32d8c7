/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcdserverpb.Maintenance/Downgrade. etcd's cluster version represents raftd's (raftd/state/members/cluster_version.h). The previous etcd minor
 * version means that the cluster uses no feature that the previous release lacks. A downgrade is possible until the cluster version is
 * raised, and enabling a downgrade prevents that.
 */
#include "common/array.h"
#include "common/decimal.h"
#include "proto/strings.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/deferred.h"
#include "raftd/api/services/services.h"

#include <stdio.h>

static unsigned cluster_minor(const struct api *a)
{
    return version_is_held(node_members(a->node)) ? ETCD_MINOR - 1 : ETCD_MINOR;
}

void api_cluster_version(const struct api *a, char ret_text[API_VERSION_BYTES])
{
    snprintf(ret_text, API_VERSION_BYTES, "%u.%u.0", ETCD_MAJOR, cluster_minor(a));
}

/* Parses X.Y or X.Y.Z and ignores Z, as etcd does. */
static bool parse_version(const char *text, unsigned *ret_major, unsigned *ret_minor)
{
    const size_t digits_max = 9;
    struct slice rest = slice_of_text(text);
    uint64_t numbers[3];
    size_t count = 0;

    do {
        struct slice digits = decimal_cut_digits(&rest);
        if (digits.len > digits_max || !decimal_parse(digits, UINT32_MAX, &numbers[count]))
            return false;
        count++;
    } while (count < COUNT_OF(numbers) && slice_strip_prefix(&rest, slice_of_text(".")));
    if (rest.len || count < 2)
        return false;
    *ret_major = (unsigned)numbers[0];
    *ret_minor = (unsigned)numbers[1];
    return true;
}

static enum status validate_target(const struct api *a, const char *version)
{
    const struct members *members = node_members(a->node);
    unsigned major, minor;

    if (!parse_version(version, &major, &minor))
        return ST_BAD_DOWNGRADE_FORMAT;
    if (major != ETCD_MAJOR || minor != cluster_minor(a) - 1)
        return ST_BAD_DOWNGRADE_TARGET;
    if (version_is_held(members))
        return ST_DOWNGRADE_IN_PROCESS;
    return version_can_downgrade(members, LEVEL_NOW) ? ST_OK : ST_BAD_DOWNGRADE_TARGET;
}

/* Responds with the cluster version from before the request, as etcd does. */
static void reply(struct api *a, struct grpc_call *call, unsigned minor)
{
    Etcdserverpb__DowngradeResponse response;
    char version[API_VERSION_BYTES];

    etcdserverpb__downgrade_response__init(&response);
    snprintf(version, sizeof version, "%u.%u", ETCD_MAJOR, minor);
    response.header = api_header(a);
    response.version = version;
    api_reply_message(call, &response.base);
}

/* The cluster version may have been raised before the hold was committed. */
static void on_held(struct api *a, struct grpc_call *call, struct slice message)
{
    (void)message;
    if (version_is_held(node_members(a->node)))
        reply(a, call, ETCD_MINOR);
    else
        api_fail(call, ST_BAD_DOWNGRADE_TARGET);
}

static void on_released(struct api *a, struct grpc_call *call, struct slice message)
{
    (void)message;
    reply(a, call, ETCD_MINOR - 1);
}

/* Runs the action after a read index, as etcd does. */
static void run_action(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__DowngradeRequest *r = proto_unpack_masked(&etcdserverpb__downgrade_request__descriptor, message, &a->arena);
    bool enables, cancels;
    enum status st;

    INVARIANT(r != NULL); /* it was decoded before */
    enables = r->action == ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__ENABLE;
    cancels = r->action == ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__CANCEL;
    st = cancels ? ST_OK : validate_target(a, r->version);
    arena_reset(&a->arena);
    if (st != ST_OK)
        api_fail(call, st);
    else if (enables)
        api_hold_cluster_version(a, call, true, on_held);
    else if (cancels && version_is_held(node_members(a->node)))
        api_hold_cluster_version(a, call, false, on_released);
    else
        reply(a, call, cluster_minor(a)); /* etcd also succeeds when there is nothing to cancel */
}

void api_downgrade(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__DowngradeRequest *r = proto_unpack_masked(&etcdserverpb__downgrade_request__descriptor, message, &a->arena);
    bool is_known = r && (unsigned)r->action <= ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__CANCEL;

    arena_reset(&a->arena);
    if (!r)
        api_fail(call, ST_BAD_MESSAGE);
    else if (!is_known)
        grpc_call_finish(call, ST_UNKNOWN_ERROR, "etcdserver: unknown method");
    else
        api_read(a, call, message, run_action);
}
