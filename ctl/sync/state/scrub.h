/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A scan trusts a file whose inode, size and times are unchanged, but a faulty disk changes only the contents. A scrub reads all files of DIR
 * and of the kept trees. A corrupt file in DIR then counts as modified, and a corrupt kept tree is no longer used.
 */
#ifndef CTL_SYNC_STATE_SCRUB_H
#define CTL_SYNC_STATE_SCRUB_H

#include "ctl/sync/state/mirror.h"

/* Scrubs if m->needs_scrub is set, or if no scrub has finished since the boot. The machine must be idle. The next call repeats a failed one. */
void scrub_if_due(struct mirror *m);

#endif
