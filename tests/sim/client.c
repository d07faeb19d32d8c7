/* SPDX-License-Identifier: Apache-2.0 */
/* What clients ask, and what they are told. */
#include <string.h>

#include "auth/auth.h"
#include "raftd/node/internal.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/kv/kv.h"
#include "tests/sim/ask.h"
#include "tests/sim/run.h"

#define LOOKS_BACK 10 /* revisions */

int64_t client_deadline_ns(const struct sim_member *m)
{
    return member_now(m) + REQUEST_TICKS * m->world->tick_ns;
}

struct principal client_prepare(const struct sim_member *m, unsigned number, struct op *op)
{
    static const char *const names[] = {[USER_ROOT] = AUTH_ROOT, [USER_CHANGING] = "u", [USER_UNKNOWN] = "x"};
    struct principal who = {.place = PLACE_IPV4, .address = {10}, .port = (uint16_t)number};

    op->auth_revision = auth_revision(node_auth(m->node));
    op->had_small_index = m->node->options.index_bytes_max != 0;
    op->memory_bytes = m->command_memory_bytes;
    op->is_anonymous = op->auth_revision == 1; /* the member knows no user yet */
    if (!op->is_anonymous) {
        who.user = slice_of_text(names[op->user]);
        who.auth_revision = op->auth_revision;
    }
    return who;
}

enum op_user client_draw_user(struct run *run)
{
    static const enum op_user users[] = {USER_ROOT, USER_ROOT, USER_ROOT, USER_ROOT, USER_ROOT, USER_CHANGING, USER_CHANGING, USER_UNKNOWN};

    return run->has_users && !run->deadline_ns ? world_pick(&run->world, users) : USER_ROOT;
}

static void next_op(void *arg, uint64_t unused);

static void finish(struct client *c, enum status st)
{
    struct run *run = c->run;
    const struct op *op = &run->cluster.history.ops[c->op];
    enum op_state state = client_state_of(c->member, op, st);

    world_trace(&run->world, "  client %u on %u: op %zu kind %d key %u rev %lld: %s", c->number, c->member->number, c->op, (int)op->kind,
                op->key, (long long)op->rev, status_text(st));
    history_end(&run->cluster.history, c->op, state);
    SIM_COUNT(REPLICA_OPERATIONS, state == OP_DONE && op->kind <= OP_READ && node_is_replica(c->member->node));
    if (c->decoded)
        protobuf_c_message_free_unpacked(c->decoded, NULL);
    c->decoded = NULL;
    c->request = NULL;
    c->waiting = false;
    c->status = st;
    if (!run->deadline_ns)
        world_within(&run->world, run->think_ns, &run->world.phase, next_op, c, 0);
}

/* Returns whether the member had a full disk, or knows an alarm. A leader can reject a renewal before it has raised its alarm. */
static bool may_lack_space(const struct sim_member *m, const struct op *op)
{
    bool may = m->process.had_full_disk;

    for (const struct sim_member *other = m->cluster->members; other < m->cluster->members + m->cluster->count; other++) {
        const struct member *row = members_look_up(node_members(m->node), other->number + 1);
        may |= (row && row->no_space) || (op->is_renewal && other->had_full_disk);
    }
    return may;
}

/* The only permission of the only role covers the clients' keys, and not the directory of the commits (operator.c). */
static bool is_permitted(const struct sim_member *m, const struct op *op)
{
    const struct auth *auth = node_auth(m->node);
    const struct auth_user *user = auth_find_user(auth, slice_of_text("u"));
    const struct auth_role *role = auth_find_role(auth, slice_of_text("r"));

    return !auth_is_on(auth) || op->user == USER_ROOT ||
           (op->user == USER_CHANGING && op->kind != OP_COMMIT && user && user->role_count && role && role->count);
}

/* Returns whether the run has given the member a reason for that rejection. */
static bool has_cause(const struct sim_member *m, const struct op *op, enum status st)
{
    const struct auth *auth = node_auth(m->node);

    switch (st) {
    case ST_TOO_MANY_REQUESTS: /* any queue can be full; the check of progress needs it to drain */
    case ST_CORRUPT:           /* rules_on_corruption */
        return true;
    case ST_COMPACTED: /* check_compacted */
        return op->kind == OP_READ_PAST || op->kind == OP_WATCH;
    case ST_USER_EMPTY:
        return auth_is_on(auth) && op->is_anonymous;
    case ST_AUTH_OLD_REVISION:
        return auth_is_on(auth) && auth_revision(auth) > op->auth_revision;
    case ST_PERMISSION_DENIED:
        return !is_permitted(m, op);
    case ST_NO_SPACE:
        return may_lack_space(m, op);
    case ST_INDEX_FULL:
        return op->had_small_index || m->node->options.index_bytes_max;
    default:
        return st == ST_CORRUPT_CLUSTER && m->cluster->rules.diverged;
    }
}

