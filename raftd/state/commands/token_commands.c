/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/commands/token_commands.h"

#include "common/codec.h"
#include "proto/state.pb-c.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/state.h"

enum status tokens_apply(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__State__Tokens *r = (const Raftfs__State__Tokens *)request;

    (void)h;
    if (!auth_is_on(&s->auth))
        return ST_AUTH_NOT_ENABLED;
    if (r->auth_revision != auth_revision(&s->auth))
        return ST_AUTH_OLD_REVISION;
    for (size_t i = 0; i < r->n_tokens; i++)
        if (r->tokens[i]->digest.len == TOKEN_DIGEST_BYTES)
            tokens_add(s->tokens, r->tokens[i]->digest.data, slice_of_text(r->tokens[i]->user), s->now_ns - s->input->token_age_ns);
    if (out) {
        put_le64(buf_reserve(out, 8), s->index);
        buf_commit(out, 8);
    }
    return ST_OK;
}
