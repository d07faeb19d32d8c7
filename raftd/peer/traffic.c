/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/peer/traffic.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "common/clock.h"

#define SAMPLE_INTERVAL_NS NS_PER_S

void peer_traffic_on_sent(struct peer_traffic *t, size_t bytes, int fd, int64_t now_ns)
{
    struct tcp_info info;
    socklen_t len = sizeof info;

    t->sent_bytes += bytes;
    if (now_ns < t->next_sample_ns)
        return;
    t->next_sample_ns = now_ns + SAMPLE_INTERVAL_NS;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0) /* fails for a Unix socket, which has no round trip */
        histogram_observe(&t->round_trip, &histogram_network_scale, (int64_t)info.tcpi_rtt * 1000);
}
