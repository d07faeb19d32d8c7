/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/keepers.h"

#include "tests/sim/history.h"
#include "tests/sim/member.h"

#define COMMIT_MARK_NS 100000 /* to write one */

bool keepers_note_voters(void *arg, raft_index index, unsigned count)
{
    struct sim_member *m = arg;

    return voters_keeper_note(&m->voters, index, count);
}

static void on_kept(void *arg)
{
    struct sim_member *m = arg;

    node_voters_kept(m->node);
}

static void on_failure(void *arg, const char *text)
{
    struct sim_member *m = arg;

    sim_fail("member %u ends itself: %s", m->number, text);
}

bool keepers_close_to(void *arg, unsigned level)
{
    struct sim_member *m = arg;

    return version_keeper_require(&m->level, level);
}

static void on_commit_mark_written(void *arg, unsigned number, uint64_t life, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];

    if (!member_is_for(m, life, on_commit_mark_written, life, bytes, len))
        return;
    if (m->life % 3) /* in the other lives the writes fail, and an old mark stays */
        m->commit_mark = m->next_commit_mark;
    node_on_commit_mark_written(m->node);
    member_run(m);
}

void keepers_write_commit_mark(void *arg, const struct commit_mark *mark)
{
    struct sim_member *m = arg;
    struct world *w = m->shared->world;

    m->next_commit_mark = *mark;
    world_at(w, w->now_ns + COMMIT_MARK_NS, on_commit_mark_written, m->shared, m->number, m->life, NULL, 0);
}

void keepers_begin(struct sim_member *m)
{
    m->voters = (struct voters_keeper){.storage = (struct storage_thread *)m, /* greeting.c: one thread for all */
                                       .voters = &m->data.voters,
                                       .dir_fd = m->data.member_fd,
                                       .kept_fn = on_kept,
                                       .fail_fn = on_failure,
                                       .arg = m};
    m->level = (struct version_keeper){
        .storage = (struct storage_thread *)m, .dir = &m->data, .kept_fn = on_kept, .fail_fn = on_failure, .arg = m};
}

void keepers_on_tick(struct sim_member *m)
{
    voters_keeper_on_tick(&m->voters, member_now(m));
    version_keeper_on_tick(&m->level, member_now(m));
    storage_note_role(&m->files, m->node);
}
