/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A source has no .git (source.h), so a publication deletes each .git of the store. That is right for one that a publication has leaked,
 * but a repository that is kept in a mount may exist nowhere else.
 */
#ifndef CTL_CONFIG_REPOSITORY_GUARD_H
#define CTL_CONFIG_REPOSITORY_GUARD_H

#include "ctl/config/source.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/summary.h"

/*
 * Fails if the changes from `current` to `tree` delete a .git that no publication is known to have made, unless a pattern of the source
 * excludes it. It sends requests, and blocks, only if they delete a .git.
 */
enum status repository_guard_check(const struct source *s, struct client *c, const struct listing *current, const struct tree *tree,
                                   const struct summary *changes, struct error *ret_error) MUST_CHECK;

#endif
