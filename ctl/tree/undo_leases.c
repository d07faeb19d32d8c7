/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/undo_leases.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/client/lease_probe.h"
#include "ctl/tree/path.h"
#include "proto/signature_key.h"

struct undo_note {
    struct slice key; /* must be first, for order_slices */
    const char *effect, *reason;
};

struct lease_check {
    struct undo *undo;
    struct client *client;
    struct key_set whole;      /* the current keys whose lease etcd has left out of undo.now */
    struct key_set signatures; /* of the old state, above the files that have a lease now */
    struct slice *keys;        /* for the next read */
    size_t key_count, key_cap;
    struct lease_use *uses;
    size_t use_count, use_cap;
};

static void lease_check_fini(struct lease_check *k)
{
    key_set_fini(&k->whole);
    key_set_fini(&k->signatures);
    free(k->keys);
    free(k->uses);
}

static int64_t lease_in(const struct key_set *keys, struct slice key)
{
    const Mvccpb__KeyValue *kv = key_set_find(keys, key);

    return kv ? kv->lease : 0;
}

static int64_t current_lease(const struct lease_check *k, const struct undo_file *f)
{
    return lease_in(k->whole.count ? &k->whole : k->undo->now, f->key);
}

/* ---- reading ---- */

static void want_key(struct lease_check *k, struct slice key)
{
    k->keys = mem_grow(k->keys, &k->key_cap, k->key_count + 1, sizeof *k->keys);
    k->keys[k->key_count++] = key;
}

static enum status read_wanted(struct lease_check *k, struct key_set *set, struct error *ret_error)
{
    size_t count = k->key_count;

    k->key_count = 0;
    return count ? key_set_read_each(set, k->client, k->keys, count, ret_error) : ST_OK;
}

/* etcd shows the lease of a key only together with its value. */
static enum status read_current_leases(struct lease_check *k, struct error *ret_error)
{
    const struct undo *u = k->undo;

    if (!u->now->is_keys_only || u->now->is_raftd)
        return ST_OK;
    for (const struct undo_file *f = u->list; f && f < u->list + u->count; f++)
        if (lease_in(u->before, f->key) && key_set_find(u->now, f->key))
            want_key(k, f->key);
    k->whole.rev = u->now->rev;
    return read_wanted(k, &k->whole, ret_error);
}

/* Returns whether the file has a lease, and in the old state either did not exist or had another lease. */
static bool has_new_lease(const struct lease_check *k, const struct undo_file *f)
{
    const Mvccpb__KeyValue *old = key_set_find(k->undo->before, f->key);
    int64_t lease = current_lease(k, f);

    return lease && (!old || (old->lease && old->lease != lease));
}

static struct slice signature_key_in(struct lease_check *k, struct slice directory)
{
    CLEANUP(buf_fini) struct buf key = {0};

    buf_append_slice(&key, directory);
    buf_append_text(&key, SIGNATURE_NAME);
    return arena_copy(&k->signatures.arena, buf_slice(&key));
}

/* A directory that the user may not read counts as unsigned. Each one above undo.top may have other permissions. */
static enum status read_signatures(struct lease_check *k, struct error *ret_error)
{
    const struct undo *u = k->undo;
    struct ancestor_budget budget = {0};
    struct slice previous = {0}, directory = u->top;
    enum status st;

