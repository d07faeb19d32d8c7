/* SPDX-License-Identifier: Apache-2.0 */
/* A request of the kernel with its arguments, saved so that its handler can run later. */
#ifndef FSD_FUSE_SAVED_CALL_H
#define FSD_FUSE_SAVED_CALL_H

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
void saved_call_init(struct saved_call *call, const struct saved_call *arguments);
void saved_call_fini(struct saved_call *call);

/* Ends op without a reply, and passes its request to next, which begins its own op. call may be part of op->own. */
void saved_call_resume(struct saved_call *call, struct op *op, saved_call_fn next);

#endif
