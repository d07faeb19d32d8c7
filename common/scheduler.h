/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs long work in time slices, so that it does not block the event loop. A task does one bounded step per call, and queues
 * itself again while work remains. Each run executes at most one step per class, and the tasks of a class take turns. So the
 * number of queued tasks affects neither the length of a loop iteration nor the progress of another class.
 *
 * The scheduler reads no clock and allocates nothing. A task is embedded in its owner, which cancels it before freeing it.
 */
#ifndef COMMON_SCHEDULER_H
#define COMMON_SCHEDULER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

enum task_class {
    TASK_APPLY,      /* committed entries that take several steps */
    TASK_WATCH,      /* events for watchers that are up to date */
    TASK_CATCH_UP,   /* history and permission checks for watchers */
    TASK_RESPONSE,   /* long responses to clients */
    TASK_BACKGROUND, /* hashes, backups, scrubbing, index trimming */
    TASK_CLASSES
};

struct scheduler;

struct task {
    struct scheduler *scheduler;
    enum task_class class;
    void (*step_fn)(void *arg); /* may queue, cancel or free any task, including its own */
    void *arg;
    bool is_queued;
    int64_t due_ns;
    TAILQ_ENTRY(task) link;
};

struct scheduler {
    TAILQ_HEAD(, task) queues[TASK_CLASSES];
    void (*wake_fn)(void *arg);
    void *arg;
};

/* wake_fn is called when a task is queued: the owner then arranges a run at scheduler_next_ns. */
void scheduler_init(struct scheduler *s, void (*wake_fn)(void *arg), void *arg);
/* Runs the first due task of each class. The task leaves its queue before its step. */
void scheduler_run(struct scheduler *s, int64_t now_ns);
/* Returns when the next task is due, but no earlier than now_ns + 1, which is the next loop iteration. INT64_MAX: none is queued. */
int64_t scheduler_next_ns(const struct scheduler *s, int64_t now_ns);
/* Returns whether a task is due at now_ns. */
bool scheduler_is_busy(const struct scheduler *s, int64_t now_ns);

void task_init(struct task *t, struct scheduler *s, enum task_class class, void (*step_fn)(void *arg), void *arg);
/* Queues a step for the next run. A task that is already queued keeps its place. */
void task_queue(struct task *t);
/* Queues a step for due_ns or later. A task that is already queued keeps its place and gets the new time. */
void task_queue_at(struct task *t, int64_t due_ns);
/* Removes the task from its queue. Does nothing for a task that is not queued, or only zeroed. */
void task_cancel(struct task *t);

#endif
