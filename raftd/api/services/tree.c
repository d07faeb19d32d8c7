/* SPDX-License-Identifier: Apache-2.0 */
/* raftfs.Tree: what a mount of directories asks for beside etcd's services (proto/tree.proto). */
#include "raftd/api/core/context.h"
#include "raftd/node/commands/kv_move.h"

void api_tree_move(struct api *a, struct grpc_call *call, struct slice message)
{
    const struct proposal *p = decoded_get(&a->write, COMMAND_MOVE, message);
    enum status st = p->request ? kv_check_move((const Raftfs__MoveRequest *)p->request, node_limits(a->node)) : ST_BAD_MESSAGE;

    if (st == ST_OK)
        api_propose_then(a, call, p, NULL); /* not kept decoded: a move is applied in slices, between which its client may go */
    else
        api_fail(call, st);
}
