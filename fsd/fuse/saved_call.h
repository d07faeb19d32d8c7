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

/* Copies the arguments, because libfuse reuses its buffer for the next request. */
void saved_call_init(struct saved_call *call, const struct saved_call *arguments);
void saved_call_fini(struct saved_call *call);

/* Runs the handler for this kind of call. */
void saved_call_serve(struct saved_call *call, fuse_req_t req, const struct fuse_lowlevel_ops *handlers);
/* Ends op without a reply, and passes its request to the handler, which begins its own op. call may be part of op->own. */
void saved_call_resume(struct saved_call *call, struct op *op, const struct fuse_lowlevel_ops *handlers);

#endif
