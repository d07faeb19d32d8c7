/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when the link breaks and heals, and when the store is compacted. */
#ifndef TESTS_MOUNTSIM_FAULTS_H
#define TESTS_MOUNTSIM_FAULTS_H

#include <stdint.h>

/* Injects faults on a task until that time. The last one may still be in force then. */
void faults_run(int64_t until_ns);
/* Makes a fault likely now. Call it just after a write or a lock. */
void faults_aim(void);

#endif
