/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers of the kernel's requests. They validate a request and pass it to the table of its view or handle (view_ops.h). */
#ifndef FSD_FUSE_DISPATCH_H
#define FSD_FUSE_DISPATCH_H

#include "fsd/view_ops.h"

extern const struct fuse_lowlevel_ops dispatch_handlers;

/* The value of fs->view_ops. */
extern const struct view_ops *const dispatch_views[VIEW_OPS_PAST + 1];

#endif
