/* SPDX-License-Identifier: Apache-2.0 */
/* A question and its answer, waiting. */
#include "raftd/peer/ask.h"

#include <stdio.h>

#include "common/clock.h"
#include "common/limits.h"
#include "net/event/loop.h"
#include "net/socket/socket.h"
#include "net/tls/filter.h"
#include "raftd/peer/frame.h"
#include "raftd/peer/link.h"
#include "raftd/peer/peers.h"

/* One address that is asked. */
struct question {
    struct link_socket link;
    struct tls *tls; /* NULL: none */
    struct slice frame;
    struct buf *answer;
    bool answered, closed;
    char why[TLS_ERROR_BYTES]; /* it was closed */
};

static void on_open(void *arg)
{
    struct question *q = arg;

    buf_append_slice(&q->link.conn.out, q->frame);
    link_flush_later(&q->link);
}

static bool on_frame(void *arg, struct slice payload)
{
    struct question *q = arg;

    if (!q->answered)
        buf_append_slice(q->answer, payload);
    q->answered = true;
    return true;
}

static void on_closed(void *arg, const char *why)
{
    struct question *q = arg;

    snprintf(q->why, sizeof q->why, "%s", why);
    q->closed = true;
}

static bool wait_for_answer(struct question *q, int fd, int64_t until_ns)
{
    struct loop *l = loop_new();
    int64_t left = until_ns - clock_monotonic_ns();

    link_start(&q->link, l, fd, q->tls, true, left);
    for (; !q->answered && !q->closed && left > 0; left = until_ns + link_handshake_ns(&q->link) - clock_monotonic_ns())
        loop_run_once(l, (int)(left / NS_PER_MS) + 1);
    link_close(&q->link);
    loop_free(l);
    return q->answered;
}

/* until_ns: for all addresses that are left; each has its share. */
static enum status ask_one(struct tls_context *tls, const char *host, const struct url_addresses *a, unsigned i, struct slice frame,
                           int64_t until_ns, struct buf *answer, struct error *ret_error)
{
    struct question q = {.frame = frame, .answer = answer};
    int64_t now = clock_monotonic_ns();
    int fd = -1;
    enum status st = socket_connect_start(&a->list[i].address, a->list[i].len, &fd, ret_error);

    if (st != ST_OK)
        return st;
    q.tls = tls ? tls_new(tls, host) : NULL;
    q.link = (struct link_socket){
        .frame_bytes_max = PEER_FRAME_BYTES_MAX, .frame_fn = on_frame, .open_fn = on_open, .closed_fn = on_closed, .arg = &q};
    if (!wait_for_answer(&q, fd, now + (until_ns - now) / (a->count - i)))
        return error_set(ret_error, ST_UNREACHABLE, "no response%s%s", *q.why ? ": " : "", q.why);
    return ST_OK;
}

enum status peer_ask(const struct url *url, struct tls_context *tls, unsigned level, int64_t wait_ns, struct buf *in, struct slice *ret_payload,
                     struct error *ret_error)
{
    int64_t until_ns;
    struct url_addresses a;
    enum status st, answer = ST_UNREACHABLE;
    struct buf question = {0};

    if (url->tls && !tls)
        return error_set(ret_error, ST_UNREACHABLE, PEER_NO_TLS_TEXT);
    st = url_resolve(url, &a, ret_error);
    until_ns = clock_monotonic_ns() + wait_ns; /* a slow name server must not use up the member's time */
    frame_append_question(&question, level);
    for (unsigned i = 0; st == ST_OK && answer != ST_OK && i < a.count; i++)
        answer = ask_one(url->tls ? tls : NULL, url->host, &a, i, buf_slice(&question), until_ns, in, ret_error);
    buf_fini(&question);
    if (answer != ST_OK)
        return ST_UNREACHABLE;
    *ret_payload = buf_slice(in);
    return ST_OK;
}
