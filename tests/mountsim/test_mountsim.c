/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mount's simulator (doc/testing.md): test_mountsim [-k] [-v] [-t SECONDS] [FIRST-SEED [COUNT]]
 *     -k  keeps going after an alarm     -v  prints the whole trace     -t  starts no seed after that much CPU time
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/cleanup.h"
#include "common/invariant.h"
#include "tests/mountsim/exceptions.h"
#include "tests/mountsim/run.h"
#include "tests/mountsim/world.h"
#include "tests/unit/temp_dir.h"

#define QUICK_SEEDS 300u
#define REPLAYED_SEEDS 5u
#define TRACE_LINES 60u
#define READ_BYTES 65536u

struct settings {
    uint64_t first, count;
    double seconds; /* 0: no limit */
    bool keeps_going, is_verbose;
};

/* Runs a seed in a child. Returns whether it has passed, and then fills in *ret_totals, which the child must share. */
static bool run_apart(uint64_t seed, bool is_tracing, struct buf *ret_output, struct totals *ret_totals)
{
    char dir[100];
    int ends[2], status;
    ssize_t len;
    pid_t pid;

    INVARIANT(temp_dir_make(dir, sizeof dir, "mountsim") && pipe(ends) == 0 && fflush(stdout) == 0);
    pid = fork();
    if (pid == 0) {
        INVARIANT(dup2(ends[1], STDOUT_FILENO) >= 0 && dup2(ends[1], STDERR_FILENO) >= 0);
        setlinebuf(stdout);
        world.is_tracing = is_tracing;
        run_seed(seed, dir);
        *ret_totals = world.totals;
        _exit(0);
    }
    close(ends[1]);
    while ((len = read(ends[0], buf_reserve(ret_output, READ_BYTES), READ_BYTES)) > 0)
        buf_commit(ret_output, (size_t)len);
    close(ends[0]);
    INVARIANT(pid > 0 && waitpid(pid, &status, 0) == pid);
    temp_dir_remove(dir);
    if (WIFSIGNALED(status))
        buf_printf(ret_output, "crash: %s\n", strsignal(WTERMSIG(status)));
    return status == 0;
}

static const char *find_last_lines(struct buf *text, unsigned count)
{
    const char *start = buf_text(text), *at = start + buf_len(text);

    for (unsigned seen = 0; at > start; at--)
        if (at[-1] == '\n' && seen++ == count)
            break;
    return at;
}

static void add_totals(struct totals *sum, const struct totals *t)
{
    sum->judged += t->judged;
    sum->failed_calls += t->failed_calls;
    sum->held_reads += t->held_reads;
    sum->offline_reads += t->offline_reads;
    sum->requests += t->requests;
    for (unsigned i = 0; i < EXCEPTION_COUNT; i++)
        sum->exceptions[i] += t->exceptions[i];
}

static bool check_seed(const struct settings *s, uint64_t seed, struct totals *shared)
{
    CLEANUP(buf_fini) struct buf output = {0}, trace = {0};

    if (run_apart(seed, s->is_verbose, &output, shared)) {
        fputs(buf_text(&output), stdout);
        return true;
    }
    if (s->is_verbose) {
        fputs(buf_text(&output), stdout);
    } else if (!s->keeps_going) {
        run_apart(seed, true, &trace, shared);
        fputs(find_last_lines(&trace, TRACE_LINES), stdout);
    }
    printf("seed %" PRIu64 ": %s", seed, find_last_lines(&output, 1));
    return false;
}

/* A seed that does not replay could not be debugged. */
static void check_replay(uint64_t seed, struct totals *shared)
{
    CLEANUP(buf_fini) struct buf first = {0}, second = {0};

    run_apart(seed, true, &first, shared);
    run_apart(seed, true, &second, shared);
    if (slice_equal(buf_slice(&first), buf_slice(&second)))
        return;
    printf("seed %" PRIu64 ": replay: two runs have different traces\n", seed);
    exit(1);
}

static double used_seconds(void)
{
    struct rusage u;

    INVARIANT(getrusage(RUSAGE_CHILDREN, &u) == 0);
    return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) + (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

static void print_totals(const struct totals *t, uint64_t seeds, uint64_t alarms)
{
    printf("%" PRIu64 " calls judged, of which %" PRIu64 " under a lock and %" PRIu64 " in an outage; %" PRIu64 " failed; %" PRIu64
           " requests\n",
           t->judged, t->held_reads, t->offline_reads, t->failed_calls, t->requests);
    printf("%" PRIu64 " seeds, %" PRIu64 " alarms, %.1f s of CPU time\n", seeds, alarms, used_seconds());
}

static struct settings parse_arguments(int argc, char **argv)
{
    struct settings s = {.first = 1, .count = QUICK_SEEDS};

    for (int option; (option = getopt(argc, argv, "kvt:")) != -1;) {
        if (option == '?')
            exit(2);
        s.keeps_going |= option == 'k';
        s.is_verbose |= option == 'v';
        if (option == 't')
            s.seconds = strtod(optarg, NULL);
    }
    if (optind < argc) {
        s.first = strtoull(argv[optind], NULL, 10);
        s.count = optind + 1 < argc ? strtoull(argv[optind + 1], NULL, 10) : 1;
    }
    return s;
}

int main(int argc, char **argv)
{
    struct settings s = parse_arguments(argc, argv);
    struct totals *shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0), sum = {0};
    uint64_t seeds = 0, alarms = 0;

    INVARIANT(shared != MAP_FAILED);
    while (seeds < s.count && (!alarms || s.keeps_going) && (s.seconds <= 0 || used_seconds() < s.seconds)) {
        if (check_seed(&s, s.first + seeds++, shared))
            add_totals(&sum, shared);
        else
            alarms++;
    }
    alarms += exceptions_report(&sum, seeds);
    print_totals(&sum, seeds, alarms);
    if (alarms)
        printf("to see the whole trace: %s -v SEED\n", argv[0]);
    for (uint64_t n = 0; !alarms && n < seeds && n < REPLAYED_SEEDS; n++)
        check_replay(s.first + n, shared);
    return alarms > 0;
}
