/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/generator/session.h"

#include "common/log.h"
#include "net/grpc/grpc_text.h"
#include "net/tls/digest.h"
#include "proto/wire.h"
#include "raftd/api/api.h"
#include "raftd/api/core/context.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/state/commands/command_table.h"
#include "tests/fuzz/member.h"
#include "tests/generator/caller.h"
#include "tests/generator/generator.h"
#include "tests/generator/oracle.h"
#include "tests/generator/replica.h"
#include "tests/unit/temp_dir.h"

#define TICK_NS (100 * NS_PER_MS)
#define WALL_NS 1000000000000000000
#define COMMAND_EXTRA_BYTES 128u /* by which a log entry may exceed a request */
#define SETTLE_TURNS_MAX 20000
#define RESPONSE_TICKS_MAX 100
#define TURNS_PER_ROLLBACK 12

struct session {
    struct fuzz_member member; /* first: the node's callbacks get its address */
    struct choices *choices;
    struct session_totals *totals;
    struct oracle oracle;
    struct replica replica;
    struct generator generator;
    struct arena arena;          /* of the current request */
    struct node_options options; /* the fields that draw_options sets */
    char dir[120], store_dir[140];
    struct disk *disk;
    struct mvcc_seal *seal;
    struct loop *loop;
    struct api *api;
    struct grpc_server *server;
    struct caller caller;
    raft_index checked; /* the last entry that the oracle has seen */
    bool traces;
};

static int64_t now_ns;

int64_t __wrap_clock_monotonic_ns(void);
int64_t __wrap_clock_monotonic_ns(void)
{
    return now_ns;
}

static const struct state *state_of(const struct session *s)
{
    return node_state(s->member.node);
}

/* ---- the member's callbacks ---- */

static int64_t wall_ns(void *arg)
{
    (void)arg;
    return WALL_NS + now_ns;
}

static void on_seal(void *arg, struct mvcc_seal *seal)
{
    ((struct session *)arg)->seal = seal;
}

static void on_applied(void *arg)
{
    struct session *s = arg;

    if (s->api)
        api_on_applied(s->api);
}

static void on_members(void *arg)
{
    struct session *s = arg;

    if (s->api)
        api_on_members(s->api);
}

static void on_logged(void *arg, struct raft_entry *const *entries, size_t count)
{
    struct session *s = arg;

    for (size_t i = 0; i < count; i++) {
        if (entries[i]->type != RAFT_ENTRY_CONF && entries[i]->len > s->options.bounds.command_bytes_max)
            oracle_fail("limits: entry %llu has %u bytes", (unsigned long long)entries[i]->index, entries[i]->len);
        replica_append(&s->replica, entries[i]);
    }
    if (s->api)
        api_on_logged(s->api, entries, count);
}

static void on_apply_step(void *arg, const struct node_apply_step *step)
{
    struct session *s = arg;
    const struct command *c = step->command;
    struct principal who = {0};

    if (step->index <= s->checked)
        return;
    if (!step->is_last) {
        if (step->index % 4 == 0) /* a sample, because a command can take hundreds of steps */
            oracle_check_state(&s->oracle, state_of(s));
        return;
    }
    (void)principal_decode(c->principal, &who);
    if (s->traces)
        fprintf(stderr, "  entry %llu, revision %lld, kind %u%s: %s\n    %s\n", (unsigned long long)step->index,
                (long long)mvcc_revision(s->member.store), c->kind, who.rollback_rev ? " (rollback)" : "", status_name(step->status),
                oracle_quote(c->payload));
    s->checked = step->index;
    oracle_check_entry(&s->oracle, state_of(s), c, step->status);
    if (replica_apply(&s->replica, step->index) != step->status)
        oracle_fail("replicas: entry %llu has another result on the second replica", (unsigned long long)step->index);
    if (step->status == ST_OK && state_of(s)->members.level == LEVEL_NOW) {
        s->totals->accepted[c->kind]++;
        s->totals->rollbacks += who.rollback_rev != 0;
    }
}

/* ---- running the member ---- */

static void configure(void *arg, struct node_options *o)
{
    const struct node_options *drawn = &((struct session *)arg)->options;

    o->bounds = drawn->bounds;
    o->limits = drawn->limits;
    o->slice_keys = drawn->slice_keys;
    o->quota_bytes = drawn->quota_bytes;
    o->index_bytes_max = drawn->index_bytes_max;
    o->command_memory_bytes = drawn->command_memory_bytes;
    o->store_options.cache_bits = 4;
    o->learners_max = 2;
    o->strict_reconfig_check = drawn->strict_reconfig_check;
    o->tick_ns = TICK_NS;
    o->now_ns = now_ns;
    o->wall_ns_fn = wall_ns;
    o->stopwatch_ns_fn = __wrap_clock_monotonic_ns;
    o->seal_fn = on_seal;
    o->logged_fn = on_logged;
    o->apply_step_fn = on_apply_step;
}

