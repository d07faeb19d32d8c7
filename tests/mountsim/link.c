/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/link.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/limits.h"
#include "common/mem.h"
#include "fskeys/call.h"
#include "fskeys/request.h"
#include "raftd/api/api.h"
#include "tests/mountsim/etcd_requests.h"
#include "tests/mountsim/history.h"
#include "tests/mountsim/store.h"
#include "tests/mountsim/world.h"

#define CONNECTIONS_MAX 16u
#define STREAM_WATCHES 16u /* of a stream; more of them share their order */
#define TRANSIT_NS (100 * NS_PER_MICROSECOND)
#define DELAY_NS_MAX (300 * NS_PER_MS)
#define LONG_DELAY_NS_MAX (3 * NS_PER_S)
#define LONG_DELAY_PERCENT 3

/* One call of the mount. It lives until both of its ends have ended and its messages have passed. */
struct relay {
    const struct grpc_method *method;
    struct grpc_channel *member;
    struct grpc_call *front;   /* NULL: the mount has gone, or has got the status */
    struct grpc_request *back; /* NULL: not begun, or ended */
    bool has_begun;
    unsigned refs;
    int64_t request_ns, barrier_ns, watch_ns[STREAM_WATCHES]; /* when the last such message is due */
};

enum message_kind { MESSAGE_REQUEST, MESSAGE_RESPONSE, MESSAGE_STATUS };

struct message {
    TAILQ_ENTRY(message) link;
    struct relay *relay;
    enum message_kind kind;
    enum status status;
    struct buf bytes; /* of a status: the response of a unary call */
    int64_t due_ns;
};

/* A period in which a message is late. */
struct delay {
    int64_t from_ns, to_ns;
};

static struct {
    struct grpc_server *server;
    int fds[CONNECTIONS_MAX]; /* copies of the server's ends, the newest at next_fd - 1 */
    unsigned next_fd, running_calls;
    TAILQ_HEAD(, message) messages;
    enum link_state state, next_state;
    unsigned responses_left; /* until next_state; 0: no break is planned */
    int64_t failed_ns;       /* of the last cut, or the end of the last outage or long delay */
    int64_t up_ns;           /* when the link was last up, if it is not now */
    int64_t restore_rev;     /* history_restore_rev() at the newest connection */
    bool is_prompt;
    unsigned watch_messages; /* in the queue */
    struct delay *delays;    /* in order, and without overlap */
    size_t delay_count, delay_cap;
} all;

/* ---- messages ---- */

static void relay_unref(struct relay *r)
{
    if (!--r->refs)
        free(r);
}

static bool is_watch(const struct relay *r)
{
    return strcmp(r->method->path, PATH_WATCH) == 0;
}

static void note_delay(int64_t due_ns)
{
    struct delay *last = all.delay_count ? &all.delays[all.delay_count - 1] : NULL;

    if (last && last->to_ns >= world.now_ns) {
        last->to_ns = due_ns > last->to_ns ? due_ns : last->to_ns;
        return;
    }
    all.delays = mem_grow(all.delays, &all.delay_cap, all.delay_count + 1, sizeof *all.delays);
    all.delays[all.delay_count++] = (struct delay){world.now_ns, due_ns};
}

static int64_t draw_due_ns(int64_t earliest_ns)
{
    int64_t due_ns = world.now_ns + TRANSIT_NS;

    if (!all.is_prompt && draw_chance(world.plan.late_percent))
        due_ns += draw_time_ns(TRANSIT_NS, world.plan.has_faults && draw_chance(LONG_DELAY_PERCENT) ? LONG_DELAY_NS_MAX : DELAY_NS_MAX);
    if (due_ns > world.now_ns + TRANSIT_NS)
        note_delay(due_ns);
    if (due_ns > world.now_ns + DELAY_NS_MAX + TRANSIT_NS && due_ns > all.failed_ns)
        all.failed_ns = due_ns; /* the mount can take a long delay for an outage */
    return due_ns > earliest_ns ? due_ns : earliest_ns;
}

static struct message *queue(struct relay *r, enum message_kind kind, struct slice bytes, int64_t due_ns)
{
    struct message *m = mem_zero(sizeof *m);

    *m = (struct message){.relay = r, .kind = kind, .due_ns = due_ns};
    buf_append_slice(&m->bytes, bytes);
    r->refs++;
    all.watch_messages += is_watch(r);
    TAILQ_INSERT_TAIL(&all.messages, m, link);
    world.activity++;
    return m;
}

static const char *short_name(const struct relay *r)
{
    return strrchr(r->method->path, '/') + 1;
}

