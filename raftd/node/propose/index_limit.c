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

struct key_search {
    const struct mvcc *store;
    bool may_add_key, names_lock;
};

static void note_key(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    struct key_search *s = arg;

    (void)lease;
    s->names_lock |= use == KEYS_READ && staging_is_lock(span->from);
    s->may_add_key |= use == KEYS_PUT && (!span->point || index_key_is_new(s->store, span->from));
}

/* A rollback may restore keys that a compaction has removed. That of a rollout names its lock. */
static struct key_search search_keys(struct node *n, const struct proposal *p)
{
    const ProtobufCMessage *request = proposal_decode(p, &n->arena);
    struct key_search s = {.store = n->state.store};

    if (request)
        command_row_of(p->kind)->spans_fn(request, note_key, &s);
    arena_reset(&n->arena);
    return s;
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
    struct key_search s;

    if (p->kind == COMMAND_LEASE_GRANT) { /* locks and staged commits need leases, so a grant is a repair unless leases fill the index */
        bool is_repair = LEASE_MEMORY_FACTOR * n->state.leases.bytes < node_voter_plan(n).index_bytes;
        struct index_bytes left = allowance(n, who);
        uint64_t left_bytes = is_repair ? left.repairs : left.new_keys;
        return left_bytes ? ST_OK : ST_INDEX_FULL;
    }
    if (n->state.members.level >= LEVEL_0_5 || !may_reach_limit(n, p) || allowance(n, NULL).new_keys)
        return ST_OK;
    s = search_keys(n, p);
    if (s.names_lock && allowance(n, NULL).repairs)
        return ST_OK;
    return s.may_add_key ? ST_INDEX_FULL : ST_OK;
}

/* Rollbacks and locks must still work when other new keys are refused. */
static bool counts_new_keys_as_repairs(struct node *n, const struct principal *who, const struct proposal *p)
{
    if (who && who->rollback_rev)
        return true;
    return p->kind != COMMAND_PUT && search_keys(n, p).names_lock;
}

void index_limit_set_ceilings(struct node *n, const struct principal *who, const struct proposal *p, struct node_request *r)
{
    struct index_bytes left;

    if (!may_reach_limit(n, p))
        return;
    left = allowance(n, who);
    if (n->state.members.level < LEVEL_0_5) {
        if (p->kind == COMMAND_MOVE)
            command_set_budget(r->entry, u64_min(left.new_keys, node_command_memory(n)), node_command_disk(n));
        return;
    }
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
