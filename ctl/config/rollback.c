/* SPDX-License-Identifier: Apache-2.0 */
/* What takes a publication back, and raftctl confirm. */
#include "ctl/config/rollback.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/limits.h"
#include "common/mem.h"
#include "ctl/config/pending_state.h"
#include "ctl/config/local_tree.h"
#include "ctl/config/undo.h"
#include "fsd/calls/request.h"
#include "fsd/names/ns.h"
#include "proto/pending.h"

#define LEVEL 1u /* raftd/node/members/level.h */
/* Of the transaction that takes it back: three times TXN_OPS_CEILING is applied, and it stands in another one. */
#define PARTS_MAX (3 * TXN_OPS_CEILING - 3)
#define FILE_PARTS 5  /* a transaction with two conditions and two changes */
#define STAMP_PARTS 4 /* one with a condition, and a change for either case */

/* ---- may it be used? ---- */

enum status provisional_check(struct client *c, const struct keys *there, struct error *ret_error)
{
    struct buf answer = {0};
    Etcdserverpb__StatusResponse *r = NULL;
    enum status st;

    if (!there->is_raftd)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--confirm: this store is an etcd, and takes nothing back: publish without it");
    st = client_call(c, PATH_STATUS, slice_of(NULL, 0), &answer, ret_error);
    if (st == ST_OK)
        r = etcdserverpb__status_response__unpack(NULL, buf_len(&answer), buf_slice(&answer).data);
    if (st == ST_OK && !r)
        st = error_set(ret_error, ST_BAD_MESSAGE, "an answer of the cluster cannot be read");
    if (st == ST_OK && r->level < LEVEL)
        st = error_set(ret_error, ST_BAD_ARGUMENT,
                       "--confirm: not all members know yet how to take a publication back: replace the older ones (raftd(8), Members)");
    if (r)
        etcdserverpb__status_response__free_unpacked(r, NULL);
    buf_fini(&answer);
    return st;
}

/* ---- what waits ---- */

enum status provisional_read(struct client *c, struct slice prefix, struct keys *k, struct error *ret_error)
{
    struct buf from = {0}, end = {0};
    enum status st;

    pending_range(prefix, &from, &end);
    st = keys_read(k, c, buf_slice(&from), buf_slice(&end), ret_error);
    buf_fini(&from);
    buf_fini(&end);
    return st;
}

static struct slice above(struct slice prefix)
{
    static const uint8_t root = '/';

    return ns_parent(prefix, slice_of(&root, 1));
}

/* In the directories above, one after the other: who may not read all of one may not read those above it either. */
static enum status read_above(struct client *c, struct slice prefix, struct keys *k, struct slice *ret_top, struct error *ret_error)
{
    struct buf from = {0}, end = {0};
    enum status st = ST_OK;

    *ret_top = prefix;
    while (st == ST_OK && ret_top->len > 1) {
        pending_range_of_one(above(*ret_top), &from, &end);
        st = keys_read(k, c, buf_slice(&from), buf_slice(&end), ret_error);
        if (st == ST_OK)
            *ret_top = above(*ret_top);
    }
    buf_fini(&from);
    buf_fini(&end);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static enum status refuse_pending(struct slice prefix, int64_t rev, enum pending_state state, struct error *ret_error)
{
    struct buf text = {0}, word = {0};

    tree_path_of(prefix, &text);
    tree_shell_path_of(prefix, &word);
    buf_printf(&text, ": revision %" PRId64, rev);
    if (state == PENDING_INTACT)
        buf_printf(&text,
                   " waits to be confirmed, and its rollback would follow this publication. To undo it, run raftctl revert %" PRId64
                   " %s ; to keep it, run",
                   rev, buf_text(&word));
    else if (state == PENDING_PARTIAL)
        buf_append_text(&text, " waits to be confirmed, and some of its files have changed again. Wait until the others are rolled back;"
                               " to keep them, run");
    else
        buf_append_text(&text, " is no longer in effect, but you may not cancel its rollback. Wait for its deadline, or have a user who"
                               " may write there run");
    error_set(ret_error, ST_BUSY, "%s raftctl confirm %s", buf_text(&text), buf_text(&word));
    buf_fini(&text);
    buf_fini(&word);
    return ST_BUSY;
}

/* If the key has changed meanwhile, it stays, and the conditions of the publication notice it. */
static enum status delete_rollback(struct client *client, const Mvccpb__KeyValue *pending, struct slice prefix, bool is_dry,
                                   struct error *ret_error)
{
    struct changes c;
    int64_t rev;
    enum status st;

    changes_init(&c, 2, prefix);
    if (is_dry)
        changes_make_dry(&c);
    changes_if_rev(&c, key_of(pending), pending->mod_revision);
    changes_delete(&c, key_of(pending), slice_of(NULL, 0));
    st = changes_commit(&c, client, &rev, ret_error);
    changes_fini(&c);
    return st;
}

static enum status check_pending(struct client *c, const Mvccpb__KeyValue *pending, bool is_dry, struct error *ret_error)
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
        st = delete_rollback(c, pending, prefix, is_dry, ret_error);
        if (st != ST_PERMISSION_DENIED)
            return st;
    }
    return refuse_pending(prefix, pending->mod_revision, state, ret_error);
}

