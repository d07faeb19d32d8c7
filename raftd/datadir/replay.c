/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/datadir/replay.h"

#include <inttypes.h>
#include <limits.h>

#include "common/limits.h"
#include "common/rng.h"
#include "raftd/state/state_apply.h"

const struct raft_entry *replay_entry(const struct storage_findings *log, raft_index index)
{
    return log->entries && index >= log->first && index <= log->last ? log->entries[index - log->first] : NULL;
}

/* Before its first checkpoint, a member starts from the founders of its cluster. */
static enum status load_checkpoint(struct state *state, const struct members *founders, struct error *ret_error)
{
    struct mvcc_checkpoint checkpoint;
    enum status st = ST_OK;

    mvcc_get_checkpoint(state->store, &checkpoint);
    if (checkpoint.state.len)
        st = state_decode(state, checkpoint.state);
    for (unsigned i = 0; st == ST_OK && !checkpoint.state.len && i < founders->count; i++)
        st = members_add(&state->members, founders->list[i].id, "", founders->list[i].peer_urls, founders->list[i].peer_url_count);
    if (st != ST_OK)
        return error_set(ret_error, ST_CORRUPT, "store: cannot decode the members and users");
    return leases_restore(&state->leases, state->store, REPLAY_CLOCK_NS, ret_error);
}

static void apply_conf(struct state *state, const struct raft_entry *e, struct arena *arena)
{
    struct conf_entry c = {0};

    state_begin_entry(state, e, REPLAY_CLOCK_NS);
    state_apply_conf(state, e, state_check_conf(state, e, arena, &c) == ST_OK ? &c : NULL);
    arena_reset(arena);
}

static enum status apply_command(struct state *state, const struct raft_entry *e, struct arena *arena, struct error *ret_error)
{
    const struct apply_input input = {
        .arena = arena,
        .header = {.answer_bytes_max = SIZE_MAX, .slice_keys = MOVE_SLICE_KEYS, .level = state->members.level, .leases = &state->leases}};
    struct command c = {0};
    struct apply_result result;
    enum apply_progress progress;

    if (command_parse(e, &c) && (!command_row_of(c.kind) || c.level > LEVEL_NOW))
        return error_set(ret_error, ST_BAD_ARGUMENT, "log: entry %" PRIu64 " needs a newer version than %s", e->index, PACKAGE_VERSION);
    do {
        state_begin_entry(state, e, REPLAY_CLOCK_NS);
        progress = state_apply_command(state, e, &c, &input, &result);
        arena_reset(arena);
    } while (progress == APPLY_CONTINUES);
    if (progress != APPLY_DONE)
        return error_set(ret_error, result.status, "log: entry %" PRIu64 " depends on a record of the store that cannot be read", e->index);
    return ST_OK;
}

enum status replay_log(const struct storage *s, const struct storage_findings *log, raft_index last,
                       volatile struct replay_position *position, struct state *ret_state, struct error *ret_error)
{
    struct arena arena;
    enum status st;

    arena_init(&arena);
    state_init(ret_state, s->store, LEVEL_NOW, TOKEN_TTL_NS, rng_seed_from_system());
    st = load_checkpoint(ret_state, &s->dir->initial, ret_error);
    for (raft_index index = mvcc_applied_index(s->store) + 1; st == ST_OK && index <= last; index++) {
        const struct raft_entry *e = replay_entry(log, index);

        position->term = e->term;
        position->index = index;
        if (e->type == RAFT_ENTRY_CONF)
            apply_conf(ret_state, e, &arena);
        else
            st = apply_command(ret_state, e, &arena, ret_error);
    }
    position->index = 0;
    while (st == ST_OK && mvcc_trim(s->store, UINT_MAX)) /* otherwise an export would include compacted history */
        continue;
    arena_fini(&arena);
    return st;
}