enum op_state client_state_of(const struct sim_member *m, const struct op *op, enum status st)
{
    SIM_CHECK(st != ST_OK || is_permitted(m, op), "permissions: member %u accepts a write of a user without the right", m->number);
    SIM_COUNT(DENIED, st == ST_PERMISSION_DENIED);
    SIM_COUNT(NO_SPACE, st == ST_NO_SPACE);
    SIM_COUNT(INDEX_FULL, st == ST_INDEX_FULL);
    if (st == ST_CORRUPT || st == ST_ANSWER_UNREADABLE)
        rules_on_corruption(m, status_text(st));
    if (st == ST_OK)
        return OP_DONE;
    if (st == ST_TIMEOUT || st == ST_TIMEOUT_LEADER_FAIL || st == ST_STOPPED || st == ST_ANSWER_UNREADABLE)
        return OP_UNKNOWN;
    SIM_CHECK(has_cause(m, op, st), "unprovoked error: member %u responds: %s", m->number, status_text(st));
    return OP_REFUSED;
}

/* A member refuses what it has compacted. It may refuse what only another has: after a restart, its files can be ahead of its log. */
static void check_compacted(const struct client *c, mvcc_rev rev, enum status st)
{
    mvcc_rev here = mvcc_compact_revision(c->member->store), anywhere = c->run->cluster.rules.compacted;

    SIM_CHECK(st == ST_COMPACTED ? rev && rev < anywhere : st != ST_OK || !rev || rev >= here,
              "compaction: member %u is compacted up to %lld, and responds for revision %lld: %s", c->member->number, (long long)here,
              (long long)rev, status_text(st));
}

/* The store as it is on that member now. Damage is found and refused, never answered. */
static enum status read_here(struct client *c, struct op *op)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RangeResponse *r;
    char from[] = "k", to[] = "l";
    struct kv_header h;
    struct buf out = {0};
    enum status st;

    request.key = (ProtobufCBinaryData){1, (uint8_t *)from};
    request.range_end = (ProtobufCBinaryData){1, (uint8_t *)to};
    request.revision = op->kind == OP_READ_PAST ? op->expected : 0;
    node_get_header(c->member->node, &h);
    st = kv_range(c->member->store, &h, &request, &out);
    check_compacted(c, request.revision, st);
    if (st != ST_OK) {
        buf_fini(&out);
        return st;
    }
    r = etcdserverpb__range_response__unpack(NULL, buf_len(&out), out.data + out.start);
    SIM_ASSERT(r && r->header && (size_t)r->count == r->n_kvs, "responses: a range response is invalid");
    op->rev = r->header->revision;
    ask_take_kvs(&c->run->cluster.history, op, r->n_kvs, r->kvs);
    if (op->kind == OP_READ_PAST)
        op->rev = op->expected;
    else
        memcpy(c->last_rev, op->seen_rev, sizeof c->last_rev);
    etcdserverpb__range_response__free_unpacked(r, NULL);
    buf_fini(&out);
    return ST_OK;
}

/* Reads the changes from some revision that is not compacted to the newest one. */
static enum status watch_here(struct client *c, struct op *op)
{
    struct mvcc *store = c->member->store;
    enum status st;

    op->rev = mvcc_revision(store);
    if (op->expected < mvcc_compact_revision(store))
        op->expected = mvcc_compact_revision(store);
    st = sim_changes(store, op->expected, op->rev, &op->changes);
    check_compacted(c, op->expected, st);
    return st;
}

/* What needs nobody else. */
static enum status look_here(struct client *c, struct op *op)
{
    mvcc_rev newest = mvcc_revision(c->member->store);

    if (op->kind == OP_READ_LOCAL)
        return read_here(c, op);
    op->expected = world_between(&c->run->world, newest > LOOKS_BACK ? newest - LOOKS_BACK : 1, newest);
    return op->kind == OP_WATCH ? watch_here(c, op) : read_here(c, op);
}

static void on_read(void *arg, enum status st, struct slice answer)
{
    struct client *c = arg;

    (void)answer;
    finish(c, st == ST_OK ? read_here(c, &c->run->cluster.history.ops[c->op]) : st);
}

