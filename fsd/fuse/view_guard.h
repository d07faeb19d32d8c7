/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Permission checks in .revisions and .watch. The kernel checks the modes that an inode shows: below .revisions/N those of revision N,
 * and below .watch the defaults. The guard checks the modes of the tree as well, before a lookup, open, opendir or getxattr is served.
 *
 * Like the kernel, it checks one inode per request. That covers the whole path because the kernel may cache no name in these views
 * (view_checks_lookups), so it sends a lookup for each component.
 *
 * Below .revisions/N, a file whose name has since been removed or moved away is only for its owner and for the writers of its directory.
 * Other users keep it while that change is recent (fsd/client/recent_revisions.h).
 *
 * The guard is active only where the kernel checks modes (allow_other, default_permissions), and never for root.
 */
#ifndef FSD_FUSE_VIEW_GUARD_H
#define FSD_FUSE_VIEW_GUARD_H

#include "fsd/fuse/saved_call.h"

/* Calls next(req, call) at once or after reading the modes, or replies with an error. */
void view_guard_check(fuse_req_t req, struct saved_call *call, saved_call_fn next);

#endif