static void trace_response(const struct relay *r, struct slice bytes)
{
    CLEANUP(response_cleanup) Etcdserverpb__WatchResponse *w = NULL;
    CLEANUP(response_cleanup) Etcdserverpb__TxnResponse *t = NULL;

    if (is_watch(r))
        w = call_decode(ST_OK, bytes, &etcdserverpb__watch_response__descriptor);
    else if (strcmp(r->method->path, PATH_TXN) == 0 && bytes.len)
        t = call_decode(ST_OK, bytes, &etcdserverpb__txn_response__descriptor);
    if (w && w->n_events)
        TRACE("    watch %d delivers up to revision %d", (int)w->watch_id, (int)w->events[w->n_events - 1]->kv->mod_revision);
    else if (w)
        TRACE("    watch: %s at revision %d", w->created || w->canceled ? "created or canceled" : "progress", (int)w->header->revision);
    else if (t)
        TRACE("    Txn %s at revision %d", t->succeeded ? "succeeded" : "failed", (int)t->header->revision);
    else
        TRACE("    response to %s", short_name(r));
}

/* ---- from the store ---- */

static int64_t find_last_due_ns(const struct relay *r)
{
    int64_t last_ns = r->barrier_ns;

    for (unsigned i = 0; i < STREAM_WATCHES; i++)
        last_ns = r->watch_ns[i] > last_ns ? r->watch_ns[i] : last_ns;
    return last_ns;
}

static void on_stream_response(void *arg, struct slice bytes)
{
    struct relay *r = arg;
    CLEANUP(response_cleanup) Etcdserverpb__WatchResponse *w = NULL;
    int64_t *last_ns = &r->barrier_ns;

    if (is_watch(r))
        w = call_decode(ST_OK, bytes, &etcdserverpb__watch_response__descriptor);
    if (w && w->n_events) {
        last_ns = &r->watch_ns[(uint64_t)w->watch_id % STREAM_WATCHES];
        *last_ns = draw_due_ns(*last_ns > r->barrier_ns ? *last_ns : r->barrier_ns);
    } else {
        *last_ns = draw_due_ns(find_last_due_ns(r));
    }
    queue(r, MESSAGE_RESPONSE, bytes, *last_ns);
}

static void on_store_done(void *arg, enum status st, struct slice bytes, struct slice text)
{
    struct relay *r = arg;

    (void)text;
    r->back = NULL;
    all.running_calls -= !r->method->client_streams;
    queue(r, MESSAGE_STATUS, bytes, draw_due_ns(find_last_due_ns(r)))->status = st;
    relay_unref(r);
}

/* ---- from the mount ---- */

static void on_request(struct grpc_call *call, struct slice bytes, void *arg)
{
    struct relay *r = grpc_call_data(call);
    CLEANUP(buf_fini) struct buf plain = {0};

    (void)arg;
    if (!r) {
        r = mem_zero(sizeof *r);
        *r = (struct relay){.method = grpc_call_method(call), .member = store_channel(), .front = call, .refs = 1};
        grpc_call_set_data(call, r);
    }
    if (world.plan.is_etcd) {
        etcd_request_of(r->method->path, bytes, &plain);
        bytes = buf_slice(&plain);
    }
    world.totals.requests++;
    r->request_ns = draw_due_ns(r->request_ns);
    queue(r, MESSAGE_REQUEST, bytes, r->request_ns);
}

static void end_front(struct relay *r, enum status st)
{
    grpc_call_finish(TAKE(r->front), st, NULL);
    if (r->back && r->method->client_streams) {
        grpc_cancel(TAKE(r->back));
        r->refs--;
    }
    relay_unref(r);
}

static void on_cancel(struct grpc_call *call, void *arg)
{
    (void)arg;
    end_front(grpc_call_data(call), ST_CANCELED);
}

/* ---- delivery ---- */

static void pass_request(struct relay *r, struct slice bytes)
{
    if (!r->front && (r->method->client_streams || draw_chance(50)))
        return;
    if (!r->has_begun) {
        r->has_begun = true;
        r->refs++;
        all.running_calls += !r->method->client_streams;
        if (r->method->client_streams)
            r->back = grpc_stream_open(r->member, r->method->path, false, on_stream_response, on_store_done, r);
        else
            r->back = grpc_unary(r->member, r->method->path, bytes, INT64_MAX, on_store_done, r);
    }
    if (r->back && r->method->client_streams)
        grpc_stream_send(r->back, bytes);
}

static void pass_response(const struct message *m)
{
    struct relay *r = m->relay;
    struct slice bytes = buf_slice(&m->bytes);

    if (world.is_tracing)
        trace_response(r, bytes);
    if (m->kind == MESSAGE_RESPONSE || (m->status == ST_OK && !r->method->client_streams))
        put_bytes(grpc_call_message(r->front, bytes.len), bytes.data, bytes.len);
    if (m->kind == MESSAGE_STATUS)
        end_front(r, m->status);
}

static void break_now(void)
{
    store_run(); /* sends the responses that have passed */
    link_set_state(all.next_state);
    if (all.next_state == LINK_UP)
        link_cut();
}

