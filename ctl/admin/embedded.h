/* SPDX-License-Identifier: Apache-2.0 */
/* Stops the private store of raftfs. fskeys/private_store.h finds it. */
#ifndef CTL_ADMIN_EMBEDDED_H
#define CTL_ADMIN_EMBEDDED_H

#include "fskeys/private_store.h"

/* Sends SIGTERM to the store, and blocks until it has released its data directory. Succeeds if it is not running. */
enum status embedded_stop(const struct private_store *s, struct error *ret_error) MUST_CHECK;

#endif
