/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftfs.Certificates (proto/certificates.proto): passes requests for certificates to the signer on this machine, which polls for them.
 * The bodies are opaque and stay in memory, so a renewal needs no quorum. The signer authenticates each request itself.
 * A watch notifies the agent of a machine when the members, the removed keys or the CA rotation change.
 */
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/rng.h"
#include "proto/certificates.h"
#include "proto/certificates.pb-c.h"
#include "proto/field_numbers.h"
#include "proto/fields.h"
#include "proto/wire.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/services/services.h"
#include "raftd/state/members/machines.h"
#include "raftd/state/state.h"

#define CALLS_MAX 256u       /* waiting, per method */
#define SOURCE_CALLS_MAX 16u /* of those, from one address */
#define POLL_NS NS_PER_S
#define RESPONSE_NS (10 * NS_PER_S)
#define SIGNER_ABSENT_NS (5 * NS_PER_S) /* after the end of its last poll */
#define MARKS_CHECK_NS (100 * NS_PER_MS)
#define NOTIFICATIONS_PER_CHECK 50u /* each agent reacts with a request, so a large fleet is notified gradually */

struct marks_watch {
    struct api_pending pending;
    struct grpc_call *call;
    uint64_t generation; /* of the marks that were last sent */
    TAILQ_ENTRY(marks_watch) link;
};

TAILQ_HEAD(relay_calls, relay_call);

struct relay_call {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct principal_source source;
    struct buf body;
    uint64_t id; /* of a request; 0 until the signer has it */
    struct loop_timer timer;
    struct relay_calls *list;
    TAILQ_ENTRY(relay_call) link;
};

struct signer_relay {
    struct relay_calls requests, polls; /* oldest first */
    uint64_t last_id;
    int64_t start_ns, signer_until_ns;
    TAILQ_HEAD(, marks_watch) watches; /* oldest generation first */
    Raftfs__ClusterMarks marks;
    uint64_t generation;
    struct loop_timer marks_timer; /* runs while there are watches */
    struct removed_keys removed;
    uint64_t removed_version; /* the state's deny_list_changes when they were read; 0: never */
};

/* Returns whether the list is current. */
static bool update_removed_keys(struct api *a)
{
    const struct state *state = node_state(a->node);
    struct signer_relay *r = a->relay;

    if (r->removed_version != state->deny_list_changes && !state_is_applying(state) &&
        machines_read_removed(node_store(a->node), &r->removed) == ST_OK)
        r->removed_version = state->deny_list_changes;
    return r->removed_version == state->deny_list_changes;
}

/* ---- waiting calls ---- */

static void relay_call_free(struct api *a, struct api_pending *p)
{
    struct relay_call *c = (struct relay_call *)p;

    grpc_call_set_data(c->call, NULL);
    loop_timer_cancel(a->loop, &c->timer);
    TAILQ_REMOVE(c->list, c, link);
    buf_fini(&c->body);
    free(c);
}

static void relay_call_reply(struct relay_call *c, uint64_t id, struct slice body)
{
    struct api *a = c->api;
    struct grpc_call *call = c->call;
    struct buf *response = api_response_buffer(a);

    wire_uint(response, PB_RELAYED_ID, id);
    wire_bytes(response, PB_RELAYED_BODY, body);
    if (id && update_removed_keys(a)) {
        wire_bytes(response, PB_RELAYED_REMOVED_KEYS, buf_slice(&a->relay->removed.ids));
        wire_bool(response, PB_RELAYED_HAS_REMOVED_KEYS, true);
    }
    relay_call_free(a, &c->pending);
    api_reply(call, buf_slice(response));
}

static void on_timeout(void *arg)
{
    struct relay_call *c = arg;
    struct grpc_call *call = c->call;

    if (c->list == &c->api->relay->polls) {
        relay_call_reply(c, 0, slice_of(NULL, 0));
        return;
    }
    relay_call_free(c->api, &c->pending);
    grpc_call_finish(call, ST_UNREACHABLE, "this member's CA service did not respond; see the log of raftfs-signer there");
}

