/* SPDX-License-Identifier: Apache-2.0 */
/* The calls of the web page. They must stay read-only: raftctl ui forwards them with its user's rights. */
#include "common/array.h"
#include "proto/auth.pb-c.h"
#include "proto/page.pb-c.h"
#include "proto/report.pb-c.h"
#include "proto/rpc.pb-c.h"
#include "web/page.h"

/* clang-format off */
const struct gateway_route page_routes[] = {
    {"login", "/etcdserverpb.Auth/Authenticate",
     &etcdserverpb__authenticate_request__descriptor, &etcdserverpb__authenticate_response__descriptor, 0},
    {"viewer", "/raftfs.Page/Viewer",
     &raftfs__viewer_request__descriptor, &raftfs__viewer_response__descriptor, 0},
    {"load", "/raftfs.Page/Load",
     &raftfs__load_request__descriptor, &raftfs__load_response__descriptor, 0},
    {"report", "/raftfs.Cluster/Report",
     &etcdserverpb__authenticate_request__descriptor, &raftfs__cluster_report__descriptor, 0},
    {"range", "/etcdserverpb.KV/Range",
     &etcdserverpb__range_request__descriptor, &etcdserverpb__range_response__descriptor, GATEWAY_EXTENSIONS},
    {"watch", "/etcdserverpb.Watch/Watch",
     &etcdserverpb__watch_request__descriptor, &etcdserverpb__watch_response__descriptor,
     GATEWAY_STREAMS_IN | GATEWAY_STREAMS_OUT | GATEWAY_MAY_BLOCK | GATEWAY_EXTENSIONS},
    {"lease", "/etcdserverpb.Lease/LeaseTimeToLive",
     &etcdserverpb__lease_time_to_live_request__descriptor, &etcdserverpb__lease_time_to_live_response__descriptor, 0},
    {"leases", "/etcdserverpb.Lease/LeaseLeases",
     &etcdserverpb__lease_leases_request__descriptor, &etcdserverpb__lease_leases_response__descriptor, 0},
};
/* clang-format on */

const size_t page_route_count = COUNT_OF(page_routes);
