/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/auth/write_gate.h"

#include "common/cleanup.h"
#include "common/planted.h"
#include "proto/pending.h"
#include "raftd/state/auth/index_growth.h"
#include "raftd/state/auth/lease_access.h"
#include "raftd/state/auth/reserved_writes.h"
#include "raftd/state/auth/rollback_rules.h"

struct writer {
    const struct state *state;
    const struct principal *who;
    struct chunk_table *passed_leases; /* checking a lease walks over its keys, and a move may keep all of them on it */
};

/* A pending key must leave space for the command that runs its rollback. */
static enum status check_size(const struct writer *x, const struct key_family *f, const struct kv_write *w)
{
    bool is_pending_key = f && f->holds_rollback && !PLANTED(own_command_unbounded);
    uint64_t key_copies = is_pending_key ? PENDING_KEY_COPIES : 1;

    if (x->state->members.level < LEVEL_0_6 || w->is_delete)
        return ST_OK;
    if (w->moved_key_len && PLANTED(moved_size_unchecked))
        return ST_OK;
    return key_copies * w->span.from.len + w->value.len + w->kept_bytes > x->state->record_bytes_max ? ST_RECORD_TOO_LARGE : ST_OK;
}

static enum status authorize_lease(const struct writer *x, int64_t lease)
{
    bool is_new;

    chunk_table_put(x->passed_leases, slice_of(&lease, sizeof lease), &is_new); /* a failure ends the command */
    return is_new ? state_authorize_lease(x->state, x->who, AUTH_WRITE, lease) : ST_OK;
}

/* A command without a user comes from a member, or was admitted while authentication was off. */
static enum status check_authority(const struct writer *x, const struct key_family *f, const struct kv_write *w)
{
    const struct state *s = x->state;

    if (x->who->rollback_rev)
        return rollback_check_write(s, x->who, w);
    if (!x->who->user.len || auth_authorize_admin(&s->auth, x->who) == ST_OK)
        return ST_OK;
    if (s->members.level >= LEVEL_0_4 && reserved_needs_root(s, &w->span))
        return ST_PERMISSION_DENIED;
    if (s->members.level < LEVEL_0_6)
        return ST_OK;
    if (!f || f->is_in_tree)
        RETURN_IF_ERROR(auth_authorize_at(&s->auth, x->who, AUTH_WRITE, &w->span, s->members.level));
    return w->lease && !PLANTED(moved_lease_unchecked) ? authorize_lease(x, w->lease) : ST_OK;
}

static bool must_check_form(const struct writer *x, const struct kv_write *w)
{
    if (w->is_delete)
        return false;
    if (w->moved_key_len)
        return x->state->members.level >= LEVEL_0_6;
    return x->state->members.level >= LEVEL_0_4;
}

static enum status check_rules(const struct writer *x, const struct key_family *f, const struct kv_write *w)
{
    bool has_form = f && must_check_form(x, w);

    RETURN_IF_ERROR(check_authority(x, f, w));
    if (has_form)
        RETURN_IF_ERROR(reserved_check_form(x->state, x->who, f, w));
    return check_size(x, f, w);
}

enum status write_gate_check(void *state, const struct kv_write *w)
{
    struct state *s = state;
    const struct key_family *f = family_of(w->span.from);

    RETURN_IF_ERROR(check_rules(&(struct writer){s, &s->who, &s->passed_leases}, f, w));
    RETURN_IF_ERROR(reserved_charge_lease(s, w));
    RETURN_IF_ERROR(index_growth_charge(s, w));
    return f && !w->is_delete ? reserved_charge_key(s, f, w) : ST_OK;
}
