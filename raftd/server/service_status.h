/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The status line that systemctl shows once the member is ready, such as "follower, 3 of 3 voters connected, can be spared, voter 2". The
 * count includes this member, the verdict is that of a voter round (collector.h), and the last number is the member's position among the
 * voters. raftd-restart(8) parses the line, and so needs no client certificate or password. That of an earlier release must be able to
 * parse it too: it takes the second, the fourth and the last word.
 */
#ifndef RAFTD_SERVER_SERVICE_STATUS_H
#define RAFTD_SERVER_SERVICE_STATUS_H

#include "raftd/cluster/publish.h"
#include "raftd/report/collector.h"

#define SERVICE_STATUS_BYTES_MAX 100

struct service_status {
    const struct publisher *publisher; /* has the loop, the node and the readiness */
    struct collector *collector;
    struct loop_timer timer;
    unsigned polled_count; /* the voters that were connected when the round started */
    char sent[SERVICE_STATUS_BYTES_MAX];
};

/* Starts reporting, if a service manager listens. The caller sets the fields above the timer. */
void service_status_start(struct service_status *s);
void service_status_stop(struct service_status *s);

/* Returns the exit status of a member that the cluster knows by another data directory. raftd.service does not restart it then. */
int service_status_of_lost_data(void);

#endif
