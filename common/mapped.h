/* SPDX-License-Identifier: Apache-2.0 */
/* Access to memory-mapped files. Turns SIGBUS (a disk error, a full disk, a truncated file) into a return value. */
#ifndef COMMON_MAPPED_H
#define COMMON_MAPPED_H

#include <stdbool.h>

#include "common/status.h"

/*
 * Calls access_fn, and returns false if a page fault aborted it. So access_fn must hold no lock or allocation while it touches the map.
 * Any thread may call this, but calls must not nest.
 */
bool mapped_access(void (*access_fn)(void *arg), void *arg) MUST_CHECK;

#endif