/* Returns whether anything happened. */
static bool take_turn(struct session *s)
{
    struct node *n = s->member.node;
    raft_index last = s->replica.last;
    struct mvcc_seal *seal = s->seal;
    struct error error = {0};

    s->seal = NULL;
    if (seal)
        node_on_seal_written(n, seal, mvcc_seal_write(seal, &error), &error);
    loop_run_once(s->loop, 0);
    node_tick(n, now_ns);
    fuzz_member_run(&s->member);
    loop_run_once(s->loop, 0);
    return caller_exchange(&s->caller) || s->seal || s->replica.last > last || node_has_pending_work(n) || state_is_applying(state_of(s));
}

static void settle(struct session *s)
{
    for (unsigned turns = 0; take_turn(s); turns++)
        if (turns == SETTLE_TURNS_MAX)
            oracle_fail("progress: the member never becomes idle");
}

static void pass_time(struct session *s, int64_t duration_ns)
{
    if (s->traces)
        fprintf(stderr, "%lld ms pass\n", (long long)(duration_ns / NS_PER_MS));
    now_ns += duration_ns;
    settle(s);
}

static void start_member(struct session *s)
{
    struct grpc_server_options o = {.message_bytes_max = REQUEST_BYTES_MAX, .conns_max = 4, .expect_fn = api_expect};

    s->member = (struct fuzz_member){.events = {.applied_fn = on_applied, .members_fn = on_members, .configure_fn = configure, .arg = s}};
    fuzz_member_open(&s->member, s->disk, s->store_dir);
    s->member.node->options.catch_up = CATCH_UP_DONE; /* the member publishes only what the generator draws */
    o.loop = s->loop = loop_new();
    o.service_arg = s->api = api_new(s->loop, s->member.node);
    o.methods = api_methods(&o.method_count);
    INVARIANT(o.method_count == generator_method_count());
    api_set_proof(s->api, &(struct api_proof){.bcrypt_cost = BCRYPT_COST_MIN});
    api_on_leader(s->api, 1);
    s->server = grpc_server_new(&o);
    api_set_server(s->api, s->server);
    caller_open(&s->caller, s->server);
    settle(s);
}

/* Ending a call can propose a command, such as the release of a lock. */
static void reconnect(struct session *s)
{
    caller_close(&s->caller);
    caller_open(&s->caller, s->server);
    settle(s);
}

static void stop_member(struct session *s)
{
    reconnect(s);
    caller_close(&s->caller);
    grpc_server_free(s->server);
    api_free(s->api);
    s->api = NULL;
    fuzz_member_close(&s->member);
    loop_free(s->loop);
}

/* Generated membership changes can add a voter, which never responds. */
static bool has_quorum(const struct session *s)
{
    const struct raft_conf *conf = &state_of(s)->members.conf;

    return conf->voter_count == 1 && conf->voters[0] == 1 && !raft_conf_is_joint(conf);
}

/* ---- three ways into the log ---- */

static struct model_command command_of(const struct session *s, const struct request *r)
{
    bool is_named = r->user && auth_is_on(&state_of(s)->auth);

    return (struct model_command){
        .kind = r->kind, .payload = r->payload, .is_from_member = !r->user, .user = slice_of_text(is_named ? r->user : "")};
}

static struct principal principal_of(const struct session *s, const struct model_command *c)
{
    return (struct principal){.place = PLACE_UNIX, .user = c->user, .auth_revision = c->user.len ? auth_revision(&state_of(s)->auth) : 0};
}

/* Hashing a password for each request would take most of the time, so the member gets the token directly. */
static void log_in(struct session *s, struct slice user, char ret_token[TOKEN_BYTES_MAX])
{
    uint8_t digest[TOKEN_DIGEST_BYTES];
    char letters[TOKEN_LETTERS];

    memset(letters, 'A', sizeof letters);
    memcpy(letters, user.data, user.len);
    token_format(letters, 1, ret_token);
    digest_sha256(slice_of(letters, sizeof letters), digest);
    tokens_add(node_tokens(s->member.node), digest, user, now_ns);
}

