/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a command end in an orderly way after SIGINT, SIGTERM or SIGQUIT, or after a hangup. The same signal ends the process if it comes
 * again more than a second later. SIGHUP never does.
 *
 * A hangup is SIGHUP, or the loss of the terminal, pipe or socket on standard error. The pipe of standard output does not count, even with
 * 2>&1, because scripts pass it to head(1).
 */
#ifndef CTL_CLIENT_INTERRUPT_H
#define CTL_CLIENT_INTERRUPT_H

enum interrupt { INTERRUPT_NONE, INTERRUPT_SIGNAL, INTERRUPT_HANGUP };

/* A signal that the caller of the program ignores stays ignored. If that is SIGHUP, as under nohup(1), no hangup counts. */
void interrupt_catch(void);
/* Returns what has happened since the last call. A hangup is returned only once. */
enum interrupt interrupt_take(void);

#endif
