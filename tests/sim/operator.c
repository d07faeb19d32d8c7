/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The operator: repairs and replaces members, changes users, compacts, and makes other administrative requests. It retries nothing,
 * but looks at the cluster again in its next round.
 */
#include <stdio.h>

#include "auth/auth.h"
#include "common/clock.h"
#include "proto/wire.h"
#include "tests/sim/run.h"

#define ROUND_TICKS 10
#define USER_PAUSE_NS (300 * NS_PER_MS)
#define COMPACTION_PAUSE_TICKS 100
#define GENERATOR_PAUSE_TICKS 40
#define REVISIONS_KEPT 20 /* at most, by a compaction */

#define BYTES(text)                                                                                                                        \
    {                                                                                                                                      \
        (const uint8_t *)(text), sizeof(text) - 1                                                                                          \
    }

/* ---- requests ---- */

static void ignore(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)st;
    (void)answer;
}

static struct principal operator_principal(const struct sim_member *m)
{
    return (struct principal){.user = slice_of_text(AUTH_ROOT), .auth_revision = auth_revision(node_auth(m->node))};
}

static void operator_propose(struct sim_member *m, enum command_kind kind, struct slice payload)
{
    struct principal root = operator_principal(m);

    if (node_propose(m->node, &root, kind, payload, client_deadline_ns(m), ignore, NULL, NULL) == ST_OK)
        member_run(m);
}

void operator_compact(struct sim_member *m, int64_t kept)
{
    struct buf request = {0};
    mvcc_rev rev = mvcc_revision(m->store) - kept;

    if (rev > m->cluster->rules.compactable)
        m->cluster->rules.compactable = rev;
    wire_int(&request, 1, rev);
    operator_propose(m, COMMAND_COMPACT, buf_slice(&request));
    buf_fini(&request);
}

static void on_members_changed(void *arg, enum status st, struct slice answer)
{
    struct run *run = arg;

    (void)answer;
    SIM_COUNT(DENIED_CHANGES, st == ST_PERMISSION_DENIED);
    if (st == ST_PERMISSION_DENIED && !run->deadline_ns && world_chance(&run->world, 200))
        faults_aim_alone(run);
}

static void change_members_as(struct run *run, struct sim_member *m, const struct principal *who, enum member_change_kind kind,
                              unsigned number)
{
    char url[40], *urls[] = {url};
    struct member_change change = {
        .kind = kind, .id = number + 1, .peer_urls = urls, .peer_url_count = kind != MEMBER_REMOVE && kind != MEMBER_PROMOTE};

    snprintf(url, sizeof url, "http://a.member:%u", (unsigned)world_between(m->world, 1000, 1999));
    if (number >= run->cluster.founders && !run->cluster.members[number].requested)
        run->cluster.members[number].requested_rev = run->cluster.history.heard;
    run->cluster.members[number].requested |= 1u << kind;
    if (kind != MEMBER_ADD_REPLICA)
        run->changed_ns = m->world->now_ns;
    world_trace(m->world, "%u is asked for change %d of member %u", m->number, (int)kind, number);
    if (node_change_members(m->node, who, &change, client_deadline_ns(m), on_members_changed, run, NULL) == ST_OK)
        member_run(m);
}

void operator_change_members(struct run *run, struct sim_member *m, enum member_change_kind kind, unsigned number)
{
    struct principal root = operator_principal(m);

    change_members_as(run, m, &root, kind, number);
}

void operator_hold_version(struct sim_member *m, bool is_on)
{
    struct principal root = operator_principal(m);

    if (node_hold_version(m->node, &root, is_on, client_deadline_ns(m), ignore, NULL, NULL) == ST_OK)
        member_run(m);
}

/* ---- random requests ---- */

