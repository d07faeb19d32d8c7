/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The view .revisions: a directory for each revision that the store still has, which is the whole tree as it was then.
 *
 *     .revisions/N         read only; below it everything is served as in the tree itself (view.h)
 *     .revisions/current   a symbolic link to the newest one, and
 *     .revisions/oldest    to the one behind which all were compacted. Only these two are listed
 */
#ifndef FSD_VIEWS_REVISIONS_H
#define FSD_VIEWS_REVISIONS_H

#include "fsd/views/virtual_dir.h"

extern const struct view_ops revisions_view_ops;

#endif
