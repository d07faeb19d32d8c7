/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two ways to put the version in build/, which m->next lists, into DIR. They are the steps of machine.h:
 *
 *     switch   installs the version, and keeps what it displaces
 *     revert   undoes a switch, or any part of one; can be repeated
 *     commit   files what the switch has displaced; can be repeated
 *     uncommit undoes the commit, so that a revert can follow (rewind.h); can be repeated
 */
#ifndef CTL_SYNC_SWITCH_SWITCH_H
#define CTL_SYNC_SWITCH_SWITCH_H

#include "ctl/sync/state/mirror.h"

/* Exchanges build/ and DIR with one rename, so that DIR is always one complete version. */
enum status exchange_switch(struct mirror *m, struct error *ret_error) MUST_CHECK;
enum status exchange_revert(struct mirror *m, struct error *ret_error) MUST_CHECK;
enum status exchange_commit(struct mirror *m, struct error *ret_error) MUST_CHECK;

/* Performs m->next.changes, each with one rename. */
enum status in_place_switch(struct mirror *m, struct error *ret_error) MUST_CHECK;
enum status in_place_revert(struct mirror *m, struct error *ret_error) MUST_CHECK;
enum status in_place_commit(struct mirror *m, struct error *ret_error) MUST_CHECK;
enum status in_place_uncommit(struct mirror *m, struct error *ret_error) MUST_CHECK;
/* Keeps the edits (kept_edits.h) that the switch, the revert or the rewind will replace, whichever the machine's phase begins. */
void in_place_keep_edits(struct mirror *m);
/* Prepares the switch to a plan that has been built and scanned: decides its changes, and fails for a conflict. */
enum status in_place_prepare(struct mirror *m, struct manifest *plan, struct error *ret_error) MUST_CHECK;

#endif