static bool is_full(const struct relay_calls *list, const struct principal_source *source)
{
    const struct relay_call *c;
    unsigned count = 0, own_count = 0;

    TAILQ_FOREACH (c, list, link) {
        count++;
        own_count += memcmp(&c->source, source, sizeof *source) == 0;
    }
    return count >= CALLS_MAX || own_count >= SOURCE_CALLS_MAX;
}

static struct relay_call *find_request(const struct signer_relay *r, uint64_t id)
{
    struct relay_call *c;

    TAILQ_FOREACH (c, &r->requests, link)
        if (c->id == id)
            return c;
    return NULL;
}

/* Queues a call, and passes the oldest new request to the oldest poll. */
static void enqueue(struct api *a, struct grpc_call *call, struct relay_calls *list, struct slice body, int64_t timeout_ns)
{
    struct principal_source source = principal_source_of(grpc_call_principal(call));
    struct signer_relay *r = a->relay;
    struct relay_call *c, *request;

    if (is_full(list, &source)) {
        api_reject(a, call, "requests for certificates");
        return;
    }
    c = mem_alloc(sizeof *c);
    *c = (struct relay_call){.pending = {relay_call_free}, .api = a, .call = call, .source = source, .list = list};
    buf_append_slice(&c->body, body);
    loop_timer_init(&c->timer, on_timeout, c);
    loop_timer_set(a->loop, &c->timer, loop_now_ns(a->loop) + timeout_ns);
    TAILQ_INSERT_TAIL(list, c, link);
    grpc_call_set_data(call, c);
    request = find_request(r, 0);
    if (request && !TAILQ_EMPTY(&r->polls)) {
        request->id = ++r->last_id;
        relay_call_reply(TAILQ_FIRST(&r->polls), request->id, buf_slice(&request->body));
    }
}

/* ---- the methods ---- */

/* Fails the call and returns NULL if the message is invalid. */
static const Raftfs__Relayed *decode(struct api *a, struct grpc_call *call, struct slice message)
{
    const Raftfs__Relayed *m = raftfs__relayed__unpack(&a->arena.allocator, message.len, message.data);

    if (m && m->body.len <= CERT_BODY_BYTES_MAX)
        return m;
    api_fail(call, m ? ST_REQUEST_TOO_LARGE : ST_BAD_MESSAGE);
    return NULL;
}

void api_relay_request(struct api *a, struct grpc_call *call, struct slice message)
{
    const Raftfs__Relayed *m = decode(a, call, message);

    if (m && loop_now_ns(a->loop) >= a->relay->signer_until_ns)
        grpc_call_finish(call, ST_UNREACHABLE, "no CA service runs on this member; start raftfs-signer on a voter that has the CA's key");
    else if (m)
        enqueue(a, call, &a->relay->requests, slice_of_field(m->body), RESPONSE_NS);
    arena_reset(&a->arena);
}

void api_relay_next(struct api *a, struct grpc_call *call, struct slice message)
{
    const Raftfs__Relayed *m = decode(a, call, message);
    struct relay_call *answered = m && m->id ? find_request(a->relay, m->id) : NULL;

    if (answered)
        relay_call_reply(answered, 0, slice_of_field(m->body));
    if (m) {
        a->relay->signer_until_ns = loop_now_ns(a->loop) + POLL_NS + SIGNER_ABSENT_NS;
        enqueue(a, call, &a->relay->polls, slice_of(NULL, 0), POLL_NS);
    }
    arena_reset(&a->arena);
}

bool api_lacks_signer(const struct api *a)
{
    int64_t now_ns = loop_now_ns(a->loop);

    return now_ns >= a->relay->signer_until_ns && now_ns - a->relay->start_ns >= SIGNER_ABSENT_NS;
}

/* ---- watches ---- */

static uint32_t digest_texts(uint32_t digest, char *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++)
        digest = crc32c(digest, list[i], strlen(list[i]) + 1);
    return digest;
}

