/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/interrupt.h"

#include <signal.h>
#include <stddef.h>

static volatile sig_atomic_t has_arrived;

static void on_signal(int number)
{
    (void)number;
    has_arrived = true;
}

static void catch_signal(int number)
{
    struct sigaction old;

    if (sigaction(number, NULL, &old) == 0 && old.sa_handler != SIG_IGN)
        sigaction(number, &(struct sigaction){.sa_handler = on_signal, .sa_flags = (int)(SA_RESTART | SA_RESETHAND)}, NULL);
}

void interrupt_catch(void)
{
    catch_signal(SIGINT);
    catch_signal(SIGTERM);
}

bool interrupt_take(void)
{
    if (!has_arrived)
        return false;
    has_arrived = false;
    return true;
}