    for (const struct undo_file *f = u->list; f && f < u->list + u->count; f++) {
        size_t done_len = slice_common_prefix_len(previous, f->key);
        if (!has_new_lease(k, f))
            continue;
        previous = f->key;
        for (struct slice d = ancestor_budget_take(&budget, parent_prefix(f->key), done_len); d.len >= u->top.len && d.len > done_len;
             d.len--)
            if (slice_ends_with_slash(d))
                want_key(k, signature_key_in(k, d));
    }
    k->signatures.rev = u->before->rev;
    k->signatures.is_keys_only = true;
    st = read_wanted(k, &k->signatures, ret_error);
    while (st == ST_OK && previous.len && directory.len > 1) {
        directory = parent_prefix(directory);
        want_key(k, signature_key_in(k, directory));
        st = read_wanted(k, &k->signatures, ret_error);
    }
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static bool is_signed(const struct lease_check *k, const struct undo_file *f)
{
    for (size_t i = 0; i < k->signatures.count; i++)
        if (slice_has_prefix(f->key, parent_prefix(key_of(k->signatures.list[i]))))
            return true;
    return false;
}

/* ---- deciding ---- */

static void add_note(struct undo *u, const struct undo_file *f, const char *effect, const char *reason)
{
    u->left = mem_grow(u->left, &u->left_cap, u->left_count + 1, sizeof *u->left);
    u->left[u->left_count++] = (struct undo_note){f->key, effect, reason};
}

static void spare(struct undo *u, struct undo_file *f)
{
    f->fate = FATE_SPARED;
    add_note(u, f, "stays as it is", "it has a live lease");
}

/* A service may have registered again. But hosts accept a signed directory only as a whole, and the revert of one revision is explicit. */
static bool must_spare(const struct lease_check *k, const struct undo_file *f)
{
    if (!has_new_lease(k, f))
        return false;
    if (k->undo->is_since)
        return !is_signed(k, f);
    return k->undo->is_saved && f->is_changed && key_set_find(k->undo->before, f->key);
}

static void decide_without_probe(struct lease_check *k, struct undo_file *f)
{
    int64_t lease = f->is_changed ? lease_in(k->undo->before, f->key) : 0;

    f->fate = FATE_UNDONE;
    if (must_spare(k, f)) {
        spare(k->undo, f);
    } else if (lease && lease == current_lease(k, f)) {
        f->fate = FATE_KEEPS_LEASE;
    } else if (lease) {
        k->uses = mem_grow(k->uses, &k->use_cap, k->use_count + 1, sizeof *k->uses);
        k->uses[k->use_count++] = (struct lease_use){.lease = lease, .key = f->key, .arg = f};
    }
}

static void decide_after_refusal(struct lease_check *k, struct undo_file *f, enum status refusal)
{
    struct undo *u = k->undo;
    bool exists = key_set_find(u->now, f->key) != NULL;

    if (current_lease(k, f) && !is_signed(k, f)) {
        spare(u, f);
        return;
    }
    add_note(u, f, exists ? "is removed instead of restored" : "is not restored", lease_explain_refusal(refusal));
    /* A rollback stays a change of the file's directory, because the hosts there wait for its note. */
    f->fate = exists || u->is_saved ? FATE_EXPIRED : FATE_ABSENT;
}

/* The marker of a new directory stays with a spared file. Without it, the directory gets the default mode, which may expose the file. */
static void drop_unchanged(struct undo *u)
{
    struct slice spared = {0};
    size_t kept = 0;

    for (size_t i = u->count; i--;) {
        struct undo_file *f = &u->list[i];
        if (slice_ends_with_slash(f->key) && slice_has_prefix(spared, f->key) && !key_set_find(u->before, f->key))
            f->fate = FATE_SPARED;
        else if (f->fate == FATE_SPARED)
            spared = f->key;
    }
    for (size_t i = 0; i < u->count; i++)
        if (u->list[i].fate != FATE_SPARED && u->list[i].fate != FATE_ABSENT)
            u->list[kept++] = u->list[i];
    if (u->is_since)
        u->same_count += u->count - kept;
    u->count = kept;
}

enum status undo_check_leases(struct undo *u, struct client *c, struct error *ret_error)
{
    CLEANUP(lease_check_fini) struct lease_check k = {.undo = u, .client = c};

    key_set_init(&k.whole);
    key_set_init(&k.signatures);
    u->left_count = 0;
    RETURN_IF_ERROR(read_current_leases(&k, ret_error));
    if (u->is_since)
        RETURN_IF_ERROR(read_signatures(&k, ret_error));
    for (size_t i = 0; i < u->count; i++)
        decide_without_probe(&k, &u->list[i]);
    RETURN_IF_ERROR(lease_probe(c, k.uses, k.use_count, ret_error));
    for (size_t i = 0; i < k.use_count; i++)
        if (k.uses[i].refusal != ST_OK)
            decide_after_refusal(&k, k.uses[i].arg, k.uses[i].refusal);
    if (u->left_count)
        qsort(u->left, u->left_count, sizeof *u->left, order_slices);
    drop_unchanged(u);
    return ST_OK;
}

enum status undo_forget_expired(struct undo *u, struct client *c, struct error *ret_error)
{
    CLEANUP(lease_check_fini) struct lease_check k = {.undo = u, .client = c};

    key_set_init(&k.whole);
    key_set_init(&k.signatures);
    for (const struct undo_file *f = u->list; f && f < u->list + u->count; f++)
        if (f->is_changed && !key_set_find(u->before, f->key) && !key_set_find(u->now, f->key))
            want_key(&k, f->key);
    k.whole.rev = u->rev;
    RETURN_IF_ERROR(read_wanted(&k, &k.whole, ret_error));
    for (struct undo_file *f = u->list; f && f < u->list + u->count; f++)
        if (lease_in(&k.whole, f->key))
            f->fate = FATE_ABSENT;
    drop_unchanged(u);
    return ST_OK;
}

bool undo_leaves_out(const struct undo *u, struct slice key)
{
    return u->left_count && bsearch(&key, u->left, u->left_count, sizeof *u->left, order_slices);
}

void undo_print_leases(const struct undo *u)
{
    CLEANUP(buf_fini) struct buf path = {0};

    fflush(stdout);
    for (const struct undo_note *n = u->left; n && n < u->left + u->left_count; n++) {
        buf_clear(&path);
        key_to_path(n->key, &path);
        fprintf(stderr, "note: %s %s, because %s\n", buf_text(&path), n->effect, n->reason);
    }
}
