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

void saved_call_serve(struct saved_call *call, fuse_req_t req, const struct fuse_lowlevel_ops *handlers)
{
    switch (call->kind) {
    case CALL_LOOKUP:
        handlers->lookup(req, call->id, call->name);
        break;
    case CALL_GETATTR:
        handlers->getattr(req, call->id, call->has_fi ? &call->fi : NULL);
        break;
    case CALL_OPEN:
        handlers->open(req, call->id, &call->fi);
        break;
    case CALL_OPENDIR:
        handlers->opendir(req, call->id, &call->fi);
        break;
    case CALL_GETXATTR:
        handlers->getxattr(req, call->id, call->name, call->size);
        break;
    }
}

void saved_call_resume(struct saved_call *call, struct op *op, const struct fuse_lowlevel_ops *handlers)
{
    struct saved_call taken = *call;
    fuse_req_t req = op->req;

    call->name_copy = NULL;
    fuse_req_interrupt_func(req, NULL, NULL);
    op_end(op);
    saved_call_serve(&taken, req, handlers);
    saved_call_fini(&taken);
}
