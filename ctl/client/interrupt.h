/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a command end in an orderly way after SIGINT or SIGTERM. A second signal of the same kind ends the process. */
#ifndef CTL_CLIENT_INTERRUPT_H
#define CTL_CLIENT_INTERRUPT_H

#include <stdbool.h>

/* A signal that the caller of the program ignores stays ignored. */
void interrupt_catch(void);
/* Returns whether a signal has arrived since the last call. */
bool interrupt_take(void);

#endif
