/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/interrupt.h"

#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"

#define REPEAT_NS (1 * NS_PER_S) /* timeout(1) signals its child, and then the whole process group */

static volatile sig_atomic_t has_signal, has_hangup;
static bool awaits_hangup;

static void on_signal(int number)
{
    static int64_t first_ns[NSIG];

    if (number == SIGHUP) {
        has_hangup = true;
    } else if (!first_ns[number]) {
        first_ns[number] = clock_monotonic_ns();
        has_signal = true;
    } else if (clock_monotonic_ns() - first_ns[number] > REPEAT_NS) {
        signal(number, SIG_DFL);
        raise(number);
    }
}

/* Returns false if the signal is ignored. */
static bool catch_signal(int number)
{
    struct sigaction old;

    return sigaction(number, NULL, &old) == 0 && old.sa_handler != SIG_IGN &&
           sigaction(number, &(struct sigaction){.sa_handler = on_signal, .sa_flags = SA_RESTART}, NULL) == 0;
}

void interrupt_catch(void)
{
    catch_signal(SIGINT);
    catch_signal(SIGTERM);
    catch_signal(SIGQUIT);
    awaits_hangup = catch_signal(SIGHUP);
}

static bool has_one_pipe(void)
{
    struct stat out, err;

    return fstat(STDOUT_FILENO, &out) == 0 && fstat(STDERR_FILENO, &err) == 0 && !S_ISCHR(err.st_mode) && out.st_dev == err.st_dev &&
           out.st_ino == err.st_ino;
}

/* ssh without a terminal sends no signal when its connection drops. It only closes the two pipes. */
static bool is_stderr_lost(void)
{
    struct pollfd p = {.fd = STDERR_FILENO};

    return poll(&p, 1, 0) == 1 && (p.revents & (POLLERR | POLLHUP)) && !has_one_pipe();
}

enum interrupt interrupt_take(void)
{
    if (has_signal) {
        has_signal = false;
        return INTERRUPT_SIGNAL;
    }
    if (!awaits_hangup || !(has_hangup || is_stderr_lost()))
        return INTERRUPT_NONE;
    awaits_hangup = false;
    return INTERRUPT_HANGUP;
}
