/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/graceful_shutdown.h"

#include <inttypes.h>

#include "common/clock.h"
#include "common/log.h"

#define DRAIN_IDLE_NS NS_PER_S       /* the drain ends if clients make no progress for this long */
#define DRAIN_NS_MAX (10 * NS_PER_S) /* the drain ends after this long in any case */

static void check_drain(void *arg)
{
    struct graceful_shutdown *s = arg;
    int64_t now = loop_now_ns(s->loop);

    if (now < s->drain_deadline_ns && grpc_server_gets_on(s->clients))
        loop_timer_set(s->loop, &s->timer, now + DRAIN_IDLE_NS);
    else
        loop_stop(s->loop);
}

/* Starts the drain. The client transport stops the loop when the last connection closes. */
static void drain_clients(struct graceful_shutdown *s)
{
    int64_t now = loop_now_ns(s->loop);

    grpc_server_drain(s->clients);
    (void)grpc_server_gets_on(s->clients); /* resets the progress flag */
    s->drain_deadline_ns = now + DRAIN_NS_MAX;
    loop_timer_set(s->loop, &s->timer, grpc_server_conns(s->clients) ? now + DRAIN_IDLE_NS : now);
}

static bool transfer_leadership(struct graceful_shutdown *s);

static void on_transferred(void *arg, enum status st, struct slice response)
{
    struct graceful_shutdown *s = arg;

    (void)response;
    if (st == ST_STOPPED)
        return; /* a second stop signal is ending the process */
    if (st == ST_TIMEOUT_TRANSFER && transfer_leadership(s))
        return;
    if (st == ST_OK)
        log_notice("server.leadership_transferred", "leadership transferred");
    else
        log_warning("server.leadership_transfer_failed",
                    "cannot transfer leadership before stopping; the other members will hold an election why=\"%s\"", status_text(st));
    drain_clients(s);
}

/* Starts a leadership transfer to the best candidate, or returns false. All attempts share one election timeout, as in etcd. */
static bool transfer_leadership(struct graceful_shutdown *s)
{
    uint64_t transferee = node_heir(s->node);

    if (!transferee || loop_now_ns(s->loop) >= s->transfer_deadline_ns ||
        node_transfer_leader(s->node, transferee, s->transfer_deadline_ns, on_transferred, s, NULL) != ST_OK)
        return false;
    log_notice("server.leadership_transferring", "transferring leadership peer=%" PRIx64, transferee);
    s->work_fn(s->arg);
    return true;
}

void graceful_shutdown_begin(struct graceful_shutdown *s)
{
    if (s->is_started) {
        loop_stop(s->loop);
        return;
    }
    s->is_started = true;
    loop_timer_init(&s->timer, check_drain, s);
    s->transfer_deadline_ns = loop_now_ns(s->loop) + s->election_ns;
    log_info("server.stopping", "shutting down clients=%u", grpc_server_conns(s->clients));
    if (!transfer_leadership(s))
        drain_clients(s);
}

void graceful_shutdown_cancel(struct graceful_shutdown *s)
{
    if (s->is_started)
        loop_timer_cancel(s->loop, &s->timer);
}
