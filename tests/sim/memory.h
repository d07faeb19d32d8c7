/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Members of different sizes, for fleet runs. Each publishes its own amount of memory. Real budgets (raftd/state/kv/kv_budget.h) are far
 * above any simulated command, so some members also give their commands a budget of a few KiB. The other members must apply such a
 * command by the proposer's budget, not by their own.
 */
#ifndef TESTS_SIM_MEMORY_H
#define TESTS_SIM_MEMORY_H

#include "tests/sim/member.h"

void memory_draw(struct member_world *s);
/* Returns the memory budget of a command that this member proposes now, or UINT64_MAX if it has none. */
uint64_t memory_budget(const struct sim_member *m);
/* Checks that the member's budget follows the smallest member. The cluster must be at rest, and all members must have published. */
void memory_check_budget(const struct sim_member *m);

#endif
