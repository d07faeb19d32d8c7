/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/rollback.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/limits.h"
#include "common/mem.h"
#include "ctl/config/pending_state.h"
#include "ctl/config/local_tree.h"
#include "ctl/config/undo.h"
#include "fskeys/request.h"
#include "proto/pending.h"
#include "proto/staging.h"
#include "raftd/state/members/cluster_version.h"

/* Limit for the rollback transaction: members apply up to 3 * TXN_OPS_CEILING parts, and it is nested in another transaction. */
#define PARTS_MAX (3 * TXN_OPS_CEILING - 3)
#define FILE_PARTS 5  /* a nested transaction with two comparisons and two writes */
#define STAMP_PARTS 4 /* a nested transaction with one comparison and a write in each branch */

/* ---- cluster support ---- */

enum status rollback_check_supported(struct client *c, const struct key_set *current, struct error *ret_error)
{
    struct buf response = {0};
    Etcdserverpb__StatusResponse *r = NULL;
    enum status st;

    if (!current->is_raftd)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--confirm: the store is etcd, which has no automatic rollback; publish without --confirm");
    st = client_call(c, PATH_STATUS, slice_of(NULL, 0), &response, ret_error);
    if (st == ST_OK)
        r = etcdserverpb__status_response__unpack(NULL, buf_len(&response), buf_slice(&response).data);
    if (st == ST_OK && !r)
        st = error_set(ret_error, ST_BAD_MESSAGE, "cannot decode the member's status; check that the endpoint is raftd");
    if (st == ST_OK && r->level < LEVEL_0_2)
        st = error_set(
            ret_error, ST_BAD_ARGUMENT,
            "--confirm: the cluster version is too old for automatic rollback; upgrade all members, or publish without --confirm");
    if (r)
        etcdserverpb__status_response__free_unpacked(r, NULL);
    buf_fini(&response);
    return st;
}

/* ---- unconfirmed publications ---- */

enum status rollback_read_pending(struct client *c, struct slice prefix, struct key_set *k, struct error *ret_error)
{
    struct buf from = {0}, end = {0};
    enum status st;

    pending_range(prefix, &from, &end);
    st = key_set_read(k, c, buf_slice(&from), buf_slice(&end), ret_error);
    buf_fini(&from);
    buf_fini(&end);
    return st;
}

/* Reads the rollback keys of each parent directory. Stops at the first that is denied, since those above it are denied too. */
static enum status read_parents(struct client *c, struct slice prefix, struct key_set *k, struct slice *ret_top, struct error *ret_error)
{
    struct buf from = {0}, end = {0};
    enum status st = ST_OK;

    *ret_top = prefix;
    while (st == ST_OK && ret_top->len > 1) {
        pending_range_of_one(parent_prefix(*ret_top), &from, &end);
        st = key_set_read(k, c, buf_slice(&from), buf_slice(&end), ret_error);
        if (st == ST_OK)
            *ret_top = parent_prefix(*ret_top);
    }
    buf_fini(&from);
    buf_fini(&end);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static enum status reject_pending(struct slice prefix, int64_t rev, enum pending_state state, struct error *ret_error)
{
    struct buf text = {0}, word = {0};

    key_to_path(prefix, &text);
    key_to_shell_path(prefix, &word);
    buf_printf(&text, ": revision %" PRId64, rev);
    if (state == PENDING_INTACT)
        buf_printf(&text,
                   " is waiting for confirmation, and its rollback would follow this publication. To undo it, run raftctl revert %" PRId64
                   " %s ; to keep it, run",
                   rev, buf_text(&word));
    else if (state == PENDING_PARTIAL)
        buf_append_text(&text,
                        " is waiting for confirmation, and some of its files have changed again. Wait until the others are rolled back;"
                        " to keep them, run");
    else
        buf_append_text(&text, " is no longer in effect, but you lack permission to cancel its rollback. Wait for its deadline, or have a "
                               "user with write permission run");
    error_set(ret_error, ST_BUSY, "%s raftctl confirm %s", buf_text(&text), buf_text(&word));
    buf_fini(&text);
    buf_fini(&word);
    return ST_BUSY;
}

void rollback_discard(struct client *c, const Mvccpb__KeyValue *pending)
{
    struct arena arena;
    struct slice prefix;
    int64_t seconds;
    Raftfs__Chunks *chunks;

    arena_init(&arena);
    chunks = staging_parse_rollback(value_of(pending), &arena);
    if (chunks && pending_parse(key_of(pending), &prefix, &seconds))
        staged_commit_discard(c, prefix, chunks);
    arena_fini(&arena);
}

/* If the key has changed meanwhile, it stays, and the conditions of the publication notice it. */
static enum status delete_rollback(struct client *client, const Mvccpb__KeyValue *pending, struct slice prefix, bool is_dry_run,
                                   struct error *ret_error)
{
    struct txn_batch c;
    int64_t rev = 0;
    enum status st;

