/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the cluster report with raftd's code, and judges it by what the cluster really commits. It changes nothing in a run. */
#ifndef TESTS_SIM_VERDICT_H
#define TESTS_SIM_VERDICT_H

#include "tests/sim/member.h"

#define VERDICT_STUCK_ELECTIONS 7u /* after so long without a commit, no report may be OK */

struct verdict {
    bool is_ok;
    bool names_stuck; /* it says that a member or the commit makes no progress */
    unsigned failures_tolerated;
};

/* Returns the report of a running member. Summaries cross every link that is not cut, and take no time. */
struct verdict verdict_of(struct sim_member *reporter);
/* Checks that no member reports OK while this leader cannot commit. */
void verdict_check_stuck(struct sim_member *leader);
/* Call it at each tick of a member. */
void verdict_on_tick(struct sim_member *m);

#endif
