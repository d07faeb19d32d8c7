/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/commands/token_commands.h"

#include "common/codec.h"
#include "proto/state.pb-c.h"
#include "raftd/node/internal.h"

/*
 * Since when are they good, by the clock of leases? What stood in the log when this member started may be long ago: then their time is partly over.
 * Wall clocks tell that well enough, and are not asked for more: of two members each may have another time.
 */
static int64_t since(const struct node *n)
{
    int64_t age_ns = n->applying.index <= n->last_at_start ? clocks_now(n) - n->applying.time_ns : 0;

    return node_lease_clock(n) - (age_ns > 0 ? age_ns : 0);
}

enum status tokens_apply(struct node *n, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__State__Tokens *r = (const Raftfs__State__Tokens *)request;

    (void)h;
    if (!auth_is_on(&n->auth))
        return ST_AUTH_NOT_ENABLED;
    if (r->auth_revision != auth_revision(&n->auth))
        return ST_AUTH_OLD_REVISION;
    for (size_t i = 0; i < r->n_tokens; i++)
        if (r->tokens[i]->digest.len == TOKEN_DIGEST_BYTES)
            tokens_add(n->tokens, r->tokens[i]->digest.data, slice_of_text(r->tokens[i]->user), since(n));
    if (out) {
        put_le64(buf_reserve(out, 8), n->applying.index);
        buf_commit(out, 8);
    }
    return ST_OK;
}
