/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the last change of a directory, such as an `rm -r`, and the commands that take it back. It only reads. As for a file (last_save.h),
 * revisions count as one change while they follow each other closely, and a publication or a revert is a change of its own.
 */
#ifndef CTL_CONFIG_LAST_CHANGE_H
#define CTL_CONFIG_LAST_CHANGE_H

#include "ctl/client/client.h"

/*
 * Appends the advice, or the denial of the path. Returns false, and appends nothing, if the state before that change is unknown. Blocks for
 * a few seconds at most.
 */
bool last_change_advise(struct client *c, struct slice key, struct buf *out);

#endif
