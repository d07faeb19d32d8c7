/* SPDX-License-Identifier: Apache-2.0 */
/* Programs of several levels, and who gets a newer one. */
#include "tests/sim/level.h"

#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "tests/sim/history.h"
#include "tests/sim/member.h"

/* ---- publishing ---- */

static void on_publishing_time(void *arg, unsigned number, uint64_t life, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];

    (void)bytes;
    (void)len;
    if (!m->up || m->life != life)
        return;
    if (m->paused_until_ns > m->shared->world->now_ns)
        level_publish_soon(m, m->paused_until_ns);
    else
        level_publish(m);
}

void level_publish_soon(struct sim_member *m, int64_t at_ns)
{
    world_at(m->shared->world, at_ns, on_publishing_time, m->shared, m->number, m->life, NULL, 0);
}

static void on_published(void *arg, enum status st, struct slice answer)
{
    struct sim_member *m = arg;

    (void)answer;
    if (st != ST_OK && m->up)
        level_publish_soon(m, m->shared->world->now_ns + NS_PER_S);
}

void level_publish(struct sim_member *m)
{
    char name[40], *urls[1] = {name};
    struct member self = {.name = name, .client_urls = urls, .client_url_count = 1, .incarnation = m->data.incarnation};
    enum status st;

    snprintf(name, sizeof name, "n%u-%llu", m->number, (unsigned long long)m->life);
    st = node_publish(m->node, &self, INT64_MAX, on_published, m);
    if (st == ST_OK)
        member_run(m);
    else
        on_published(m, st, slice_of(NULL, 0));
}

/* ---- raising ---- */

/* Whatever comes: no program that does not know the level can take the place of any member's. */
void level_check_raised(const struct sim_member *m, unsigned level)
{
    const struct members *members = node_members(m->node);

    sim_trace(m->shared, "%u goes on at level %u", m->number, level);
    for (unsigned i = 0; i < members->count; i++) {
        const struct sim_member *other = &m->shared->members[members->list[i].id - 1];
        SIM_CHECK(other->is_wiped || (other->up ? other->data.initial.level : other->closed_to) >= level,
                  "levels: member %u goes on at level %u, and an older program can be started as member %u", m->number, level,
                  other->number);
    }
}

/* ---- programs that are too old ---- */

static void on_upgrade(void *arg, unsigned number, uint64_t life, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];

    (void)bytes;
    (void)len;
    if (!m->up || m->life != life)
        return;
    sim_trace(m->shared, "%u is too old, and gets a newer program", number);
    member_crash(m, MEMBER_KILLED);
    m->is_too_old = true;
    member_start(m);
}

/* Which connections do: nobody talks to a program that does not know what is in force. The operator reads why. */
bool level_is_too_old(struct sim_member *m, const struct sim_member *other)
{
    struct world *w = m->shared->world;

    if (!m->up || !other->up || m->program >= node_members(other->node)->level)
        return false;
    world_at(w, w->now_ns + w->delay_ns, on_upgrade, m->shared, m->number, m->life, NULL, 0);
    return true;
}

bool level_excuses_exit(struct sim_member *m, const char *text)
{
    char expected[40];

    snprintf(expected, sizeof expected, "has command %u of cluster version", (unsigned)COMMAND_LEVEL);
    m->is_too_old = m->number >= m->shared->founders && m->program < LEVEL_NOW && strstr(text, expected);
    return m->is_too_old;
}
