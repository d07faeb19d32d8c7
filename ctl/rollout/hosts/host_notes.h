/* SPDX-License-Identifier: Apache-2.0 */
/* Repeats the note of a revision (ctl/tree/note.h) in synced subdirectories, because a host reads only the notes of its own tree. */
#ifndef CTL_ROLLOUT_HOSTS_HOST_NOTES_H
#define CTL_ROLLOUT_HOSTS_HOST_NOTES_H

#include "ctl/rollout/hosts/fleet.h"
#include "ctl/tree/note.h"
#include "ctl/tree/tree.h"

/* Adds the note to each directory below ch->directory that the complete changes touch, and that a host of the fleet reports on. */
void host_notes_add(const struct fleet *f, const struct note *n, struct changes *ch);
/*
 * Names the pending key of a publication of `t` in each subdirectory that it changes, because a host may be unable to read that key. A host
 * needs this protection even if it does not report.
 */
void host_notes_add_pending(const struct tree *t, struct changes *ch);
/* Adds the note beside each written file that is named like an editor's, so that a host of that subdirectory takes it as published. */
void host_notes_add_for_editor_names(const struct note *n, struct changes *ch);
/* After the commit, warns on standard error of each synced path that the changes have removed, because its hosts keep their files. Blocks. */
void host_notes_warn_vanished(const struct fleet *f, const struct changes *ch, struct client *c);

#endif