/* Not while a member is corrupt: together with the removal of a sound one, that could cost the majority. */
static void change_at_random(struct run *run, struct sim_member *m)
{
    static const enum member_change_kind kinds[] = {MEMBER_ADD,     MEMBER_ADD,     MEMBER_ADD_LEARNER, MEMBER_ADD_REPLICA, MEMBER_PROMOTE,
                                                    MEMBER_PROMOTE, MEMBER_PROMOTE, MEMBER_REMOVE,      MEMBER_REMOVE,      MEMBER_UPDATE};
    struct cluster *c = m->cluster;
    enum member_change_kind kind = world_pick(m->world, kinds);
    const struct sim_member *target = cluster_draw(c);

    if (kind != MEMBER_REMOVE && c->count > c->founders && world_chance(m->world, 700))
        target = &c->members[world_between(m->world, c->founders, c->count - 1)];
    if (c->count > c->founders && !target->is_gone && !faults_count_damaged(c, NULL))
        operator_change_members(run, m, kind, target->number);
}

void operator_meddle(struct run *run, struct sim_member *m)
{
    /* A put and a delete of one key in sibling transactions. Release 0.1 rejects it, and later ones do not. */
    static const uint8_t odd_txn[] = {0x12, 12,   0x22, 10,   0x12, 8,    0x12, 6,    0x0a, 1,    SIM_ODD_KEY, 0x12,       1,
                                      'v',  0x12, 9,    0x22, 7,    0x12, 5,    0x1a, 3,    0x0a, 1,           SIM_ODD_KEY};
    uint64_t choice = rng_below(&m->world->rng, 12);

    if (choice < 4)
        change_at_random(run, m);
    else if (choice < 6)
        member_publish(m);
    else if (choice < 8)
        operator_propose(m, COMMAND_TXN, slice_of(odd_txn, sizeof odd_txn));
    else if (choice < 10)
        generated_send(run, m);
    else if (choice < 11)
        operator_hold_version(m, world_chance(m->world, 500));
    else if (node_transfer_leader(m->node, cluster_draw(m->cluster)->number + 1, client_deadline_ns(m), ignore, NULL, NULL) == ST_OK)
        member_run(m);
}

/* Applying denies it, unless authentication is disabled first. */
static void remove_without_right(struct run *run, struct sim_member *m)
{
    struct principal who = operator_principal(m);

    who.user = slice_of_text("u");
    if (!faults_count_damaged(m->cluster, NULL))
        change_members_as(run, m, &who, MEMBER_REMOVE, cluster_draw(m->cluster)->number);
}

/* The users root and u have no password. The role r may read and write the keys from k to l. Root is never deleted. */
static void change_users(void *arg, uint64_t unused)
{
    static const struct change {
        unsigned weight;
        enum command_kind kind;
        struct slice request;
    } changes[] = {
        {1, COMMAND_USER_ADD, BYTES("\n\4root\32\2\10\1")},
        {1, COMMAND_USER_GRANT_ROLE, BYTES("\n\4root\22\4root")},
        {1, COMMAND_USER_ADD, BYTES("\n\1u\32\2\10\1")},
        {1, COMMAND_USER_GRANT_ROLE, BYTES("\n\1u\22\1r")},
        {1, COMMAND_USER_DELETE, BYTES("\n\1u")},
        {1, COMMAND_ROLE_ADD, BYTES("\n\1r")},
        {2, COMMAND_ROLE_GRANT_PERMISSION, BYTES("\n\1r\22\10\10\2\22\1k\32\1l")},
        {1, COMMAND_ROLE_REVOKE_PERMISSION, BYTES("\n\1r\22\1k\32\1l")},
        {2, COMMAND_AUTH_ENABLE, BYTES("")},
        {1, COMMAND_AUTH_DISABLE, BYTES("")},
    };
    struct run *run = arg;
    struct sim_member *m = cluster_draw(&run->cluster);
    const struct change *change = world_pick_row(m->world, changes);

    if (member_is_awake(m) && auth_is_on(node_auth(m->node)) && world_chance(m->world, 100))
        remove_without_right(run, m);
    else if (member_is_awake(m))
        operator_propose(m, change->kind, change->request);
    world_within(m->world, USER_PAUSE_NS, &m->world->phase, change_users, run, unused);
}

static void compact(void *arg, uint64_t unused)
{
    struct run *run = arg;
    struct sim_member *m = cluster_draw(&run->cluster);

    if (member_is_awake(m))
        operator_compact(m, world_between(m->world, -1, REVISIONS_KEPT));
    world_within(m->world, COMPACTION_PAUSE_TICKS * m->world->tick_ns, &m->world->phase, compact, run, unused);
}

