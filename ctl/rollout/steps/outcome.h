/* SPDX-License-Identifier: Apache-2.0 */
/* The end of a rollout (procedure.h): the verdict, and the return of the hosts after a failure. The calls block. */
#ifndef CTL_ROLLOUT_STEPS_OUTCOME_H
#define CTL_ROLLOUT_STEPS_OUTCOME_H

#include "ctl/rollout/steps/rollout.h"

/* Ends the poll, and sets the reason, after a signal or a hangup (ctl/client/interrupt.h). */
bool outcome_is_interrupted(struct rollout *r, struct poll_round *p);
/* Sets the reason from a host that has failed, unless that has been named already. `change` is what it may have rejected. */
void outcome_blame(struct rollout *r, const char *change);
/* Keeps the first host that has failed for the record. Call it after each judgment, because the next report replaces its error. */
void outcome_note_failure(struct rollout *r);
/* Ends the waves for r->reason, waits for the hosts, and fails with the one message. */
enum status outcome_stop(struct rollout *r, struct error *ret_error);
/* Waits for the verdict on r->publication. If a host fails, it rolls back what was saved, waits for the hosts, and fails likewise. */
enum status outcome_judge(struct rollout *r, struct error *ret_error) MUST_CHECK;
/* Adds the notes and the condition that make the undo of the publication its rollback. */
void outcome_mark_rollback(const struct rollout *r, struct changes *ch);

#endif
