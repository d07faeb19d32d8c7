/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs sessions of generated requests from seeds (doc/testing.md).
 *
 *     test_generator                 the seeds of the quick tier
 *     test_generator FIRST COUNT     a range of seeds
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "raftd/state/commands/command_table.h"
#include "tests/generator/session.h"

#define QUICK_SEEDS 200
#define STEPS 150

static char repetition[300];

static void on_abort(int number)
{
    (void)number;
    (void)!write(STDERR_FILENO, repetition, strlen(repetition));
}

/* A generator whose requests are all rejected would pass every check. */
static bool reaches_everything(const struct session_totals *totals)
{
    bool does = totals->rollbacks > 0;

    printf("%8llu rollbacks\n", (unsigned long long)totals->rollbacks);
    for (unsigned kind = 0; kind < COUNT_OF(totals->accepted); kind++) {
        const struct command_row *row = command_row_of((enum command_kind)kind);

        if (row)
            printf("%8llu %s\n", (unsigned long long)totals->accepted[kind], row->name);
        does = does && (!row || totals->accepted[kind]);
    }
    if (!does)
        printf("one of these never succeeded; make it more likely\n");
    return does;
}

int main(int argc, char **argv)
{
    unsigned long long first = argc == 3 ? strtoull(argv[1], NULL, 10) : 1, count = argc == 3 ? strtoull(argv[2], NULL, 10) : QUICK_SEEDS;
    struct session_totals totals = {0};

    if ((argc != 1 && argc != 3) || !count) {
        fprintf(stderr, "usage: test_generator [FIRST COUNT]\n");
        return 2;
    }
    signal(SIGABRT, on_abort);
    for (unsigned long long seed = first; seed - first < count; seed++) {
        snprintf(repetition, sizeof repetition, "seed %llu failed; repeat with: RAFTFS_TRACE=1 %s %llu 1\n", seed, argv[0], seed);
        session_run(&(struct choices){.rng = &(struct rng){seed}}, STEPS, &totals);
    }
    printf("%llu seeds, %llu requests\n", count, (unsigned long long)totals.requests);
    return count >= QUICK_SEEDS && !reaches_everything(&totals);
}
