/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What stands in for raftd where levels are concerned (raftd/state/members/cluster_version.h): publishing, and connections that refuse programs which are
 * too old. The rule: whatever is in force, no program that does not know it can take any member's place.
 */
#ifndef TESTS_SIM_LEVEL_H
#define TESTS_SIM_LEVEL_H

#include <stdbool.h>
#include <stdint.h>

struct sim_member;

/* It tells its name and URLs: now, or at a time; again each second until it is applied. */
void level_publish(struct sim_member *m);
void level_publish_soon(struct sim_member *m, int64_t at_ns);
/* That level is in force at it. */
void level_check_raised(const struct sim_member *m, unsigned level);
/* Does the other one not talk to it? Then its operator replaces its program. */
bool level_is_too_old(struct sim_member *m, const struct sim_member *other);
/*
 * Returns whether the member exits for a good reason: it joined with an older program just when the leader proposed a new level, and has
 * reached that entry. Then its next start is with a newer program.
 */
bool level_excuses_exit(struct sim_member *m, const char *text);

#endif
