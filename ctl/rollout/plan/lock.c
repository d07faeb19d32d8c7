/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/plan/lock.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/tree/path.h"
#include "proto/json_fields.h"

static enum status put_lock(const struct lease_keeper *lease, struct client *c, struct slice key, const struct plan *owner, bool takes_over,
                            struct error *ret_error)
{
    struct json_object *object = fields_new();
    CLEANUP(buf_fini) struct buf value = {0}, request = {0};

    fields_add_text(object, "by", owner->by);
    fields_add_text(object, "what", owner->what);
    fields_finish(object, &value);
    if (!takes_over)
        txn_if_mod(&request, key, 0);
    txn_put(&request, TXN_THEN, key, buf_slice(&value), lease->id);
    return rpc_send(c, RPC_TXN, buf_slice(&request), ret_error);
}

static enum status describe(struct client *c, struct slice key, int64_t rev, const char *verb, struct buf *out, struct error *ret_error)
{
    struct json_object *object;
    struct slice prefix = NO_END;
    CLEANUP(key_set_fini) struct key_set k = {0};
    enum status st;

    key_set_init(&k);
    k.rev = rev;
    st = key_set_read(&k, c, key, NO_END, ret_error);
    object = k.count ? fields_parse(value_of(k.list[0])) : NULL;
    (void)staging_parse(key, &prefix);
    if (st == ST_PERMISSION_DENIED) { /* the lock of a parent shows only that it exists */
        buf_append_text(out, "another user is rolling out a change");
        st = ST_OK;
    } else {
        buf_append_slice(out, fields_text(object, "by", &k.arena));
        buf_printf(out, " %s ", verb);
        buf_append_slice(out, fields_text(object, "what", &k.arena));
    }
    buf_append_text(out, " to ");
    key_to_shell_path(prefix, out);
    fields_free(object);
    return st;
}

/* *ret_is_held is false if the directory's lock has just been released. */
static enum status find_holder(const struct lease_keeper *lease, struct client *c, struct slice prefix, struct slice key, bool *ret_is_held,
                               struct buf *ret_holder, struct error *ret_error)
{
    const Mvccpb__KeyValue *oldest;
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    RETURN_IF_ERROR(key_set_read(&k, c, key, NO_END, ret_error));
    *ret_is_held = k.count > 0;
    if (!k.count)
        return ST_OK;
    oldest = k.list[0];
    if (oldest->lease == lease->id)
        RETURN_IF_ERROR(plan_list_overlapping(&k, c, prefix, PART_LOCK, ret_error));
    for (size_t i = 0; i < k.count; i++)
        if (staging_is_lock(key_of(k.list[i])) && k.list[i]->create_revision < oldest->create_revision)
            oldest = k.list[i];
    if (oldest->lease == lease->id)
        return ST_OK;
    return describe(c, key_of(oldest), k.rev, "is rolling out", ret_holder, ret_error);
}

enum status lock_try(struct lease_keeper *lease, struct client *c, struct slice prefix, const struct plan *owner, bool takes_over,
                     struct buf *ret_holder, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};

    if (!lease->id || lease->was_refused)
        RETURN_IF_ERROR(lease_keeper_grant(lease, c, LOCK_TTL_S, ret_error));
    plan_key(prefix, PART_LOCK, &key);
    for (bool is_held = false; !is_held;) {
        RETURN_IF_ERROR(put_lock(lease, c, buf_slice(&key), owner, takes_over, ret_error));
        RETURN_IF_ERROR(find_holder(lease, c, prefix, buf_slice(&key), &is_held, ret_holder, ret_error));
    }
    return ST_OK;
}

/* ---- waiting publishers ---- */

