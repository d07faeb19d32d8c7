/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/task.h"

#include <stdlib.h>
#include <ucontext.h>

#include "common/invariant.h"
#include "common/mem.h"
#include "tests/mountsim/world.h"

#define TASKS_MAX 64u
#define STACK_BYTES (256u << 10)

struct task {
    ucontext_t context;
    void *(*run_fn)(void *arg);
    void *arg, *stack;
    const void *address; /* that it waits for, or NULL */
    int64_t due_ns;
    bool has_ended;
};

static struct {
    struct task *list[TASKS_MAX];
    unsigned count;
    struct task *current;
    ucontext_t main;
} all;

static void enter(void)
{
    all.current->run_fn(all.current->arg);
    all.current->has_ended = true;
    all.current->due_ns = INT64_MAX;
}

struct task *task_start(void *(*run_fn)(void *arg), void *arg)
{
    struct task *t = mem_zero(sizeof *t);

    INVARIANT(all.count < TASKS_MAX && getcontext(&t->context) == 0);
    t->run_fn = run_fn;
    t->arg = arg;
    t->stack = mem_alloc(STACK_BYTES);
    t->context.uc_stack = (stack_t){.ss_sp = t->stack, .ss_size = STACK_BYTES};
    t->context.uc_link = &all.main;
    makecontext(&t->context, enter, 0);
    all.list[all.count++] = t;
    return t;
}

bool task_has_ended(const struct task *t)
{
    return t->has_ended;
}

void task_free(struct task *t)
{
    unsigned at = 0;

    INVARIANT(t->has_ended && !all.current);
    while (all.list[at] != t)
        at++;
    all.list[at] = all.list[--all.count];
    free(t->stack);
    free(t);
}

struct task *task_current(void)
{
    return all.current;
}

void task_wait(const void *address, int64_t deadline_ns)
{
    struct task *t = all.current;

    INVARIANT(t != NULL);
    t->address = address;
    t->due_ns = deadline_ns;
    INVARIANT(swapcontext(&t->context, &all.main) == 0);
}

void task_sleep(int64_t ns)
{
    task_wait(NULL, world.now_ns + ns);
}

void task_wake(const void *address, int64_t delay_ns)
{
    for (unsigned i = 0; i < all.count; i++) {
        struct task *t = all.list[i];
        if (t->address != address)
            continue;
        t->address = NULL;
        t->due_ns = world.now_ns + delay_ns;
    }
}

int64_t task_run_due(void)
{
    unsigned first = all.count ? draw(all.count) : 0, count = all.count;
    int64_t next_ns = INT64_MAX;

    for (unsigned n = 0; n < count; n++) {
        struct task *t = all.list[(first + n) % count];
        if (t->due_ns > world.now_ns)
            continue;
        t->address = NULL;
        all.current = t;
        INVARIANT(swapcontext(&all.main, &t->context) == 0);
        all.current = NULL;
    }
    for (unsigned i = 0; i < all.count; i++)
        if (all.list[i]->due_ns < next_ns)
            next_ns = all.list[i]->due_ns;
    return next_ns;
}

void rwlock_read(struct rwlock *l)
{
    while (l->has_writer || l->waiting_writers)
        task_wait(l, INT64_MAX);
    l->readers++;
}

void rwlock_write(struct rwlock *l)
{
    l->waiting_writers++;
    while (l->has_writer || l->readers)
        task_wait(l, INT64_MAX);
    l->waiting_writers--;
    l->has_writer = true;
}

void rwlock_release(struct rwlock *l)
{
    if (l->has_writer)
        l->has_writer = false;
    else
        l->readers--;
    task_wake(l, 0);
}
