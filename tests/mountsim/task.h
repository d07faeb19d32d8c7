/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Cooperative threads on the virtual clock. The simulated processes and the mount's own threads are tasks. A task runs until it waits,
 * and the seed decides which one runs next. The mount's event loop is no task: it has the main stack, and must never wait here.
 */
#ifndef TESTS_MOUNTSIM_TASK_H
#define TESTS_MOUNTSIM_TASK_H

#include <stdbool.h>
#include <stdint.h>

struct task;

struct task *task_start(void *(*run_fn)(void *arg), void *arg);
bool task_has_ended(const struct task *t);
/* Frees a task that has ended. */
void task_free(struct task *t);
/* Returns NULL on the main stack. */
struct task *task_current(void);

/* Waits until task_wake() is called with this address, or until the deadline. Check the condition again afterwards. */
void task_wait(const void *address, int64_t deadline_ns);
void task_sleep(int64_t ns);
/* Makes the tasks that wait for this address run after that delay. */
void task_wake(const void *address, int64_t delay_ns);

/* Runs each task that is due. Returns when the next one will be. */
int64_t task_run_due(void);

/* The kernel's rw_semaphore: a waiting writer blocks new readers. */
struct rwlock {
    unsigned readers, waiting_writers;
    bool has_writer;
};

void rwlock_read(struct rwlock *l);
void rwlock_write(struct rwlock *l);
void rwlock_release(struct rwlock *l);

#endif
