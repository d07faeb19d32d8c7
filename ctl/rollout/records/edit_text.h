/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the edits of a directory (edits.h) for people. There must be at least one. */
#ifndef CTL_ROLLOUT_RECORDS_EDIT_TEXT_H
#define CTL_ROLLOUT_RECORDS_EDIT_TEXT_H

#include "ctl/rollout/records/edits.h"

#define EDITS_NAMED_MAX 10

enum edit_selection { EDITS_ALL, EDITS_OLD, EDITS_RECENT };

/* Appends, for example: /app/limit (user ann), /app/motd (uid 1000) and 3 more */
void edits_describe(const struct edits *e, enum edit_selection selection, struct buf *out);
/* Appends the command that shows the edits, or the edited files if the published ones are compacted. */
void edits_append_diff(const struct edits *e, struct buf *out);
/* Appends how to get the published files back. It ends with the command, if there is one. */
void edits_advise(const struct edits *e, struct buf *out);

#endif