static void generate(void *arg, uint64_t unused)
{
    struct run *run = arg;
    struct sim_member *m = cluster_draw(&run->cluster);

    if (member_is_awake(m))
        generated_send(run, m);
    world_within(m->world, GENERATOR_PAUSE_TICKS * m->world->tick_ns + 4 * run->think_ns, &m->world->phase, generate, run, unused);
}

/* ---- repairs ---- */

/* A restart finds a corrupt WAL. With too few voters to recover from, the operator restores the bytes. */
static void repair(struct sim_member *m)
{
    bool heals = m->data.voters.count >= HEALING_MEMBERS_MIN;

    damage_look(m);
    if (!damage_is_open(m) || !member_is_awake(m) || (m->life != m->damage.life && (heals || !m->damage.count)))
        return;
    member_crash(m, MEMBER_KILLED);
    if (!heals)
        damage_undo(m);
    member_start(m);
}

/* Removes the members that are gone, and then adds spares that never were members. It requests one change at a time. */
static void replace_members(struct run *run, struct sim_member *asked)
{
    struct cluster *c = &run->cluster;

    for (struct sim_member *m = c->members; m < c->members + c->count; m++) {
        if (m->is_gone && member_is_in(m))
            operator_change_members(run, asked, MEMBER_REMOVE, m->number);
        if ((m->is_gone || m->wiped_in) && member_is_in(m))
            return;
    }
    for (struct sim_member *m = c->members + c->founders; m < c->members + c->count; m++) {
        if (m->is_gone || m->has_heard || member_is_in(m))
            continue;
        if (m->number < run->replicas) {
            operator_change_members(run, asked, MEMBER_ADD_REPLICA, m->number);
        } else if (run->to_add && !faults_count_damaged(c, NULL)) {
            run->to_add--;
            operator_change_members(run, asked, MEMBER_ADD, m->number);
        }
        return;
    }
}

/*
 * Returns whether the only voter has missed the commit of the other's removal, or has crashed before it could store it
 * (doc/reference/known-faults.md).
 */
static bool awaits_removed_voter(const struct sim_member *m, const struct sim_member *removed)
{
    const struct core_rules *rules = &m->cluster->rules.core;
    const struct raft *core = rules->watches[m->number].core;

    if (!m->node || rules->newest_conf.voter_count != 1 || rules->newest_conf.voters[0] != m->number + 1)
        return false;
    if (core->log.commit < rules->watches[m->number].kept_change)
        return false;
    return core->conf.voter_count == 2 && raft_conf_is_voter(&core->conf, removed->number + 1) && core->log.applied == core->log.commit;
}

static void restart_if_awaited(struct sim_member *removed)
{
    struct cluster *c = removed->cluster;

    for (const struct sim_member *m = c->members; m < c->members + c->count; m++)
        if (removed->has_left && !removed->is_gone && awaits_removed_voter(m, removed))
            member_start(removed);
}

static void make_round(void *arg, uint64_t unused)
{
    struct run *run = arg;
    struct cluster *c = &run->cluster;
    struct sim_member *asked = cluster_leader(c, cluster_draw(c)->number);

    if (!asked || world_chance(c->world, 300))
        asked = cluster_draw(c);
    for (unsigned i = world_chance(c->world, run->repairs) ? 0 : c->count; i < c->count; i++)
        repair(&c->members[i]);
    for (unsigned i = 0; i < c->count; i++)
        restart_if_awaited(&c->members[i]);
    if (member_is_awake(asked) && member_is_in(asked))
        replace_members(run, asked);
    world_within(c->world, ROUND_TICKS * c->world->tick_ns, &c->world->phase, make_round, run, unused);
}

void operator_start(struct run *run)
{
    struct world *w = &run->world;

    world_after(w, 0, &w->phase, make_round, run, 0);
    if (run->has_users && !run->deadline_ns)
        world_after(w, 0, &w->phase, change_users, run, 0);
    if (run->has_compactions && !run->deadline_ns)
        world_after(w, 0, &w->phase, compact, run, 0);
    if (run->has_generator && !run->deadline_ns)
        world_after(w, 0, &w->phase, generate, run, 0);
}
