/* SPDX-License-Identifier: Apache-2.0 */
#include "common/scheduler.h"

#include <stddef.h>

void scheduler_init(struct scheduler *s, void (*wake_fn)(void *arg), void *arg)
{
    *s = (struct scheduler){.wake_fn = wake_fn, .arg = arg};
    for (unsigned i = 0; i < TASK_CLASSES; i++)
        TAILQ_INIT(&s->queues[i]);
}

static struct task *first_due(const struct scheduler *s, unsigned class, int64_t now_ns)
{
    struct task *t = TAILQ_FIRST(&s->queues[class]);

    while (t && t->due_ns > now_ns)
        t = TAILQ_NEXT(t, link);
    return t;
}

void scheduler_run(struct scheduler *s, int64_t now_ns)
{
    for (unsigned i = 0; i < TASK_CLASSES; i++) {
        struct task *t = first_due(s, i, now_ns);

        if (t) {
            task_cancel(t);
            t->step_fn(t->arg);
        }
    }
}

int64_t scheduler_next_ns(const struct scheduler *s, int64_t now_ns)
{
    int64_t next_ns = INT64_MAX;
    const struct task *t;

    for (unsigned i = 0; i < TASK_CLASSES; i++) {
        TAILQ_FOREACH (t, &s->queues[i], link) {
            if (t->due_ns <= now_ns)
                return now_ns + 1;
            if (t->due_ns < next_ns)
                next_ns = t->due_ns;
        }
    }
    return next_ns;
}

bool scheduler_is_busy(const struct scheduler *s, int64_t now_ns)
{
    for (unsigned i = 0; i < TASK_CLASSES; i++)
        if (first_due(s, i, now_ns))
            return true;
    return false;
}

void task_init(struct task *t, struct scheduler *s, enum task_class class, void (*step_fn)(void *arg), void *arg)
{
    *t = (struct task){.scheduler = s, .class = class, .step_fn = step_fn, .arg = arg};
}

void task_queue(struct task *t)
{
    task_queue_at(t, INT64_MIN);
}

void task_queue_at(struct task *t, int64_t due_ns)
{
    struct scheduler *s = t->scheduler;

    if (!t->is_queued)
        TAILQ_INSERT_TAIL(&s->queues[t->class], t, link);
    t->is_queued = true;
    t->due_ns = due_ns;
    s->wake_fn(s->arg);
}

void task_cancel(struct task *t)
{
    if (t->is_queued)
        TAILQ_REMOVE(&t->scheduler->queues[t->class], t, link);
    t->is_queued = false;
}
