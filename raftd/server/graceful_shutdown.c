/* SPDX-License-Identifier: Apache-2.0 */
/* Asked to end. */
#include "raftd/server/graceful_shutdown.h"

#include <inttypes.h>

#include "common/clock.h"
#include "common/log.h"

#define LOOK_NS NS_PER_S               /* calls under way have so long, and again while clients take answers, */
#define CLIENTS_NS_MAX (10 * NS_PER_S) /* but no longer than this */

static void on_time(void *arg)
{
    struct farewell *f = arg;
    int64_t now = loop_now_ns(f->loop);

    if (now < f->end_by_ns && grpc_server_gets_on(f->clients))
        loop_timer_set(f->loop, &f->timer, now + LOOK_NS);
    else
        loop_stop(f->loop);
}

/* The server says when the last one has gone. */
static void let_clients_go(struct farewell *f)
{
    int64_t now = loop_now_ns(f->loop);

    grpc_server_drain(f->clients);
    (void)grpc_server_gets_on(f->clients); /* from here on */
    f->end_by_ns = now + CLIENTS_NS_MAX;
    loop_timer_set(f->loop, &f->timer, grpc_server_conns(f->clients) ? now + LOOK_NS : now);
}

static bool hand_over(struct farewell *f);

static void on_handed_over(void *arg, enum status st, struct slice answer)
{
    struct farewell *f = arg;

    (void)answer;
    if (st == ST_STOPPED)
        return; /* we are asked again, and end at once */
    if (st == ST_TIMEOUT_TRANSFER && hand_over(f))
        return;
    if (st == ST_OK)
        log_notice("server", "leadership was handed over");
    else
        log_warning("server", "leadership could not be handed over, proceeding why=\"%s\"", status_text(st));
    let_clients_go(f);
}

/* If one cannot lead, the next one. At most an election timeout (etcd) for all of them. */
static bool hand_over(struct farewell *f)
{
    uint64_t heir = node_heir(f->node);

    if (!heir || loop_now_ns(f->loop) >= f->hand_over_until_ns ||
        node_transfer_leader(f->node, heir, f->hand_over_until_ns, on_handed_over, f, NULL) != ST_OK)
        return false;
    log_notice("server", "handing leadership over peer=%" PRIx64, heir);
    f->work_fn(f->arg);
    return true;
}

void farewell_begin(struct farewell *f)
{
    if (f->asked) {
        loop_stop(f->loop);
        return;
    }
    f->asked = true;
    loop_timer_init(&f->timer, on_time, f);
    f->hand_over_until_ns = loop_now_ns(f->loop) + f->election_ns;
    log_info("server", "asked to stop clients=%u", grpc_server_conns(f->clients));
    if (!hand_over(f))
        let_clients_go(f);
}

void farewell_cancel(struct farewell *f)
{
    if (f->asked)
        loop_timer_cancel(f->loop, &f->timer);
}