static void check_response(struct session *s, const struct request *r, const struct model_command *c)
{
    enum status st = caller_status(&s->caller);
    const char *wrong = NULL;

    if (st == ST_OK && strcmp(r->path, "/etcdserverpb.KV/Range") == 0)
        wrong = model_check_range(&s->oracle.model, c->user, r->payload, slice_behind(buf_slice(&s->caller.response), GRPC_FRAME_BYTES),
                                  &s->arena);
    if (wrong)
        oracle_fail("reads: a range succeeds, but %s", wrong);
    if (st != ST_OK && r->kind)
        oracle_check_refusal(&s->oracle, state_of(s), c, st);
}

static void call(struct session *s, const struct request *r)
{
    struct model_command c = command_of(s, r);
    raft_index last = s->replica.last;
    char token[TOKEN_BYTES_MAX];

    if (c.user.len)
        log_in(s, c.user, token);
    caller_start(&s->caller, r->path, c.user.len ? token : NULL, r->payload, !r->kind && strstr(r->path, "/Watch"));
    caller_exchange(&s->caller);
    settle(s);
    for (unsigned i = 0; r->kind && !s->caller.has_ended && i < RESPONSE_TICKS_MAX; i++)
        pass_time(s, TICK_NS);
    if (s->traces)
        fprintf(stderr, "  response: %s\n", s->caller.has_ended ? status_name(caller_status(&s->caller)) : "none yet");
    if (r->kind && !s->caller.has_ended)
        oracle_fail("progress: a write gets no response");
    if (s->caller.has_ended && s->replica.last == last)
        check_response(s, r, &c);
}

static void on_done(void *arg, enum status st, struct slice response)
{
    (void)arg;
    INVARIANT(st == ST_OK || !response.len);
}

/* This skips the checks of the API and of the proposer, as a member with an older program or with other limits would. */
static void append(struct session *s, const struct request *r)
{
    unsigned level = state_of(s)->members.level;
    struct model_command c = command_of(s, r);
    struct principal who = principal_of(s, &c);
    uint8_t principal[PRINCIPAL_BYTES_MAX];
    struct command header = {.kind = r->kind,
                             .level = level && choose_chance(s->choices, 30) ? COMMAND_PRINCIPAL_LEVEL : level,
                             .origin = 2,
                             .time_ns = wall_ns(NULL),
                             .memory_kib = UINT32_MAX,
                             .disk_kib = UINT32_MAX,
                             .ceilings = {UINT64_MAX, UINT64_MAX}};
    struct raft_entry *e;

    if (s->oracle.limits.has_budgets && choose_chance(s->choices, 50)) {
        header.quota_log2 = 10 + (unsigned)choose_below(s->choices, 5);
        header.memory_kib = (uint32_t)choose_below(s->choices, 3);
        header.disk_kib = (uint32_t)choose_below(s->choices, 3);
    }
    header.principal = slice_of(principal, header.level ? principal_encode(r->user ? &who : NULL, principal) : 0);
    e = command_new(&header, r->payload.len);
    put_bytes(command_payload_room(e), r->payload.data, r->payload.len);
    if (r->kind != COMMAND_LEVEL && choose_chance(s->choices, 2)) { /* no command any more */
        e->data[0] += choose_chance(s->choices, 50);
        e->len = e->data[0] == COMMAND_FORMAT ? (uint32_t)choose_below(s->choices, e->len - r->payload.len) : e->len;
    }
    if (e->len <= s->options.bounds.command_bytes_max)
        INVARIANT(raft_propose(s->member.node->raft, &e, 1) == ST_OK);
    raft_entry_unref(e);
    settle(s);
}

/* The member proposes no write below LEVEL_MIN, so such a session appends them as an earlier release has. */
static bool is_replaying(const struct session *s)
{
    return state_of(s)->members.level < LEVEL_MIN;
}

/* This skips the checks of the API. */
static void propose(struct session *s, const struct request *r)
{
    struct model_command c = command_of(s, r);
    struct principal who = principal_of(s, &c);
    enum status st;

    if (is_replaying(s) && r->kind != COMMAND_LEVEL) {
        append(s, r);
        return;
    }
    st = node_propose(s->member.node, r->user ? &who : NULL, r->kind, r->payload, INT64_MAX, on_done, NULL, NULL);
    if (s->traces)
        fprintf(stderr, "  proposal: %s\n", status_name(st));
    if (st != ST_OK)
        oracle_check_refusal(&s->oracle, state_of(s), &c, st);
    settle(s);
}

/* ---- steps ---- */

static struct generator *prepare_generator(struct session *s)
{
    arena_reset(&s->arena);
    s->generator.state = state_of(s);
    s->generator.keys = s->oracle.model.now.keys;
    return &s->generator;
}

