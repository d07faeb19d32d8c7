/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/crash_report.h"

#include <inttypes.h>
#include <signal.h>

#include "common/array.h"
#include "common/log.h"
#include "common/log_output.h"
#include "raftd/state/commands/command_table.h"

#define SIGNAL_STACK_BYTES (128u << 10) /* the handler must also run after a stack overflow */

static const struct {
    int number;
    const char *name;
} fatal_signals[] = {{SIGABRT, "SIGABRT"}, {SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"}, {SIGILL, "SIGILL"}, {SIGFPE, "SIGFPE"}};
#define FATAL_SIGNAL_COUNT COUNT_OF(fatal_signals)

/* Other threads see NULL: the entry is not the cause of their crashes. */
static _Thread_local const struct node *volatile applying_node;
static const char *member_dir;

static const char *signal_name(int number)
{
    for (size_t i = 0; i < FATAL_SIGNAL_COUNT; i++)
        if (fatal_signals[i].number == number)
            return fatal_signals[i].name;
    return "unknown";
}

static const char *kind_of(const struct raft_entry *e)
{
    struct command c;

    if (e->type == RAFT_ENTRY_CONF)
        return "member change";
    if (!command_parse(e, &c))
        return "none";
    return command_row_of(c.kind) ? command_row_of(c.kind)->name : "unknown";
}

static void on_fatal_signal(int number)
{
    const struct raft_entry *e = applying_node ? node_entry_in_progress(applying_node) : NULL;

    if (e) {
        log_prepare_last_line();
        log_error("server.apply_crashed",
                  "crashed while applying a log entry index=%" PRIu64 " term=%" PRIu64 " command=\"%s\" signal=%s; report this bug. If "
                  "every member crashes on this entry, stop raftd, run \"raftctl snapshot salvage --index %" PRIu64 " --term %" PRIu64
                  " %s FILE\", and restore FILE (doc/guide/backup.md)",
                  e->index, e->term, kind_of(e), signal_name(number), e->index, e->term, member_dir);
    }
    (void)raise(number); /* SA_RESETHAND has restored the default action */
}

/* A sanitizer has its own handlers and signal stack, and keeps them. */
void crash_report_start(const struct node *n, const char *data_dir)
{
    static char stack[SIGNAL_STACK_BYTES];
    const struct sigaction action = {.sa_handler = on_fatal_signal, .sa_flags = (int)(SA_RESETHAND | SA_ONSTACK)};
    struct sigaction before;
    stack_t stack_before;

    member_dir = data_dir;
    applying_node = n;
    if (sigaltstack(NULL, &stack_before) == 0 && stack_before.ss_flags & SS_DISABLE)
        (void)sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    for (size_t i = 0; i < FATAL_SIGNAL_COUNT; i++)
        if (sigaction(fatal_signals[i].number, NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            (void)sigaction(fatal_signals[i].number, &action, NULL);
}

void crash_report_stop(void)
{
    applying_node = NULL;
}