static void on_written(void *arg, enum status st, struct slice answer)
{
    struct client *c = arg;
    struct op *op = &c->run->cluster.history.ops[c->op];

    if (st == ST_OK) {
        rules_on_acknowledged(c->member);
        op->succeeded = true;
        ask_take_answer(&c->run->cluster.history, op, answer);
        c->last_rev[op->key] = op->deleted ? 0 : op->rev;
        if (op->kind == OP_NESTED)
            memcpy(c->last_rev, op->seen_rev, sizeof c->last_rev);
    }
    finish(c, st);
}

static void check_admission(const struct client *c)
{
    unsigned requests = 0;
    size_t bytes = 0;

    for (const struct client *other = c->run->clients; other < c->run->clients + CLIENTS; other++)
        if (other != c && other->waiting && other->member == c->member) {
            requests++;
            bytes += other->write_bytes;
        }
    rules_on_accepted(c->member, requests, bytes);
}

/* Like raftd's API, it often passes the decoded request too. The proposer then applies that, and the other members the log's bytes. */
static enum status propose(struct client *c, struct op *op, int64_t deadline_ns)
{
    struct proposal p = {.lasts = world_chance(&c->run->world, 500)};
    struct buf b = ask_request(&c->run->cluster.history, op, &p.kind);
    struct principal who;
    enum status st;

    op->user = client_draw_user(c->run);
    who = client_prepare(c->member, c->number, op);
    p.payload = buf_slice(&b);
    c->write_bytes = p.payload.len;
    if (p.lasts)
        p.request = c->decoded = protobuf_c_message_unpack(command_row_of(p.kind)->request, NULL, p.payload.len, p.payload.data);
    st = node_submit_proposal(c->member->node, &who, &p, deadline_ns, on_written, c, &c->request);
    buf_fini(&b);
    if (st == ST_OK)
        check_admission(c);
    return st;
}

void client_begin(struct client *c, struct sim_member *m, enum op_kind kind)
{
    struct history *h = &m->cluster->history;
    struct world *w = m->world;
    int64_t deadline_ns = member_now(m) + world_between(w, 1, REQUEST_TICKS) * w->tick_ns;
    struct op *op;
    enum status st;

    c->op = history_begin(h, kind);
    c->member = m;
    c->waiting = true;
    c->write_bytes = 0;
    op = &h->ops[c->op];
    op->key = (unsigned)rng_below(&w->rng, SIM_KEYS);
    op->other = kind == OP_DELETE_RANGE ? op->key + 1 + (unsigned)rng_below(&w->rng, SIM_KEYS - op->key) : (op->key + 1) % SIM_KEYS;
    op->expected = c->last_rev[op->key];
    op->expected_other = c->last_rev[op->other % SIM_KEYS];
    op->patches = op->id % 3;
    op->splits = op->id % 3 == 1;
    if (kind > OP_READ)
        st = look_here(c, op);
    else
        st = kind == OP_READ ? node_read(m->node, deadline_ns, on_read, c, &c->request) : propose(c, op, deadline_ns);
    if (st != ST_OK || kind > OP_READ)
        finish(c, st);
    member_run(m);
}

static void next_op(void *arg, uint64_t unused)
{
    static const enum op_kind kinds[] = {OP_PUT,         OP_PUT,      OP_PUT,        OP_DELETE,    OP_DELETE_RANGE, OP_COMPARE_PUT,
                                         OP_COMPARE_PUT, OP_PUT_PAIR, OP_NESTED,     OP_NESTED,    OP_READ,         OP_READ,
                                         OP_READ,        OP_READ,     OP_READ_LOCAL, OP_READ_PAST, OP_WATCH};
    struct client *c = arg;
    struct world *w = &c->run->world;
    struct sim_member *m = cluster_draw(&c->run->cluster), *leader = cluster_leader(m->cluster, m->number);

    if (c->waiting)
        return;
    if (leader && world_chance(w, 300))
        m = leader;
    if (!member_is_awake(m)) {
        world_after(w, c->run->think_ns / 3, &w->phase, next_op, c, unused);
        return;
    }
    client_begin(c, m, world_pick(w, kinds));
    if (c->request && world_chance(w, 20)) {
        node_cancel(m->node, c->request);
        finish(c, ST_TIMEOUT);
    }
}

void clients_start(struct run *run)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        run->clients[i].run = run;
        run->clients[i].number = i;
        world_after(&run->world, 0, &run->world.phase, next_op, &run->clients[i], 0);
    }
}
