/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs a schedule on bare cores (cores.h). No time passes: a message stays in transit, and a batch with its disk, until a step completes it.
 *
 * A step is one action of one member, followed by rounds within a group of members. In a round, the disks of the group complete their
 * batches, and then the messages that are in transit within the group arrive. Any sequence of steps is valid, because an action that
 * is impossible does nothing. So a failing schedule can be shrunk by leaving out steps.
 */
#ifndef TESTS_SIM_SCHEDULE_H
#define TESTS_SIM_SCHEDULE_H

#include "common/buf.h"
#include "tests/sim/cores.h"

#define SCHEDULE_STEPS_MAX 40
#define SCHEDULE_TRANSIT_MAX 128 /* further messages are lost */

enum step_action {
    STEP_WAIT,
    STEP_CAMPAIGN, /* the whole group has lost its leader */
    STEP_ADD_VOTER,
    STEP_ADD_LEARNER,
    STEP_REMOVE,
    STEP_WRITE,
    STEP_READ,
    STEP_TICK,
    STEP_DOWN,
    STEP_SYNC,
    STEP_CHECKPOINT,
    STEP_KILL, /* the member starts again at once, as after the next action */
    STEP_POWER_CUT,
    STEP_OTHER_RELEASE, /* a kill, after which the member has gained or lost direct commits */
    STEP_ACTIONS
};

struct step {
    uint8_t action; /* enum step_action */
    uint8_t member;
    uint8_t argument; /* the member that is added or removed; the batches that a crash leaves */
    uint8_t group;    /* a bit for each member */
    uint8_t stalled;  /* the members of the group whose disks complete nothing */
    uint8_t rounds;
    bool drops_messages; /* all that are in transit before the action */
};

struct schedule {
    uint8_t members, founders;
    bool has_small_messages; /* of one entry each */
    uint8_t count;
    struct step steps[SCHEDULE_STEPS_MAX];
};

struct transit {
    unsigned from, to;
    struct buf frame;
};

/* A cluster that runs a schedule. */
struct schedule_run {
    struct cores cores;
    struct transit transit[SCHEDULE_TRANSIT_MAX]; /* oldest first */
    size_t transit_count;
};

/* Starts the members, and runs all steps. A failed check ends the process (report.h). */
struct schedule_run *schedule_run_new(const struct schedule *schedule);
void schedule_run_step(struct schedule_run *run, const struct step *step);
void schedule_run_free(struct schedule_run *run);

#endif
