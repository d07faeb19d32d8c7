/* SPDX-License-Identifier: Apache-2.0 */
/* Greetings, and the ends of those that are no members any more. */
#include "tests/sim/greeting.h"

#include "raftd/cluster/roster.h"
#include "tests/sim/member.h"

/* ---- what raftd/cluster/roster.c calls: connections, of which there are none ---- */

void peers_put(struct peers *p, uint64_t member_id, const struct url *urls, unsigned url_count)
{
    (void)p;
    (void)member_id;
    (void)urls;
    (void)url_count;
}

void peers_keep(struct peers *p, const uint64_t *member_ids, unsigned count)
{
    (void)p;
    (void)member_ids;
    (void)count;
}

/* Whoever was to come later is judged with the next that it says. */
void peers_judge_again(struct peers *p)
{
    (void)p;
}

/* ---- the end ---- */

static void on_gone(void *arg, uint64_t unused)
{
    struct sim_member *m = arg;

    (void)unused;
    SIM_CHECK(m->wiped_in, "identity: member %u has all its data, and is rejected by its peers", m->number);
    SIM_COUNT(DISMISSALS, 1);
    world_trace(m->world, "%u ends for good", m->number);
    member_crash(m, MEMBER_KILLED);
    m->is_gone = true;
}

static void on_left(void *arg, uint64_t unused)
{
    struct sim_member *m = arg;

    (void)unused;
    SIM_COUNT(REMOVED_EXITS, 1);
    world_trace(m->world, "%u exits after its removal", m->number);
    member_crash(m, MEMBER_KILLED);
    m->has_left = true;
}

static void end_fn(void *arg, int exit_status, int64_t delay_ns, const char *why)
{
    struct sim_member *m = arg;

    SIM_CHECK(exit_status || member_was_requested(m, MEMBER_REMOVE), "member table: member %u exits: %s", m->number, why);
    if (!m->process.is_ending)
        world_after(m->world, delay_ns, m->actor, exit_status ? on_gone : on_left, m, 0);
    m->process.is_ending = true;
}

static void fail_fn(void *arg, const char *text)
{
    struct sim_member *m = arg;

    sim_fail("unprovoked error: member %u exits: %s", m->number, text);
}

static void on_dismissal(void *arg, uint64_t unused)
{
    (void)unused;
    roster_on_dismissed(((struct sim_member *)arg)->roster, DISMISSAL_INCARNATION, "dismissed");
}

static void on_removal(void *arg, uint64_t peer_id)
{
    struct sim_member *m = arg;

    if (roster_trusts_removal(m->roster, peer_id))
        roster_on_dismissed(m->roster, DISMISSAL_REMOVED, "removed");
}

static void on_upgrade(void *arg, uint64_t unused)
{
    struct sim_member *m = arg;

    (void)unused;
    member_crash(m, MEMBER_KILLED);
    m->needs_upgrade = true;
    member_start(m);
}

/* The handshake fails if a program lacks the cluster version of its peer. The operator then upgrades it. */
static bool is_too_old(struct sim_member *m, const struct sim_member *peer)
{
    if (!m->node || !peer->node || m->process.program >= node_members(peer->node)->level)
        return false;
    world_after(m->world, m->world->delay_ns, m->actor, on_upgrade, m, 0);
    return true;
}

bool __wrap_version_is_supported(unsigned level);
bool __wrap_version_is_supported(unsigned level)
{
    return level <= LEVEL_NEXT;
}

/* ---- greetings ---- */

enum status greeting_open(struct sim_member *m, struct error *ret_error)
{
    struct roster_options o = {.node = m->node,
                               .storage = (struct storage_thread *)m,
                               .dir_fd = m->data.member_fd,
                               .member_id = m->data.member_id,
                               .incarnation = m->data.incarnation,
                               .founders = &m->data.initial,
                               .end_fn = end_fn,
                               .fail_fn = fail_fn,
                               .arg = m};

    return roster_open(&o, &m->roster, ret_error);
}

void greeting_close(struct sim_member *m)
{
    roster_free(m->roster);
    m->roster = NULL;
}

bool greeting_is_heard(struct sim_member *m, struct sim_member *from)
{
    struct world *w = m->world;

    if (from->is_gone) /* what it said went with its host */
        return false;
    if (is_too_old(m, from) || is_too_old(from, m))
        return false;
    if (from->node && !members_are_linked(node_members(from->node), from->data.member_id, m->data.member_id))
        return false; /* a replica does not dial another one */
    if (m->process.heard_life[from->number] == from->life && !members_is_removed(node_members(m->node), from->number + 1))
        return true;
    switch (roster_judge(m->roster, from->data.member_id, from->data.incarnation)) {
    case PEER_WELCOME:
        SIM_CHECK(!from->wiped_in || from->life == from->wiped_in,
                  "identity: member %u accepts member %u, whose data directory was emptied", m->number, from->number);
        m->process.heard_life[from->number] = from->life;
        from->met_by[m->number] = true;
        return true;
    case PEER_OTHER_INCARNATION:
        if (from->node)
            world_after(w, w->delay_ns, from->actor, on_dismissal, from, 0);
        return false;
    case PEER_REMOVED:
        if (from->node && world_connects(w, m->number, from->number))
            world_after(w, w->delay_ns, from->actor, on_removal, from, m->number + 1);
        return false;
    default:
        return false;
    }
}
