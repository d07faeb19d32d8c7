/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/auth/reserved_writes.h"

#include "common/cleanup.h"
#include "proto/staging.h"
#include "raftd/state/auth/rollback_rules.h"
#include "raftd/state/kv/author.h"
#include "raftd/state/kv/kv_commit.h"

#define QUOTA_PART 16          /* this fraction of the quota is a user's limit for each thing that a reader can store */
#define STORED_KEY_BYTES 256   /* counted against that limit for each key, in addition to the key and its value */
#define STORED_LEASE_BYTES 64u /* counted for each lease */

uint64_t state_limited_user(const struct state *s)
{
    bool is_limited = s->members.level >= LEVEL_0_4 && s->who.user.len && auth_authorize_admin(&s->auth, &s->who) != ST_OK;

    return is_limited ? author_id_of_name(s->who.user) : 0;
}

static bool exceeds_quota_part(const struct state *s, uint64_t bytes)
{
    return s->quota_log2 && s->quota_log2 < 64 && bytes > (1ull << s->quota_log2) / QUOTA_PART;
}

/* ---- leases ---- */

enum status reserved_check_grant(const struct state *s)
{
    uint64_t user = state_limited_user(s);

    return user && exceeds_quota_part(s, (leases_usage(&s->leases, user).leases + 1) * STORED_LEASE_BYTES) ? ST_LEASE_LIMIT : ST_OK;
}

static size_t leased_bytes_added(struct state *s, const struct kv_write *w)
{
    size_t len = w->span.from.len;

    if (w->moved_key_len)
        return len > w->moved_key_len ? len - w->moved_key_len : 0;
    return leases_owner(&s->leases, w->span.from) == w->lease ? 0 : len + LEASED_KEY_BYTES;
}

/* A key counts for the user who granted its lease. etcd lets other users attach keys too, so they can use only a part of that limit. */
bool reserved_lease_has_space(const struct state *s, uint64_t user, const struct lease *lease, uint64_t added_bytes)
{
    uint64_t total = leases_usage(&s->leases, lease->user).key_bytes + added_bytes;

    return total <= (lease->user == user ? USER_LEASED_BYTES_MAX : FOREIGN_LEASED_BYTES_MAX);
}

enum status reserved_charge_lease(struct state *s, const struct kv_write *w)
{
    const struct lease *lease = w->lease ? leases_find(&s->leases, w->lease) : NULL;
    size_t added = lease ? leased_bytes_added(s, w) : 0;
    uint64_t user;

    if (!added)
        return ST_OK;
    s->added_leased_bytes += added;
    if (s->members.level >= LEVEL_0_6 && s->leases.bytes + s->added_leased_bytes > LEASES_BYTES_MAX)
        return ST_LIMIT;
    user = state_limited_user(s);
    return user && !reserved_lease_has_space(s, user, lease, s->added_leased_bytes) ? ST_LEASE_LIMIT : ST_OK;
}

/* ---- reserved keys ---- */

/* etcdctl make-mirror copies no leases. Unlike a lock or a chunk, the records of a directory are not meant to expire. */
static bool has_allowed_lease(const struct state *s, const struct key_family *f, const struct kv_write *w)
{
    if (s->members.level >= LEVEL_0_8 && staging_is_records(w->span.from))
        return true;
    return f->lease == LEASE_OPTIONAL || (f->lease == LEASE_REQUIRED) == (w->lease != 0);
}

static bool is_valid_rollback(const struct state *s, struct slice directory, struct slice value)
{
    struct stored_rollback rollback;
    struct arena arena;
    bool is_valid;

    arena_init(&arena);
    is_valid = rollback_parse(s, directory, value, &arena, &rollback);
    arena_fini(&arena);
    return is_valid;
}

/* A permission on the pending key alone must not give its author the directory. */
static enum status authorize_directory(const struct state *s, const struct principal *who, struct slice directory)
{
    CLEANUP(buf_fini) struct buf end = {0};
    struct mvcc_span span = kv_directory_span(directory, &end);

    RETURN_IF_ERROR(auth_authorize_at(&s->auth, who, AUTH_READ, &span, s->members.level));
    return auth_authorize_at(&s->auth, who, AUTH_WRITE, &span, s->members.level);
}

enum status reserved_check_form(const struct state *s, const struct principal *who, const struct key_family *f, const struct kv_write *w)
{
    CLEANUP(buf_fini) struct buf subject = {0};

