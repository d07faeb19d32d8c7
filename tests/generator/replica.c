/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/generator/replica.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "mvcc/transfer.h"
#include "raftd/state/lease/lease_image.h"
#include "raftd/state/state_apply.h"

#define PATH_BYTES 200

static struct mvcc_options next_store(struct replica *r, char path[PATH_BYTES])
{
    snprintf(path, PATH_BYTES, "%s/replica.%u", r->parent, r->generation++);
    return (struct mvcc_options){.dir = path, .memtable_bytes = UINT32_MAX, .seal_entries = UINT64_MAX, .cache_bits = 4, .no_sync = true};
}

void replica_open(struct replica *r, const char *parent, size_t record_bytes_max, unsigned slice_keys)
{
    char path[PATH_BYTES];
    struct mvcc_options options;
    struct error error;
    struct mvcc *store;

    *r = (struct replica){.parent = parent, .slice_keys = slice_keys};
    options = next_store(r, path);
    INVARIANT(mvcc_open(&options, &store, &error) == ST_OK);
    state_init(&r->state, store, LEVEL_NOW, 1, 2);
    r->state.record_bytes_max = record_bytes_max;
    INVARIANT(members_add(&r->state.members, 1, "", NULL, 0) == ST_OK);
    arena_init(&r->arena);
}

void replica_close(struct replica *r)
{
    state_fini(&r->state);
    mvcc_close(r->state.store);
    arena_fini(&r->arena);
    for (; r->last; r->last--)
        raft_entry_unref(r->log[r->last]);
    free(r->log);
}

void replica_append(struct replica *r, struct raft_entry *e)
{
    INVARIANT(e->index == r->last + 1);
    r->log = mem_grow(r->log, &r->log_cap, e->index + 1, sizeof *r->log);
    r->log[++r->last] = raft_entry_ref(e);
}

static enum status apply_command(struct replica *r, const struct raft_entry *e)
{
    struct state *s = &r->state;
    struct apply_input input = {.header = {.slice_keys = r->slice_keys, .level = s->members.level, .leases = &s->leases},
                                .arena = &r->arena};
    struct apply_result result;
    enum apply_progress progress;
    struct command c;

    if (!command_parse(e, &c))
        c = (struct command){0};
    do {
        progress = state_apply_command(s, e, &c, &input, &result);
        arena_reset(&r->arena);
    } while (progress == APPLY_CONTINUES);
    INVARIANT(progress == APPLY_DONE);
    return result.status;
}

enum status replica_apply(struct replica *r, raft_index index)
{
    enum status st = ST_OK;

    while (mvcc_applied_index(r->state.store) < index) {
        const struct raft_entry *e = r->log[mvcc_applied_index(r->state.store) + 1];
        struct conf_entry c = {0};

        state_begin_entry(&r->state, e, 0);
        if (e->type == RAFT_ENTRY_CONF)
            state_apply_conf(&r->state, e, state_check_conf(&r->state, e, &r->arena, &c) == ST_OK ? &c : NULL);
        else
            st = apply_command(r, e);
    }
    return st;
}

static void copy_store(struct replica *r, const struct mvcc_options *to, struct slice metadata)
{
    struct mvcc *store = r->state.store;
    struct mvcc_import_end end = {mvcc_applied_index(store), r->log[mvcc_applied_index(store)]->term, mvcc_revision(store), metadata};
    struct mvcc_position at = mvcc_export_begin(store, 1);
    struct mvcc_import *import;
    struct lease_image leases;
    struct buf bytes = {0};
    struct error error;

    INVARIANT(mvcc_import_open(to, &import, &error) == ST_OK);
    INVARIANT(mvcc_export(store, &at, end.revision, SIZE_MAX, UINT32_MAX, &bytes) == ST_OK && at.main > end.revision);
    INVARIANT(mvcc_import_add(import, buf_slice(&bytes), &error) == ST_OK);
    lease_image_take(&leases, &r->state.leases, 0);
    for (size_t i = 0; i < lease_image_pieces(&leases); i++) {
        buf_clear(&bytes);
        lease_image_append(&leases, i, &bytes);
        INVARIANT(mvcc_import_add_piece(import, buf_slice(&bytes), &error) == ST_OK);
    }
    INVARIANT(mvcc_import_finish(import, &end, &error) == ST_OK);
    lease_image_fini(&leases);
    mvcc_import_free(import);
    buf_fini(&bytes);
}

void replica_reinstall(struct replica *r)
{
    char path[PATH_BYTES];
    struct mvcc_options options = next_store(r, path);
    struct mvcc *old = r->state.store, *store;
    struct buf sent = {0}, metadata = {0};
    struct leases leases, old_leases;
    struct members members;
    struct error error;

    state_encode(&r->state, &sent);
    INVARIANT(state_import(&r->state, buf_slice(&sent), &metadata, &members) == ST_OK);
    copy_store(r, &options, buf_slice(&metadata));
    INVARIANT(mvcc_open(&options, &store, &error) == ST_OK);
    leases_init(&leases, r->generation);
    INVARIANT(leases_verify(store, &error) == ST_OK && leases_restore(&leases, store, 0, &error) == ST_OK);
    state_replace_store(&r->state, store, &leases, &old_leases);
    INVARIANT(state_decode(&r->state, buf_slice(&metadata)) == ST_OK);
    leases_fini(&old_leases);
    members_fini(&members);
    mvcc_close(old);
    buf_fini(&sent);
    buf_fini(&metadata);
}
