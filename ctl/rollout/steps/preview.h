/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out from the reports, before a commit, which hosts it reaches, and whose local changes it overwrites. It warns on standard error. */
#ifndef CTL_ROLLOUT_STEPS_PREVIEW_H
#define CTL_ROLLOUT_STEPS_PREVIEW_H

#include "ctl/rollout/hosts/roster.h"

/* Initialize with zeros. */
struct preview {
    bool is_revert;
    size_t running_count; /* of the running hosts whose files change */
    struct buf directory; /* the shortest prefix that one of these hosts reports on */
    struct buf warning;   /* the last one, which a retry does not repeat */
};

void preview_fini(struct preview *v);
/* Examines a roster that has a publication, and has been polled. */
void preview_roster(struct preview *v, const struct roster *r);
/*
 * For a command that does not wait for the hosts. It reads the reports only for a dry run or a terminal, so that a script makes no further
 * requests. It is silent if they cannot be read. Blocks.
 */
void preview_changes(struct preview *v, struct client *c, const struct changes *ch);

#endif