    if (!family_parse(f, w->span.from, &subject))
        return ST_RESERVED_KEY;
    if (w->is_partial && !f->is_in_tree)
        return ST_RESERVED_KEY;
    if (!has_allowed_lease(s, f, w))
        return ST_RESERVED_KEY;
    if (f->holds_rollback && !is_valid_rollback(s, buf_slice(&subject), w->value))
        return ST_RESERVED_KEY;
    if (f->value_bytes_max && w->value.len > f->value_bytes_max)
        return f->over_limit;
    if (f->holds_rollback && who->user.len)
        RETURN_IF_ERROR(authorize_directory(s, who, buf_slice(&subject)));
    return ST_OK;
}

static int64_t stored_bytes(struct key_amount amount)
{
    return amount.bytes + amount.keys * STORED_KEY_BYTES;
}

/* A user who is over a limit, because of keys from an earlier version, may still make writes that do not add to it. */
static enum status charge_user(struct state *s, const struct key_family *f, const struct kv_write *w, uint64_t user)
{
    struct key_amount *added = &s->added[f - key_families], total, old;

    RETURN_IF_ERROR(key_usage_load(&s->usage, s->store, f));
    total = key_usage_of_user(&s->usage, f, user);
    old = key_usage_of_key(&s->usage, f, user, w->span.from);
    added->keys += 1 - old.keys;
    added->bytes += (int64_t)(w->span.from.len + w->value.len) - old.bytes;
    if (added->keys > 0 && total.keys + added->keys > f->user_keys_max)
        return f->over_limit;
    if (added->bytes > 0 && total.bytes + added->bytes > (int64_t)f->user_bytes_max)
        return f->over_limit;
    /* The writer of a directory can fill the store anyway. */
    if (f->access != ACCESS_DIRECTORY && stored_bytes(*added) > 0 &&
        exceeds_quota_part(s, (uint64_t)(stored_bytes(total) + stored_bytes(*added))))
        return f->over_limit;
    return ST_OK;
}

/* Returns whether a write can change a key of the family. A wide deletion counts only while the family has keys. */
static bool touches_family(const struct state *s, const struct key_family *f, const struct mvcc_span *span)
{
    CLEANUP(buf_fini) struct buf end = {0};
    struct mvcc_span all;

    if (slice_has_prefix(span->from, f->prefix))
        return true;
    if (span->point || !mvcc_span_contains(span, f->prefix))
        return false;
    family_range_end(f, &end);
    all = mvcc_span_of(f->prefix, buf_slice(&end));
    return mvcc_count(s->store, &all) > 0;
}

/* A permission on all keys must not let a user invite a voter, or readmit a removed machine. */
bool reserved_needs_root(const struct state *s, const struct mvcc_span *span)
{
    for (const struct key_family *f = key_families; f < key_families + FAMILY_COUNT; f++)
        if (f->access == ACCESS_ADMIN && touches_family(s, f, span))
            return true;
    return false;
}

enum status reserved_charge_key(struct state *s, const struct key_family *f, const struct kv_write *w)
{
    uint64_t user = f->user_keys_max ? state_limited_user(s) : 0;
    const struct auth_user *account;

    if (!user)
        return ST_OK;
    account = auth_find_user(&s->auth, s->who.user);
    if (!account || !auth_has_permissions(&s->auth, account))
        return ST_PERMISSION_DENIED;
    return charge_user(s, f, w, user);
}

enum status reserved_check_move(const struct state *s, struct slice name)
{
    CLEANUP(buf_fini) struct buf directory = {0};
    bool is_reserved;

    buf_append_slice(&directory, name);
    buf_append_byte(&directory, '/');
    is_reserved = s->members.level >= LEVEL_0_4 && family_of(buf_slice(&directory));
    return is_reserved ? ST_RESERVED_KEY : ST_OK;
}

enum status reserved_foresee_put(struct state *s, struct slice key)
{
    const struct key_family *f = family_of(key);

    if (!f || !f->user_keys_max)
        return ST_OK;
    if (s->members.level < LEVEL_0_4 || !auth_is_on(&s->auth))
        return ST_OK;
    /* While a command is half applied, reads miss its changes so far, and the counts would never get them. */
    if (state_is_applying(s))
        return ST_OK;
    return key_usage_load(&s->usage, s->store, f);
}
