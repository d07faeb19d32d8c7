/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The signals of raftd, from the start of main() to the exit. No signal is lost in any phase, not even in process 1 of a container, for
 * which the kernel drops signals that have no handler.
 *
 * SIGTERM and SIGINT are the stop signals. Until the event loop takes over they end the process at once, with exit status 0. That is safe,
 * because every step of the startup survives SIGKILL, and it also interrupts steps that block, such as joining or reading the store.
 * SIGHUP stays pending until the event loop takes over.
 */
#ifndef RAFTD_SERVER_SIGNALS_H
#define RAFTD_SERVER_SIGNALS_H

#include "net/event/loop.h"

struct signal_handlers {
    void (*stop_fn)(void *arg);   /* called once for each stop signal */
    void (*reload_fn)(void *arg); /* for SIGHUP; NULL: SIGHUP has its default action */
    void *arg;
};

/* Installs the handlers for the startup. Call it before any thread is started. */
void signals_init(void);
/* Delivers the signals on the event loop from now on. */
void signals_attach(struct loop *l, const struct signal_handlers *handlers);
/* Ignores the signals for the rest of the process, which is about to exit. Does nothing unless they are attached. */
void signals_detach(void);
/* Keeps signals pending across execve(2), until the new program calls signals_init. Exits if a stop signal has already arrived. */
void signals_prepare_exec(void);

#endif