    txn_batch_init(&c, 2, prefix);
    if (is_dry_run)
        txn_batch_set_dry_run(&c);
    txn_batch_if_rev(&c, key_of(pending), pending->mod_revision);
    txn_batch_delete(&c, key_of(pending), slice_of(NULL, 0));
    st = txn_batch_commit(&c, client, &rev, ret_error);
    if (rev && !is_dry_run)
        rollback_discard(client, pending);
    txn_batch_fini(&c);
    return st;
}

static enum status check_pending(struct client *c, const Mvccpb__KeyValue *pending, bool is_dry_run, struct error *ret_error)
{
    struct slice prefix;
    int64_t seconds;
    enum pending_state state = PENDING_INTACT;
    enum status st;

    if (!pending_parse(key_of(pending), &prefix, &seconds))
        return ST_OK;
    st = pending_state_read(c, pending, &state, ret_error);
    if (st != ST_OK)
        return st;
    if (state == PENDING_OBSOLETE) {
        st = delete_rollback(c, pending, prefix, is_dry_run, ret_error);
        if (st != ST_PERMISSION_DENIED)
            return st;
    }
    return reject_pending(prefix, pending->mod_revision, state, ret_error);
}

enum status rollback_check_none_pending(struct client *c, struct slice prefix, bool is_dry_run, struct slice *ret_top,
                                        struct error *ret_error)
{
    struct key_set k;
    enum status st;

