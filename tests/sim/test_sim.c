/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Simulates whole clusters in one process (doc/testing.md).
 *
 *     test_sim                    the seeds of the quick tier
 *     test_sim SEED               one seed, with a trace
 *     test_sim FIRST COUNT        a range of seeds
 *
 *     -o KIND     only the runs of that kind: members, fleet, lines, disks or cores; or search, which no other command runs
 *     -b NAME     enable that planted bug (needs --enable-planted-bugs)
 *     -c CHECK    report only the alarms of that check
 *     -j N        use N processes (default: 2)
 *     -k          continue after an alarm
 *     -p          print the progress
 *     -t SECONDS  start no seed after that time
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "common/planted.h"
#include "tests/sim/workers.h"

#define QUICK_SEEDS 100 /* scripts/soak runs fresh ones */
#define REPLAYED_SEEDS 6

#define EVENT_TEXT(name, text) text,
static const char *const event_texts[] = {SIM_EVENTS(EVENT_TEXT)};

static char command[400];

static struct workers_result run_and_print(const struct workers_options *o)
{
    struct workers_result r = workers_run(o);

    for (unsigned i = 0; i < SIM_EVENT_COUNT; i++)
        printf("%12llu %s\n", NUMBER(r.totals.counts[i]), event_texts[i]);
    return r;
}

/* A run depends on its seed alone: not on the runs before it, nor on what the checks draw. */
static bool is_repeatable(struct workers_options o)
{
    uint64_t digest;

    o.count = REPLAYED_SEEDS;
    o.jobs = 1;
    digest = workers_run(&o).totals.digest;
    o.jobs = 2;
    sim_audit_salt = 1;
    if (workers_run(&o).totals.digest == digest)
        return true;
    printf("the first %d seeds did something else the second time\n", REPLAYED_SEEDS);
    return false;
}

static int run_quick_tier(struct workers_options *o, bool has_all_kinds)
{
    struct workers_result r;
    bool ok;

    o->first = 1;
    o->count = QUICK_SEEDS;
    r = run_and_print(o);
    ok = !r.alarms && is_repeatable(*o);
    for (unsigned i = 0; has_all_kinds && !r.alarms && i < SIM_EVENT_COUNT; i++)
        if (!r.totals.counts[i] && i != COUNT_FORCED_FORKS) { /* only a long run meets that: one in hundreds of forced starts */
            printf("the seeds had no %s; make that more likely\n", event_texts[i]);
            ok = false;
        }
    return !ok;
}

static void add_to_command(char option, const char *value)
{
    size_t len = strlen(command);

    snprintf(command + len, sizeof command - len, " -%c '%s'", option, value);
}

static bool plant(const char *name)
{
    add_to_command('b', name);
#ifdef PLANTED_BUGS
    if (planted_switch_on(name))
        return true;
#endif
    fprintf(stderr, "test_sim: this build has no planted bug %s\n", name);
    return false;
}

static unsigned kind_of(const char *name)
{
    if (strcmp(name, "lines") == 0)
        return RUN_LINES;
    if (strcmp(name, "disks") == 0)
        return RUN_DISKS;
    if (strcmp(name, "search") == 0)
        return RUN_SEARCH;
    return strcmp(name, "members") == 0 ? RUN_MEMBERS : strcmp(name, "fleet") == 0 ? RUN_FLEET : strcmp(name, "cores") == 0 ? RUN_CORES : 0;
}

static bool parse_number(const char *text, uint64_t *ret_number)
{
    char *end;

    *ret_number = strtoull(text, &end, 10);
    return *text >= '0' && *text <= '9' && !*end;
}

static int usage(void)
{
    fprintf(stderr, "usage: test_sim [-k] [-p] [-o KIND] [-b NAME] [-c CHECK] [-j N] [-t SECONDS] [SEED | FIRST COUNT]\n");
    return 2;
}

int main(int argc, char **argv)
{
    const unsigned all_kinds = RUN_MEMBERS | RUN_FLEET | RUN_LINES | RUN_DISKS | RUN_CORES;
    struct workers_options o = {.kinds = all_kinds, .jobs = 2, .count = 1, .command = command};
    uint64_t number;
    int c;

    log_set_level(LOG_ERROR); /* the warnings of raftd's modules are about the injected faults */
    snprintf(command, sizeof command, "%s", argv[0]);
    while ((c = getopt(argc, argv, "b:c:j:ko:pt:")) != -1) {
        if (c == 'j' && parse_number(optarg, &number) && number >= 1 && number <= WORKERS_MAX)
            o.jobs = (unsigned)number;
        else if (c == 't' && parse_number(optarg, &number))
            o.seconds = (int32_t)number;
        else if (c == 'o' && kind_of(optarg))
            o.kinds = kind_of(optarg);
        else if (c == 'c')
            add_to_command('c', o.check = optarg);
        else if (c == 'k')
            o.keep_going = true;
        else if (c == 'p')
            o.progress = true;
        else if (c != 'b' || !plant(optarg))
            return usage();
    }
    if (argc == optind)
        return run_quick_tier(&o, o.kinds == all_kinds);
    if (argc - optind > 2 || !parse_number(argv[optind], &o.first) || (argc - optind == 2 && !parse_number(argv[optind + 1], &o.count)))
        return usage();
    sim_traces = argc - optind == 1;
    if ((sim_traces ? workers_run(&o) : run_and_print(&o)).alarms)
        return 1;
    if (o.check)
        printf("no check named '%s' failed, and all others were off; tests/sim/hunt lists the names\n", o.check);
    return 0;
}