static void update_marks(struct api *a)
{
    const struct members *members = node_members(a->node);
    struct signer_relay *r = a->relay;
    struct mvcc_kv kv = {0};
    enum status st = mvcc_get(node_store(a->node), slice_of(CERT_ROTATION_KEY, sizeof CERT_ROTATION_KEY - 1), 0, false, &kv);
    int64_t revision = st == ST_OK ? kv.mod_rev : 0; /* the node reports a corrupt record itself */
    uint32_t digest = 0;

    for (unsigned i = 0; i < members->count; i++) {
        const struct member *m = &members->list[i];
        const uint64_t numbers[] = {m->id, members_is_learner(members, m->id)};
        digest = crc32c(digest, numbers, sizeof numbers);
        digest = digest_texts(digest_texts(digest, m->peer_urls, m->peer_url_count), m->client_urls, m->client_url_count);
    }
    update_removed_keys(a);
    r->generation +=
        digest != r->marks.members_digest || revision != r->marks.rotation_revision || r->removed.digest != r->marks.removed_digest;
    r->marks.removed_digest = r->removed.digest;
    r->marks.members_digest = digest;
    r->marks.rotation_revision = revision;
}

static void marks_watch_free(struct api *a, struct api_pending *p)
{
    struct marks_watch *w = (struct marks_watch *)p;

    grpc_call_set_data(w->call, NULL);
    TAILQ_REMOVE(&a->relay->watches, w, link);
    free(w);
}

/* Sends the marks, and appends the watch to the list. */
static void send_marks(struct signer_relay *r, struct marks_watch *w)
{
    raftfs__cluster_marks__pack(&r->marks, grpc_call_message(w->call, raftfs__cluster_marks__get_packed_size(&r->marks)));
    w->generation = r->generation;
    TAILQ_INSERT_TAIL(&r->watches, w, link);
}

static void on_marks_timer(void *arg)
{
    struct api *a = arg;
    struct signer_relay *r = a->relay;
    struct marks_watch *w;

    update_marks(a);
    for (unsigned i = 0; i < NOTIFICATIONS_PER_CHECK && (w = TAILQ_FIRST(&r->watches)) && w->generation != r->generation; i++) {
        struct grpc_call *call = w->call;
        if (grpc_call_is_full(call)) {
            marks_watch_free(a, &w->pending);
            api_fail(call, ST_TOO_MANY_REQUESTS);
        } else {
            TAILQ_REMOVE(&r->watches, w, link);
            send_marks(r, w);
        }
    }
    if (!TAILQ_EMPTY(&r->watches))
        loop_timer_set(a->loop, &r->marks_timer, loop_now_ns(a->loop) + MARKS_CHECK_NS);
}

void api_watch_marks(struct api *a, struct grpc_call *call, struct slice message)
{
    struct marks_watch *w;

    if (!decode(a, call, message)) {
        arena_reset(&a->arena);
        return;
    }
    arena_reset(&a->arena);
    if (TAILQ_EMPTY(&a->relay->watches))
        loop_timer_set(a->loop, &a->relay->marks_timer, loop_now_ns(a->loop) + MARKS_CHECK_NS);
    w = mem_alloc(sizeof *w);
    *w = (struct marks_watch){.pending = {marks_watch_free}, .call = call};
    grpc_call_set_data(call, w);
    update_marks(a);
    send_marks(a->relay, w);
}

void api_relay_init(struct api *a)
{
    a->relay = mem_zero(sizeof *a->relay);
    a->relay->start_ns = clock_monotonic_ns();
    TAILQ_INIT(&a->relay->requests);
    TAILQ_INIT(&a->relay->polls);
    TAILQ_INIT(&a->relay->watches);
    raftfs__cluster_marks__init(&a->relay->marks);
    loop_timer_init(&a->relay->marks_timer, on_marks_timer, a);
    a->relay->last_id = rng_seed_from_system() / 2; /* a response from before a restart must not match a new request */
}

/* The grpc_server has canceled all calls by now. */
void api_relay_fini(struct api *a)
{
    loop_timer_cancel(a->loop, &a->relay->marks_timer);
    buf_fini(&a->relay->removed.ids);
    free(a->relay);
}