static void pass(const struct message *m)
{
    world.activity++;
    store_wake();
    if (m->kind == MESSAGE_REQUEST) {
        pass_request(m->relay, buf_slice(&m->bytes));
    } else if (m->relay->front) {
        all.responses_left -= all.responses_left > 0;
        pass_response(m);
    }
}

static bool is_break_due(const struct message *m)
{
    return all.responses_left == 1 && m->kind != MESSAGE_REQUEST && m->relay->front;
}

int64_t link_run(void)
{
    int64_t next_ns = INT64_MAX;

    if (store_serves_old_revisions() && all.failed_ns < world.now_ns)
        all.failed_ns = world.now_ns;
    for (struct message *m = TAILQ_FIRST(&all.messages), *next; m && all.state != LINK_SILENT; m = next) {
        next = TAILQ_NEXT(m, link);
        if (m->due_ns > world.now_ns) {
            next_ns = m->due_ns < next_ns ? m->due_ns : next_ns;
            continue;
        }
        if (is_break_due(m)) {
            all.responses_left = 0;
            break_now();
            return world.now_ns;
        }
        TAILQ_REMOVE(&all.messages, m, link);
        all.watch_messages -= is_watch(m->relay);
        pass(m);
        relay_unref(m->relay);
        buf_fini(&m->bytes);
        free(m);
    }
    return next_ns;
}

bool link_is_busy(void)
{
    return !TAILQ_EMPTY(&all.messages) || all.running_calls > 0;
}

/* ---- connections and faults ---- */

void link_start(void)
{
    unsigned count;
    const struct grpc_method *of_store = api_methods(&count);
    struct grpc_method *methods = mem_zero(count * sizeof *methods);
    struct grpc_server_options o = {.loop = store_loop(), .methods = methods, .message_bytes_max = REQUEST_BYTES_MAX};

    for (const struct grpc_method *m = of_store; m < of_store + count; m++)
        if (!world.plan.is_etcd || etcd_has_method(m->path))
            methods[o.method_count++] = (struct grpc_method){.path = m->path,
                                                             .client_streams = m->client_streams,
                                                             .server_streams = m->server_streams,
                                                             .on_message = on_request,
                                                             .on_cancel = on_cancel};
    o.conns_max = CONNECTIONS_MAX;
    all.server = grpc_server_new(&o);
    TAILQ_INIT(&all.messages);
    memset(all.fds, -1, sizeof all.fds);
}

int link_connect(void)
{
    int fds[2], *copy = &all.fds[all.next_fd % CONNECTIONS_MAX];

    if (all.state == LINK_REFUSED)
        return -1;
    INVARIANT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) == 0);
    if (*copy >= 0)
        close(*copy);
    *copy = dup(fds[1]);
    all.next_fd++;
    all.restore_rev = history_restore_rev();
    grpc_server_accept(all.server, fds[1], NULL);
    TRACE("    the mount connects");
    world.activity++;
    return fds[0];
}

bool link_predates_restore(void)
{
    return all.restore_rev < history_restore_rev();
}

void link_cut(void)
{
    TRACE("the link is cut");
    all.failed_ns = world.now_ns;
    for (int *fd = all.fds; fd < all.fds + CONNECTIONS_MAX; fd++) {
        if (*fd < 0)
            continue;
        shutdown(*fd, SHUT_RDWR);
        close(*fd);
        *fd = -1;
    }
    world.activity++;
    store_wake();
    store_run();
    store_draw_member();
}

void link_set_state(enum link_state state)
{
    static const char *const names[] = {[LINK_UP] = "up", [LINK_SILENT] = "silent", [LINK_REFUSED] = "refused"};

    if (state != all.state)
        TRACE("the link is %s", names[state]);
    if (all.state != LINK_UP)
        all.failed_ns = world.now_ns;
    else
        all.up_ns = world.now_ns;
    all.state = state;
    if (state == LINK_REFUSED)
        link_cut();
}

enum link_state link_get_state(void)
{
    return all.state;
}

bool link_has_failed_since(int64_t ns)
{
    return all.state != LINK_UP || all.failed_ns >= ns;
}

int64_t link_delay_since_ns(int64_t ns)
{
    int64_t sum_ns = 0;

    for (size_t at = all.delay_count; at-- > 0 && all.delays[at].to_ns > ns;) {
        struct delay d = all.delays[at];

        sum_ns += (d.to_ns < world.now_ns ? d.to_ns : world.now_ns) - (d.from_ns > ns ? d.from_ns : ns);
    }
    return sum_ns;
}

bool link_has_undelivered_events(void)
{
    return all.state != LINK_UP || all.watch_messages || store_serves_old_revisions() || link_predates_restore();
}

bool link_is_down_since(int64_t ns)
{
    return all.state != LINK_UP && all.up_ns < ns;
}

void link_break_after(unsigned responses, enum link_state state)
{
    all.responses_left = responses + 1;
    all.next_state = state;
}

void link_heal(bool is_prompt)
{
    all.responses_left = 0;
    all.is_prompt = is_prompt;
    link_set_state(LINK_UP);
}