    key_set_init(&k);
    st = rollback_read_pending(c, prefix, &k, ret_error);
    if (st == ST_OK)
        st = read_parents(c, prefix, &k, ret_top, ret_error);
    for (size_t i = 0; st == ST_OK && i < k.count; i++)
        st = check_pending(c, k.list[i], is_dry_run, ret_error);
    key_set_fini(&k);
    return st;
}

/* Calls fn for each range that must hold no rollback key. */
static void each_pending_range(struct slice prefix, struct slice top, void (*fn)(void *arg, struct slice from, struct slice end), void *arg)
{
    struct buf from = {0}, end = {0};

    pending_range(prefix, &from, &end);
    fn(arg, buf_slice(&from), buf_slice(&end));
    while (prefix.len > top.len) {
        prefix = parent_prefix(prefix);
        pending_range_of_one(prefix, &from, &end);
        fn(arg, buf_slice(&from), buf_slice(&end));
    }
    buf_fini(&from);
    buf_fini(&end);
}

static void batch_if_empty(void *batch, struct slice from, struct slice end)
{
    txn_batch_if_empty(batch, from, end);
}

static void step_if_empty(void *steps, struct slice from, struct slice end)
{
    step_list_if_rev(steps, from, end, 0);
}

void rollback_add_conditions(struct txn_batch *c, struct slice prefix, struct slice top)
{
    each_pending_range(prefix, top, batch_if_empty, c);
}

/* ---- building the rollback transaction ---- */

/* Predicts the keys after the publication. Written keys get PENDING_REV, because their revision is not known yet. */
static void predict_keys(const struct tree_diff *d, const struct key_set *current, struct key_set *ret_after)
{
    key_set_init(ret_after);
    ret_after->list = mem_grow(NULL, &ret_after->cap, d->target_count + 1, sizeof *ret_after->list);
    for (size_t i = 0; i < d->target_count; i++) {
        const struct target_key *w = &d->targets[i];
        const Mvccpb__KeyValue *old = key_set_find(current, w->key);
        Mvccpb__KeyValue *kv = arena_alloc(&ret_after->arena, sizeof *kv);
        mvccpb__key_value__init(kv);
        kv->key = (ProtobufCBinaryData){.len = w->key.len, .data = (uint8_t *)(uintptr_t)w->key.data};
        kv->create_revision = old ? old->create_revision : 0;
        kv->mod_revision = w->is_written || !old ? PENDING_REV : old->mod_revision;
        ret_after->list[ret_after->count++] = kv;
    }
}

static void add_undo_key(struct undo *u, struct slice key, bool is_removed)
{
    if (!key.data[0]) /* attribute keys start with NUL */
        undo_add_attributes(u, key, is_removed);
    else
        undo_add_file(u, key, is_removed);
}

static void add_undo_keys(struct undo *u, const struct tree_diff *d, const struct key_set *current)
{
    for (size_t i = 0; i < d->target_count; i++)
        if (d->targets[i].is_written && !d->targets[i].is_stamp)
            add_undo_key(u, d->targets[i].key, false);
    for (size_t i = 0; i < d->removed_count; i++)
        for (size_t k = key_set_lower_bound(current, d->removed[i].from);
             k < current->count && slice_compare(key_of(current->list[k]), d->removed[i].last) <= 0; k++)
            add_undo_key(u, key_of(current->list[k]), true);
    undo_merge(u);
}

/* Initializes u with the undo of a publication that is not committed yet. u refers to *ret_after; the caller frees both. */
static void plan_undo(struct undo *u, struct slice prefix, const struct tree_diff *d, const struct key_set *current,
                      struct key_set *ret_after)
{
    undo_init(u, prefix, PENDING_REV);
    predict_keys(d, current, ret_after);
    u->before = current;
    u->now = ret_after;
    add_undo_keys(u, d, current);
}

static void write_step(struct buf *txn, const struct undo_step *s)
{
    txn_if_mod(txn, s->key, s->rev);
    if (s->act == UNDO_PUT)
        txn_put(txn, TXN_THEN, s->key, s->value, 0);
    else if (s->act == UNDO_DELETE)
        txn_delete(txn, TXN_THEN, s->key, slice_of(NULL, 0));
}

/* Encodes one nested transaction per file, so that a file that has changed again is skipped and the others are rolled back. */
static void write_undo(struct undo *u, const struct undo_stamp *stamps, size_t stamp_count, struct buf *ret_txn)
{
    struct buf one = {0};

    for (size_t i = 0; i < u->count; i++) {
        struct undo_steps s;
        undo_find_steps(u, &u->list[i], &s);
        buf_clear(&one);
        write_step(&one, &s.file);
        write_step(&one, &s.attributes);
        txn_nest(ret_txn, TXN_THEN, buf_slice(&one));
    }
    for (size_t i = 0; i < stamp_count; i++)
        undo_write_stamp(u, &stamps[i], ret_txn);
    buf_fini(&one);
}

enum status rollback_add(struct txn_batch *c, struct slice prefix, int64_t seconds, const struct tree_diff *d,
                         const struct key_set *current, struct error *ret_error)
{
    struct undo u;
    struct undo_stamp *stamps;
    size_t stamp_count;
    struct key_set after;
    struct buf key = {0}, txn = {0};
    enum status st = ST_OK;

    plan_undo(&u, prefix, d, current, &after);
    stamp_count = undo_list_stamps(&u, &stamps);
    if (FILE_PARTS * u.count + STAMP_PARTS * stamp_count > PARTS_MAX)
        st = error_set(ret_error, ST_TOO_MANY_OPS,
                       "--confirm: %zu files change in %zu directories, too many for one rollback; publish one subdirectory at a time, or "
                       "without --confirm, or upgrade all members to raftd 0.3.0",
                       u.count, stamp_count);
    if (st == ST_OK) {
        write_undo(&u, stamps, stamp_count, &txn);
        pending_key(prefix, seconds, &key);
        txn_batch_put(c, buf_slice(&key), buf_slice(&txn));
    }
    free(stamps);
    undo_fini(&u);
    key_set_fini(&after);
    buf_fini(&key);
    buf_fini(&txn);
    return st;
}

void rollback_stage(struct staged_commit *s, struct slice top, int64_t seconds, const struct tree_diff *d, const struct key_set *current)
{
    struct undo u;
    struct key_set after;

    each_pending_range(s->directory, top, step_if_empty, &s->head);
    s->confirm_seconds = seconds;
    if (!seconds)
        return;
    plan_undo(&u, s->directory, d, current, &after);
    undo_build_steps(&u, false, &s->rollback);
    undo_fini(&u);
    key_set_fini(&after);
}