static void send_request(struct session *s, struct request r, void (*send_fn)(struct session *s, const struct request *r))
{
    if (r.kind != COMMAND_LEVEL && choose_chance(s->choices, 3))
        r.payload = generate_damage(&s->generator, r.payload);
    if (s->traces)
        fprintf(stderr, "%s %u by %s: %s\n", r.path ? r.path : "command", r.kind, r.user ? r.user : "a member", oracle_quote(r.payload));
    s->totals->requests++;
    send_fn(s, &r);
}

static void step_propose(struct session *s)
{
    send_request(s, generate_command(prepare_generator(s)), propose);
}

static void step_append(struct session *s)
{
    send_request(s, generate_command(prepare_generator(s)), append);
}

static void step_call(struct session *s)
{
    if (is_replaying(s))
        step_append(s);
    else
        send_request(s, generate_call(prepare_generator(s)), call);
}

static void step_wait(struct session *s)
{
    static const int64_t seconds[] = {1, 1, 1, 2, 2, 3, 3, 59, 400};

    pass_time(s, CHOOSE(s->choices, seconds) * NS_PER_S);
    for (unsigned i = 0; i < 3; i++) /* a rollback takes up to three attempts */
        pass_time(s, TICK_NS);
}

static void step_setup(struct session *s)
{
    struct request r;

    for (unsigned i = 0; generate_setup(prepare_generator(s), i, &r); i++)
        propose(s, &r);
}

/* A user publishes, others go on writing, and the user is removed before the deadline. Its rollbacks may then only restore. */
static void step_remove_user(struct session *s)
{
    struct request removal = {.kind = COMMAND_USER_DELETE, .user = AUTH_ROOT, .payload = BYTES("\n\4temp")};

    send_request(s, generate_publication(prepare_generator(s), "temp"), propose);
    for (size_t left = choose_below(s->choices, 4); left; left--)
        step_propose(s);
    propose(s, &removal);
    step_wait(s);
    step_setup(s);
}

static void step_flush(struct session *s)
{
    s->member.node->disk->checkpoint.is_requested = true;
    settle(s);
    oracle_check_state(&s->oracle, state_of(s));
}

static void step_restart(struct session *s)
{
    if (s->traces)
        fprintf(stderr, "restart\n");
    stop_member(s);
    start_member(s);
    oracle_check_state(&s->oracle, state_of(s));
}

/* state_encode would add the start of the term, which a restored member does not know. */
static void encode_metadata(const struct state *state, struct buf *out)
{
    members_encode(&state->members, out);
    auth_encode(&state->auth, out);
    wire_uint(out, 1, state->leases.bytes);
}

static void compare_replica(struct session *s)
{
    struct buf metadata[2] = {{0}};
    uint32_t hashes[2];

    replica_apply(&s->replica, mvcc_applied_index(s->member.store));
    oracle_check_state(&s->oracle, &s->replica.state);
    INVARIANT(mvcc_hash(s->member.store, 0, &hashes[0]) == ST_OK && mvcc_hash(s->replica.state.store, 0, &hashes[1]) == ST_OK);
    encode_metadata(state_of(s), &metadata[0]);
    encode_metadata(&s->replica.state, &metadata[1]);
    if (hashes[0] != hashes[1] || !slice_equal(buf_slice(&metadata[0]), buf_slice(&metadata[1])))
        oracle_fail("replicas: their %s differ", hashes[0] != hashes[1] ? "histories" : "members, users or lease counts");
    buf_fini(&metadata[0]);
    buf_fini(&metadata[1]);
}

static void step_snapshot(struct session *s)
{
    replica_reinstall(&s->replica);
    compare_replica(s);
}

static void raise_version(struct session *s, unsigned level)
{
    struct buf b = {0};

    wire_uint(&b, 1, level);
    wire_uint(&b, 2, s->replica.last);
    propose(s, &(struct request){.kind = COMMAND_LEVEL, .payload = buf_slice(&b)});
    buf_fini(&b);
}

static void step_upgrade(struct session *s)
{
    if (state_of(s)->members.level == LEVEL_NOW)
        return;
    raise_version(s, LEVEL_NOW);
    step_setup(s);
}

static void take_step(struct session *s)
{
    static const struct {
        unsigned weight; /* of 256 */
        void (*fn)(struct session *s);
    } steps[] = {{140, step_call}, {50, step_propose}, {44, step_append}, {5, step_wait},     {4, step_remove_user}, {2, step_setup},
                 {3, step_flush},  {2, step_restart},  {2, reconnect},    {2, step_snapshot}, {2, step_upgrade}};
    size_t i = 0;

    for (unsigned left = choose_byte(s->choices); left >= steps[i].weight; i++)
        left -= steps[i].weight;
    steps[i].fn(s);
}

