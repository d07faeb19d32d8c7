/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/decoded.h"

#include "proto/nesting.h"
#include "raftd/state/commands/command_table.h"

#define PUT_BYTES 128u   /* enough for a put with a value of any length */
#define SMALL_BYTES 512u /* enough for a transaction with one compare and one put */

const struct proposal *decoded_get(struct decoded *d, enum command_kind kind, struct slice message)
{
    const struct command_row *row = command_row_of(kind);
    struct proposal *p = &d->proposal;

    if (p->kind == kind && p->payload.data == message.data && p->payload.len == message.len)
        return p;
    decoded_fini(d);
    arena_init_small(&d->arena, row->nests ? SMALL_BYTES + message.len / 2 : PUT_BYTES);
    *p = (struct proposal){.kind = kind, .payload = message};
    if (proto_has_few_parts(row->request, message))
        p->request = command_decode(row, &d->arena, message);
    if (row->operations_fn && p->request)
        p->operations = row->operations_fn(p->request);
    return p;
}

bool decoded_is_small(const struct decoded *d)
{
    return arena_bytes(&d->arena) <= SMALL_BYTES + d->proposal.payload.len;
}

void decoded_fini(struct decoded *d)
{
    arena_fini(&d->arena);
    d->proposal = (struct proposal){0};
}
