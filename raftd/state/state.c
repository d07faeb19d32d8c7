/* SPDX-License-Identifier: Apache-2.0 */
/* The table of members as it is stored beside the keys, in every checkpoint and snapshot, and as it comes from others. */
#include "raftd/node/services/version_upgrade.h"

#include "common/planted.h"
#include "raftd/node/internal.h"
#include "raftd/state/lease/lease_image.h"

void node_encode_state(const struct node *n, struct buf *out)
{
    members_encode(&n->members, out);
    leases_encode_summary(node_leases(n), out); /* the leases themselves are in pieces beside it */
    auth_encode(&n->auth, out);
}

static enum status decode_members(struct slice state, struct members *ret_members)
{
    struct members members = {0};
    enum status st = members_decode(&members, state);

    if (st != ST_OK || !members.count) {
        members_fini(&members);
        return ST_CORRUPT;
    }
    *ret_members = members;
    return ST_OK;
}

/* Who has sent this may run a program that drops what it does not know. */
static void keep_newer_hold(const struct node *n, struct members *members)
{
    if (members->level == n->members.level && members->hold.number < n->members.hold.number)
        members->hold = n->members.hold;
}

enum status node_decode_state(struct node *n, struct slice state)
{
    struct members members = {0};
    struct auth auth = {0};
    enum status st = decode_members(state, &members);

    if (st == ST_OK)
        st = auth_decode(&auth, state);
    if (st != ST_OK) {
        members_fini(&members);
        auth_fini(&auth);
        return st;
    }
    auth_fini(&n->auth);
    n->auth = auth;
    tokens_drop_all(n->tokens); /* some of them may have ended in what was passed over */
    keep_newer_hold(n, &members);
    members_fini(&n->members);
    n->members = members;
    level_tell(n);
    n->members_changed = true;
    level_forget_unknown(n);
    mvcc_set_compacted(n->options.store, PLANTED(compaction_forgotten) ? -1 : n->members.compacted - 1);
    return ST_OK;
}

bool node_tell_voters(const struct node *n, raft_index index, const struct raft_conf *conf)
{
    return !n->options.voters_fn || n->options.voters_fn(n->options.arg, index, members_voters(conf)) || PLANTED(voters_kept_late);
}

bool node_tell_voters_of(const struct node *n, raft_index index, struct slice state)
{
    struct members members;
    bool kept;

    INVARIANT(decode_members(state, &members) == ST_OK); /* it was tried before */
    kept = node_tell_voters(n, index, &members.conf);
    kept = level_is_kept(n, members.level) && kept;
    members_fini(&members);
    return kept;
}

enum status node_take_state(const struct node *n, struct slice state, struct buf *out)
{
    struct members members;
    struct auth auth = {0};
    enum status st = decode_members(state, &members);

    if (st != ST_OK)
        return st;
    st = auth_decode(&auth, state);
    if (members.level > n->options.level)
        st = ST_CORRUPT; /* nobody sends that to a program that does not know it */
    keep_newer_hold(n, &members);
    if (st == ST_OK) {
        members_encode(&members, out);
        leases_copy_summary(state, out);
        auth_encode(&auth, out);
    }
    members_fini(&members);
    auth_fini(&auth);
    return st;
}