void lock_begin_wait(struct lease_keeper *lease, struct client *c, struct slice prefix, const struct plan *owner)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct error why;
    enum status st = lease->id ? ST_OK : lease_keeper_grant(lease, c, LOCK_TTL_S, &why);

    plan_waiter_key(prefix, lease->id, &key);
    if (st != ST_OK || put_lock(lease, c, buf_slice(&key), owner, true, &why) != ST_OK)
        fprintf(stderr, "note: raftctl undo will not know that this command waits: %s\n", why.text);
}

void lock_end_wait(const struct lease_keeper *lease, struct client *c, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf key = {0}, request = {0};
    struct error ignored; /* the key then ends with the lease */

    plan_waiter_key(prefix, lease->id, &key);
    txn_delete(&request, TXN_THEN, buf_slice(&key), NO_END);
    (void)!rpc_send(c, RPC_TXN, buf_slice(&request), &ignored);
}

/* The keys of a parent itself have a NUL after its prefix. */
static enum status list_with_parents(struct key_set *k, struct client *c, struct slice prefix, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf own = {0};

    RETURN_IF_ERROR(plan_list_staged(k, c, prefix, ret_error));
    while (prefix.len > 1) {
        prefix = parent_prefix(prefix);
        buf_clear(&own);
        buf_append_slice(&own, prefix);
        buf_append_byte(&own, 0);
        RETURN_IF_ERROR(plan_list_staged(k, c, buf_slice(&own), ret_error));
    }
    return ST_OK;
}

void lock_warn_of_waiters(struct client *c, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf text = {0};
    CLEANUP(key_set_fini) struct key_set k = {0};
    struct error ignored; /* the caller's next request meets the same failure */
    enum status st;

    key_set_init(&k);
    st = list_with_parents(&k, c, prefix, &ignored);
    if (st != ST_OK && st != ST_PERMISSION_DENIED)
        return;
    for (size_t i = 0; i < k.count; i++) {
        if (!plan_is_waiter_key(key_of(k.list[i])))
            continue;
        buf_clear(&text);
        if (describe(c, key_of(k.list[i]), k.rev, "is waiting to roll out", &text, &ignored) != ST_OK)
            return;
        fprintf(stderr, "raftctl: warning: %s, and starts when this rollout ends; cancel that job if it has the same change\n",
                buf_text(&text));
    }
}

/* ---- reverts ---- */

static enum status put_revert_note(struct client *c, struct slice directory, int64_t lease, struct slice key, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf note = {0}, request = {0}, path = {0};
    enum status st;

    plan_revert_key(directory, key, &note);
    txn_put(&request, TXN_THEN, buf_slice(&note), key, lease);
    st = rpc_send(c, RPC_TXN, buf_slice(&request), ret_error);
    if (st != ST_PERMISSION_DENIED)
        return st == ST_LEASE_NOT_FOUND ? ST_OK : st;
    key_to_path(directory, &path);
    fprintf(stderr, "warning: another user is rolling out a change to %s, whose rollback may change the reverted files\n", buf_text(&path));
    return ST_OK;
}

enum status lock_note_revert(struct client *c, struct slice prefix, struct slice key, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    struct slice directory;

    key_set_init(&k);
    RETURN_IF_ERROR(plan_list_overlapping(&k, c, prefix, PART_LOCK, ret_error));
    for (size_t i = 0; i < k.count; i++)
        if (staging_is_lock(key_of(k.list[i])) && staging_parse(key_of(k.list[i]), &directory))
            RETURN_IF_ERROR(put_revert_note(c, directory, k.list[i]->lease, key, ret_error));
    return ST_OK;
}

enum status lock_read_reverts(struct client *c, struct slice prefix, int64_t rev, struct key_set *notes, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    enum status st;

    key_set_init(&k);
    st = plan_list_staged(&k, c, prefix, ret_error);
    for (size_t i = 0; st == ST_OK && i < k.count; i++)
        if (plan_is_revert_key(key_of(k.list[i])) && k.list[i]->mod_revision > rev)
            st = key_set_read(notes, c, key_of(k.list[i]), NO_END, ret_error);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}
