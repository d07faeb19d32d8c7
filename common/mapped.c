/* SPDX-License-Identifier: Apache-2.0 */
/* One handler of SIGBUS for the process, and for each thread that reads the way out of it. */
#include "common/mapped.h"

#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stddef.h>

static _Thread_local sigjmp_buf *recovery; /* NULL: this thread is not in mapped_access */
static struct sigaction previous;

static void on_sigbus(int number)
{
    if (recovery)
        siglongjmp(*recovery, 1);
    sigaction(number, &previous, NULL); /* not our fault: pass it to the previous handler */
    raise(number);
}

static void install_handler(void)
{
    /* The handler leaves by a jump. With SA_NODEFER, sigsetjmp need not save the signal mask. */
    struct sigaction ours = {.sa_handler = on_sigbus, .sa_flags = SA_NODEFER};

    sigaction(SIGBUS, &ours, &previous);
}

bool mapped_access(void (*access_fn)(void *arg), void *arg)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    sigjmp_buf here;
    bool is_done = false;

    pthread_once(&once, install_handler);
    if (sigsetjmp(here, 0) == 0) {
        recovery = &here;
        access_fn(arg);
        is_done = true;
    }
    recovery = NULL;
    return is_done;
}
