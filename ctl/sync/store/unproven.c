/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/store/unproven.h"

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/config/rollback.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/rollout/records/record_store.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "fskeys/reserved_ranges.h"
#include "proto/pending.h"

void unproven_fini(struct unproven *u)
{
    buf_fini(&u->ticket.key);
    buf_fini(&u->marker.key);
    buf_fini(&u->keep.key);
}

static enum status read_candidate(struct unproven *u, struct client *c, struct slice prefix, struct slice host, struct listing *l,
                                  struct error *ret_error)
{
    struct key_set k;
    struct ticket t;
    struct plan p = {0};
    enum status st;

    key_set_init(&k);
    k.rev = l->version.read_rev;
    plan_ticket_key(prefix, host, &u->ticket.key);
    st = key_set_read(&k, c, buf_slice(&u->ticket.key), NO_END, ret_error);
    t = ticket_decode(k.count ? k.list[0] : NULL);
    key_set_fini(&k);
    u->ticket.rev = t.rev;
    u->plan_to_check = t.kind == TICKET_PREPARE ? t.plan_id : 0;
    if (t.kind == TICKET_ADMITTED)
        st = plan_read_candidate(c, prefix, t.plan_id, l, &p, ret_error);
    if (p.id) {
        plan_key(prefix, PART_PLAN, &u->marker.key);
        u->marker.rev = p.id;
        u->is_candidate = true;
        u->lease = p.lease;
        u->period_ns = p.hold_s * NS_PER_S;
    }
    if (st == ST_PERMISSION_DENIED)
        buf_clear(&u->ticket.key);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static bool has_key_of(const struct listing *l, int64_t rev)
{
    for (size_t i = 0; i < l->keys.count; i++)
        if (l->keys.list[i]->mod_revision == rev)
            return true;
    return false;
}

/* The period has a margin, so that the host asks the store only after the deadline. */
static void read_note(struct unproven *u, const struct listing *l, size_t denied_len)
{
    CLEANUP(buf_fini) struct buf key = {0};
    const Mvccpb__KeyValue *stamp = note_find_pending(l, &key);
    struct slice directory;
    int64_t seconds;

    if (stamp && pending_parse(buf_slice(&key), &directory, &seconds) && directory.len <= denied_len) {
        buf_append_slice(&u->marker.key, key_of(stamp));
        u->marker.rev = stamp->mod_revision;
        u->period_ns = seconds * NS_PER_S + UNPROVEN_GRACE_NS;
        u->is_blind = true;
    }
}

/* Of the unconfirmed publications that have changed this tree, it takes the oldest. */
static enum status read_pending(struct unproven *u, struct client *c, struct slice prefix, const struct listing *l, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    struct slice top;
    size_t denied_len = 0; /* of the lowest directory whose pending keys the user may not read, or 0 */
    enum status st;

    key_set_init(&k);
    k.rev = l->version.read_rev;
    k.is_keys_only = true;
    st = rollback_read_overlapping(c, prefix, &k, &top, ret_error);
    if (st == ST_PERMISSION_DENIED)
        denied_len = prefix.len;
    else if (st == ST_OK && top.len > 1)
        denied_len = parent_prefix(top).len;
    for (size_t i = 0; i < k.count; i++) {
        const Mvccpb__KeyValue *kv = k.list[i];
        struct slice directory;
        int64_t seconds;
        if (!pending_parse(key_of(kv), &directory, &seconds) || (u->marker.rev && u->marker.rev < kv->mod_revision) ||
            !pending_key_concerns(key_of(kv), prefix) || !has_key_of(l, kv->mod_revision))
            continue;
        buf_clear(&u->marker.key);
        buf_append_slice(&u->marker.key, key_of(kv));
        u->marker.rev = kv->mod_revision;
        u->period_ns = seconds * NS_PER_S;
    }
    if (denied_len && !u->marker.rev)
        read_note(u, l, denied_len);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

void unproven_drop_marker(struct unproven *u)
{
    buf_clear(&u->marker.key);
    u->marker.rev = 0;
    u->is_blind = false;
}

enum status unproven_read(struct unproven *u, struct client *c, struct slice prefix, struct slice host, struct listing *l,
                          struct error *ret_error)
{
    unproven_fini(u);
    *u = (struct unproven){.asked_ns = clock_monotonic_ns()};
    if (host.len)
        RETURN_IF_ERROR(read_candidate(u, c, prefix, host, l, ret_error));
    return !u->is_candidate && l->keys.is_raftd ? read_pending(u, c, prefix, l, ret_error) : ST_OK;
}

enum status unproven_recheck(struct unproven *u, struct client *c, bool *ret_is_unchanged, struct error *ret_error)
{
    const struct watched_key *keys[] = {&u->ticket, &u->marker, &u->keep};
    int64_t start_ns = clock_monotonic_ns();
    bool is_unchanged = true;

    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        CLEANUP(key_set_fini) struct key_set k = {0};
        key_set_init(&k);
        k.is_keys_only = true;
        if (buf_len(&keys[i]->key))
            RETURN_IF_ERROR(key_set_read(&k, c, buf_slice(&keys[i]->key), NO_END, ret_error));
        is_unchanged &= keys[i]->rev == (k.count ? k.list[0]->mod_revision : 0);
    }
    if (is_unchanged)
        u->asked_ns = start_ns;
    *ret_is_unchanged = is_unchanged;
    return ST_OK;
}

enum status unproven_was_kept(struct client *c, struct slice prefix, int64_t rev, int64_t at, bool *ret_was_kept, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};
    enum status st = listing_read_since(&l, c, prefix, rev, at, ret_error);

    *ret_was_kept = st == ST_OK && listing_has_write(&l, rev);
    return st == ST_COMPACTED ? ST_OK : st;
}

enum status unproven_was_replaced(struct client *c, struct slice prefix, const struct listing *l, int64_t rev, bool *ret_was_replaced,
                                  struct error *ret_error)
{
    const Mvccpb__KeyValue *last = listing_find_last_write(l);
    CLEANUP(key_set_fini) struct key_set k = {0};

    *ret_was_replaced = false;
    if (!last || note_find_rolled_back(l, rev) || note_reverts(l, rev))
        return ST_OK;
    key_set_init(&k);
    k.rev = l->version.read_rev;
    k.is_keys_only = k.has_authors = true;
    RETURN_IF_ERROR(key_set_read(&k, c, key_of(last), NO_END, ret_error));
    if (k.count && k.list[0]->author) /* a rollback by the cluster has none */
        RETURN_IF_ERROR(unproven_was_kept(c, prefix, rev, last->mod_revision - 1, ret_was_replaced, ret_error));
    return ST_OK;
}

/* The record of a rollout is written before its plans, and no other rollout of these files can begin until it ends. */
enum status unproven_was_promoted(struct client *c, struct slice prefix, int64_t plan_id, bool *ret_was_promoted, struct error *ret_error)
{
    bool was_promoted = false;

    for (;; prefix = parent_prefix(prefix)) {
        CLEANUP(records_fini) struct records rs = {0};
        RETURN_IF_ERROR(records_read(&rs, c, prefix, 0, ret_error));
        for (const struct record *r = rs.list; r < rs.list + rs.count; r++)
            was_promoted |= r->id < plan_id && plan_id < r->rev && !r->undone_rev;
        if (was_promoted || rs.is_denied || prefix.len == 1)
            break;
    }
    *ret_was_promoted = was_promoted;
    return ST_OK;
}