enum status provisional_check_none(struct client *c, struct slice prefix, bool is_dry, struct slice *ret_top, struct error *ret_error)
{
    struct keys k;
    enum status st;

    keys_init(&k);
    st = provisional_read(c, prefix, &k, ret_error);
    if (st == ST_OK)
        st = read_above(c, prefix, &k, ret_top, ret_error);
    for (size_t i = 0; st == ST_OK && i < k.count; i++)
        st = check_pending(c, k.list[i], is_dry, ret_error);
    keys_fini(&k);
    return st;
}

void provisional_add_conditions(struct changes *c, struct slice prefix, struct slice top)
{
    struct buf from = {0}, end = {0};

    pending_range(prefix, &from, &end);
    changes_if_none(c, buf_slice(&from), buf_slice(&end));
    while (prefix.len > top.len) {
        prefix = above(prefix);
        pending_range_of_one(prefix, &from, &end);
        changes_if_none(c, buf_slice(&from), buf_slice(&end));
    }
    buf_fini(&from);
    buf_fini(&end);
}

/* ---- taking it back ---- */

/* Which keys there will be. What is written now has a revision that nobody knows yet. */
static void foresee(const struct difference *d, const struct keys *there, struct keys *ret_then)
{
    keys_init(ret_then);
    ret_then->list = mem_grow(NULL, &ret_then->cap, d->wanted_count + 1, sizeof *ret_then->list);
    for (size_t i = 0; i < d->wanted_count; i++) {
        const struct wanted *w = &d->wanted[i];
        const Mvccpb__KeyValue *old = keys_find(there, w->key);
        Mvccpb__KeyValue *kv = arena_alloc(&ret_then->arena, sizeof *kv);
        mvccpb__key_value__init(kv);
        kv->key = (ProtobufCBinaryData){.len = w->key.len, .data = (uint8_t *)(uintptr_t)w->key.data};
        kv->create_revision = old ? old->create_revision : 0;
        kv->mod_revision = w->is_written || !old ? PENDING_REV : old->mod_revision;
        ret_then->list[ret_then->count++] = kv;
    }
}

static void note(struct undo *u, struct slice key, bool is_removed)
{
    if (!key.data[0]) /* outside of every mount */
        undo_add_attributes(u, key, is_removed);
    else
        undo_add_file(u, key, is_removed);
}

static void note_all(struct undo *u, const struct difference *d, const struct keys *there)
{
    for (size_t i = 0; i < d->wanted_count; i++)
        if (d->wanted[i].is_written && !d->wanted[i].is_stamp)
            note(u, d->wanted[i].key, false);
    for (size_t i = 0; i < d->removed_count; i++)
        for (size_t k = keys_at(there, d->removed[i].from);
             k < there->count && slice_compare(key_of(there->list[k]), d->removed[i].last) <= 0; k++)
            note(u, key_of(there->list[k]), true);
    undo_merge(u);
}

static void write_step(struct buf *txn, const struct undo_step *s)
{
    txn_if_mod(txn, s->key, s->rev);
    if (s->act == UNDO_PUT)
        txn_put(txn, TXN_THEN, s->key, s->value, 0);
    else if (s->act == UNDO_DELETE)
        txn_delete(txn, TXN_THEN, s->key, slice_of(NULL, 0));
}

/* Each file for itself: one that was changed again since is left alone, and the others are taken back. */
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

enum status provisional_add(struct changes *c, struct slice prefix, int64_t seconds, const struct difference *d, const struct keys *there,
                            struct error *ret_error)
{
    struct undo u;
    struct undo_stamp *stamps;
    size_t stamp_count;
    struct keys then;
    struct buf key = {0}, txn = {0};
    enum status st = ST_OK;

    undo_init(&u, prefix, PENDING_REV);
    foresee(d, there, &then);
    u.before = there;
    u.now = &then;
    note_all(&u, d, there);
    stamp_count = undo_list_stamps(&u, &stamps);
    if (FILE_PARTS * u.count + STAMP_PARTS * stamp_count > PARTS_MAX)
        st = error_set(
            ret_error, ST_LIMIT,
            "--confirm: %zu files change in %zu directories, more than the cluster takes back at once: publish in parts, or without it",
            u.count, stamp_count);
    if (st == ST_OK) {
        write_undo(&u, stamps, stamp_count, &txn);
        pending_key(prefix, seconds, &key);
        changes_put(c, buf_slice(&key), buf_slice(&txn));
    }
    free(stamps);
    undo_fini(&u);
    keys_fini(&then);
    buf_fini(&key);
    buf_fini(&txn);
    return st;
}
