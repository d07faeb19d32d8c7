/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/fuse/saved_call.h"

#include <stdlib.h>

#include "common/mem.h"

void saved_call_init(struct saved_call *call, const struct saved_call *arguments)
{
    *call = *arguments;
    call->name_copy = arguments->name ? mem_text(arguments->name) : NULL;
    call->name = call->name_copy;
}

void saved_call_fini(struct saved_call *call)
{
    free(call->name_copy);
    call->name_copy = NULL;
}

void saved_call_resume(struct saved_call *call, struct op *op, saved_call_fn next)
{
    struct saved_call taken = *call;
    fuse_req_t req = op->req;

    call->name_copy = NULL;
    fuse_req_interrupt_func(req, NULL, NULL);
    op_end(op);
    next(req, &taken);
    saved_call_fini(&taken);
}
