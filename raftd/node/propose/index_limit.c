/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/propose/index_limit.h"

#include "common/u64.h"
#include "proto/staging.h"
#include "raftd/node/internal.h"
#include "raftd/state/auth/index_growth.h"
#include "raftd/state/kv/author.h"

#define NEW_KEYS_PARTS 16u /* one of these parts of the reserve is for the new keys of a user, and half of them for those of all */
#define REPAIR_PARTS 4u    /* one of these is for its repairs between two compactions */

/*
 * Returns what the client may still add. A client without a user has no other users to protect, and root has to repair for all. A rollback
 * gets one more part, because its publication may have used up the first.
 *
 * History does not count against the limit. Until it has been compacted, it may take the reserve except for one part for repairs.
 */
static struct index_bytes allowance(const struct node *n, const struct principal *who)
{
    uint64_t limit = node_voter_plan(n).index_bytes, reserve = limit / 2, used = node_index_bytes(n), left = u64_minus(limit, used);
    uint64_t after_compaction =
        u64_min(u64_minus(limit, node_live_index_bytes(n)), u64_minus(limit + reserve - reserve / REPAIR_PARTS, used));
    uint64_t user = who ? index_user(who) : 0;
    bool is_rollback = who && who->rollback_rev;
    uint64_t extra = is_rollback ? reserve / REPAIR_PARTS : 0;
    struct principal author = {.user = extra ? author_user(who->rollback_author) : slice_of(NULL, 0),
                               .auth_revision = auth_revision(&n->state.auth)};
    const uint8_t *row = chunk_table_get(&n->reserve_users, slice_of(&user, sizeof user));
    struct index_bytes taken = {0}, result = {left, u64_minus(limit + reserve + extra, used)};

    if (row)
        memcpy(&taken, row, sizeof taken);
    if (user)
        result.new_keys = u64_min(left + u64_minus(reserve / NEW_KEYS_PARTS, taken.new_keys), u64_minus(limit + reserve / 2, used));
    if (user && auth_authorize_admin(&n->state.auth, extra ? &author : who) != ST_OK)
        result.repairs = u64_min(left + u64_minus(reserve / REPAIR_PARTS + extra, taken.repairs), result.repairs);
    result.new_keys = u64_max(result.new_keys, after_compaction);
    result.repairs = u64_max(result.repairs, after_compaction);
    return result;
}

static void note_key(void *is_named, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    (void)lease;
    *(bool *)is_named |= use == KEYS_READ && staging_is_lock(span->from);
}

/* A rollback may restore keys that a compaction has removed. That of a rollout names its lock. */
static bool names_lock(struct node *n, const struct proposal *p)
{
    const ProtobufCMessage *request = proposal_decode(p, &n->arena);
    bool is_named = false;

    if (request)
        command_row_of(p->kind)->spans_fn(request, note_key, &is_named);
    arena_reset(&n->arena);
    return is_named;
}

/* A tree move or a commit can add any amount. Other writes add at most their own size, and that again for a lease. */
static bool may_reach_limit(const struct node *n, const struct proposal *p)
{
    uint64_t bytes = node_index_bytes(n) + (1 + LEASE_MEMORY_FACTOR) * n->requests->queued_bytes;

    if (p->kind != COMMAND_PUT && p->kind != COMMAND_TXN)
        return p->kind == COMMAND_MOVE || p->kind == COMMAND_COMMIT;
    return (bytes > MEMORY_BYTES_MIN / 8 || n->options.index_bytes_max) && bytes > node_voter_plan(n).index_bytes / 2;
}

enum status index_limit_check(struct node *n, const struct principal *who, const struct proposal *p)
{
    struct index_bytes left;
    bool is_repair;

    if (p->kind != COMMAND_LEASE_GRANT)
        return ST_OK;
    /* Locks and staged commits need leases, so a grant is a repair unless leases fill the index. */
    is_repair = LEASE_MEMORY_FACTOR * n->state.leases.bytes < node_voter_plan(n).index_bytes;
    left = allowance(n, who);
    return (is_repair ? left.repairs : left.new_keys) ? ST_OK : ST_INDEX_FULL;
}

/* Rollbacks and locks must still work when other new keys are refused. */
static bool counts_new_keys_as_repairs(struct node *n, const struct principal *who, const struct proposal *p)
{
    if (who && who->rollback_rev)
        return true;
    return p->kind != COMMAND_PUT && names_lock(n, p);
}

void index_limit_set_ceilings(struct node *n, const struct principal *who, const struct proposal *p, struct node_request *r)
{
    struct index_bytes left;

    if (!may_reach_limit(n, p))
        return;
    left = allowance(n, who);
    if (counts_new_keys_as_repairs(n, who, p))
        left.new_keys = left.repairs;
    left.new_keys += n->state.members.index_growth;
    left.repairs += n->state.members.index_growth;
    n->requests->queued_bytes -= r->entry->len;
    r->entry = command_with_ceilings(r->entry, left);
    n->requests->queued_bytes += r->entry->len;
}

/* Every member counts the commands of all members. A restart forgets the counts; the size of the index still bounds their sum. */
void index_limit_on_applied(struct node *n, const struct apply_result *result)
{
    struct chunk_table *users = &n->reserve_users;
    struct index_bytes taken;
    uint64_t excess;
    struct slice id;
    uint8_t *row;
    bool is_new;

    if (!result->growing_user && !users->count)
        return;
    excess = u64_minus(node_index_bytes(n), node_voter_plan(n).index_bytes);
    if (!excess)
        chunk_table_fini(users);
    users->tail_bytes = sizeof taken;
    for (struct chunk_table_cursor c = {0}; result->is_compacted && chunk_table_next(users, &c, &id, NULL);)
        memset(chunk_table_edit(users, id) + offsetof(struct index_bytes, repairs), 0, sizeof taken.repairs);
    if (!excess || !result->growing_user)
        return;
    row = chunk_table_put(users, slice_of(&result->growing_user, sizeof result->growing_user), &is_new);
    memcpy(&taken, row, sizeof taken);
    taken.new_keys += u64_min(result->growth.new_keys, excess);
    taken.repairs += u64_min(result->growth.repairs, excess);
    memcpy(row, &taken, sizeof taken);
}
