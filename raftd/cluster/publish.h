/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Telling the cluster our name, where our clients connect and our incarnation (etcd: publishV3), again until it is applied; and then the
 * log and the service manager that this member is ready, as etcd does.
 */
#ifndef RAFTD_CLUSTER_PUBLISH_H
#define RAFTD_CLUSTER_PUBLISH_H

#include "net/event/loop.h"
#include "net/socket/sd_notify.h"
#include "raftd/config/conf.h"
#include "raftd/node/node.h"

struct publisher {
    struct loop *loop;
    struct node *node;
    const struct conf *conf;
    uint64_t member_id, incarnation;
    void (*work_fn)(void *arg);                  /* something was proposed */
    void (*refused_fn)(void *arg, enum status why); /* our record has another incarnation: we are no member */
    void *arg;
    struct loop_timer timer;
    struct systemd_readiness readiness;
    unsigned pending_count; /* of proposals */
    bool had_leader;        /* when the timer last fired */
    bool serves, is_published;
};

/* What is above the timer is set. */
void publisher_start(struct publisher *p);
/* The client URLs accept connections. Serializable reads work from here on, even without a quorum. */
void publisher_on_serving(struct publisher *p);
/* The member is shutting down, and must not be announced as ready any more. */
void publisher_on_stopping(struct publisher *p);
void publisher_stop(struct publisher *p);

#endif