/* ---- a session ---- */

static const struct record *find_due_rollback(struct session *s)
{
    FOR_EACH_RECORD (r, s->oracle.model.now.keys) {
        int64_t seconds = model_pending_seconds(r->key, &s->arena);

        if (seconds && seconds <= CONFINED_TTL_MAX_S)
            return r;
    }
    return NULL;
}

/* Whatever a pending key holds, the leader must get rid of it. A key from an older cluster version can be too long for any command. */
static void finish_rollbacks(struct session *s)
{
    const struct members *m = &state_of(s)->members;
    size_t turns = TURNS_PER_ROLLBACK * (s->oracle.model.now.keys.count + 1);
    const struct record *due;

    if (is_replaying(s) || members_is_corrupt(m) || s->oracle.limits.has_budgets)
        return;
    while ((due = find_due_rollback(s)) && turns--)
        pass_time(s, NS_PER_S);
    if (due)
        oracle_fail("progress: the rollback of %s stays pending", oracle_quote(due->key));
}

static struct oracle_limits draw_options(struct session *s)
{
    static const size_t record_bytes[] = {400, 200, 120};
    static const unsigned slice_keys[] = {MOVE_SLICE_KEYS, 1, 2, 5}, txn_ops[] = {20, 20, 4};
    struct node_options *o = &s->options;
    bool has_budgets = choose_chance(s->choices, 15);

    o->bounds = NODE_BOUNDS;
    o->limits = KV_LIMITS;
    o->bounds.record_bytes_max = CHOOSE(s->choices, record_bytes);
    o->limits.request_bytes_max = o->bounds.record_bytes_max * (choose_chance(s->choices, 40) ? 3 : 5) / 2;
    o->bounds.command_bytes_max = o->limits.request_bytes_max + COMMAND_EXTRA_BYTES;
    o->limits.txn_ops_max = CHOOSE(s->choices, txn_ops);
    o->slice_keys = CHOOSE(s->choices, slice_keys);
    o->strict_reconfig_check = choose_chance(s->choices, 50);
    if (has_budgets) {
        o->command_memory_bytes = 1024 * choose_below(s->choices, 3);
        o->index_bytes_max = 8192 * choose_below(s->choices, 4);
        o->quota_bytes = 16384 * choose_below(s->choices, 4);
    }
    return (struct oracle_limits){o->bounds.record_bytes_max, o->limits.request_bytes_max, o->limits.txn_ops_max, has_budgets};
}

static void session_open(struct session *s)
{
    static const unsigned old_levels[] = {LEVEL_0_7, LEVEL_0_6, LEVEL_0_5, LEVEL_0_4, LEVEL_0_3, LEVEL_0_2, 0};
    struct oracle_limits limits = draw_options(s);

    now_ns = NS_PER_S;
    INVARIANT(temp_dir_make(s->dir, sizeof s->dir, "requests"));
    snprintf(s->store_dir, sizeof s->store_dir, "%s/store", s->dir);
    s->disk = memory_disk_new();
    arena_init(&s->arena);
    s->generator = (struct generator){.choices = s->choices,
                                      .arena = &s->arena,
                                      .record_bytes_max = limits.record_bytes_max,
                                      .request_bytes_max = limits.request_bytes_max,
                                      .txn_ops_max = limits.txn_ops_max};
    oracle_init(&s->oracle, &limits);
    replica_open(&s->replica, s->dir, limits.record_bytes_max, s->options.slice_keys == 1 ? MOVE_SLICE_KEYS : 1);
    start_member(s);
    raise_version(s, choose_chance(s->choices, 25) ? CHOOSE(s->choices, old_levels) : LEVEL_NOW);
    step_setup(s);
}

void session_run(struct choices *choices, unsigned steps_max, struct session_totals *totals)
{
    struct session s = {.choices = choices, .totals = totals, .traces = getenv("RAFTFS_TRACE") != NULL};

    log_set_level(LOG_ERROR);
    session_open(&s);
    for (unsigned i = 0; i < steps_max && !choices_are_used_up(choices) && has_quorum(&s); i++)
        take_step(&s);
    if (has_quorum(&s))
        finish_rollbacks(&s);
    compare_replica(&s);
    stop_member(&s);
    replica_close(&s.replica);
    oracle_fini(&s.oracle);
    arena_fini(&s.arena);
    s.disk->ops->free(s.disk);
    temp_dir_remove(s.dir);
}
