/* SPDX-License-Identifier: Apache-2.0 */
/* A request of the kernel with its arguments, saved so that its handler can run later. */
#ifndef FSD_FUSE_SAVED_CALL_H
#define FSD_FUSE_SAVED_CALL_H

#include <stdlib.h>

#include "common/mem.h"
#include "fsd/client/op.h"

enum saved_call_kind { CALL_LOOKUP, CALL_GETATTR, CALL_OPEN, CALL_OPENDIR, CALL_GETXATTR };

struct saved_call {
    enum saved_call_kind kind;
    fuse_ino_t id;
    const char *name; /* of lookup and getxattr */
    size_t size;      /* of getxattr */
    bool has_fi;      /* of getattr */
    struct fuse_file_info fi;
    char *name_copy; /* set by saved_call_init */
};

/* The next stage of serving a request. */
typedef void (*saved_call_fn)(fuse_req_t req, struct saved_call *call);

/* Copies the arguments, because libfuse reuses its buffer for the next request. */
static inline void saved_call_init(struct saved_call *call, const struct saved_call *arguments)
{
    *call = *arguments;
    call->name_copy = arguments->name ? mem_text(arguments->name) : NULL;
    call->name = call->name_copy;
}

static inline void saved_call_fini(struct saved_call *call)
{
    free(call->name_copy);
    call->name_copy = NULL;
}

/* Ends op without a reply, and passes its request to next, which begins its own op. call may be part of op->own. */
static inline void saved_call_resume(struct saved_call *call, struct op *op, saved_call_fn next)
{
    struct saved_call taken = *call;
    fuse_req_t req = op->req;

    call->name_copy = NULL;
    fuse_req_interrupt_func(req, NULL, NULL);
    op_end(op);
    next(req, &taken);
    saved_call_fini(&taken);
}

#endif
