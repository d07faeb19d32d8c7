/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state machine that installs a version. Pure: install.c performs the steps, and mirror.c stores each state before its step begins.
 *
 *     IDLE -> SWITCHING -> RELOADING -> COMMITTING -> IDLE
 *                 |            |
 *                 +------------+------> REVERTING  -> IDLE, and then a reload of the earlier version
 *                                           ^
 *     IDLE -> REWINDING --------------------+
 *
 * Every step but the switch can be repeated, and an interrupted switch is reverted. The earlier version exists until the commit. A final
 * version stays whatever its reload does, so it goes from SWITCHING to COMMITTING, and is reloaded afterwards.
 */
#ifndef CTL_SYNC_STATE_MACHINE_H
#define CTL_SYNC_STATE_MACHINE_H

#include <stdbool.h>

enum install_phase { PHASE_IDLE, PHASE_REWINDING, PHASE_SWITCHING, PHASE_RELOADING, PHASE_COMMITTING, PHASE_REVERTING };
enum install_step { STEP_NONE, STEP_SWITCH, STEP_RELOAD, STEP_COMMIT, STEP_UNCOMMIT, STEP_REVERT };

struct machine {
    enum install_phase phase;
    bool needs_reload; /* the service may have loaded other files than those in DIR */
    bool was_empty;    /* there is no earlier version to return to */
    bool is_final;     /* matters only during the switch, so it is not stored */
};

/* Returns the state in which a new version is ready for the switch. */
struct machine machine_begin(bool was_empty, bool is_final);
/* Returns the state in which to continue after a crash in the state `m`. */
struct machine machine_recover(struct machine m);
enum install_step machine_step(struct machine m);
/* Returns the state after the step of `m` has succeeded or failed. */
struct machine machine_next(struct machine m, bool has_succeeded);

#endif
