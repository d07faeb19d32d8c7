/* SPDX-License-Identifier: Apache-2.0 */
/* The table columns that say which process wrote a lock key or a lease's name key (fskeys/holder.h). */
#ifndef CTL_ADMIN_HOLDER_CELLS_H
#define CTL_ADMIN_HOLDER_CELLS_H

#include "ctl/client/table.h"
#include "fskeys/holder.h"
#include "proto/kv.pb-c.h"

/* clang-format off */
#define HOLDER_COLUMNS                                                                                              \
    {"HOST", "host", false}, {"PID", "pid", true}, {"COMMAND", "command", false}, {"USER", "user", false},          \
    {"STORE USER", "store_user", false}, {"SINCE", "since", false}
/* clang-format on */

/* Returns false if the key's author records no holder. */
bool holder_of_key(const Mvccpb__KeyValue *kv, struct holder *ret_holder);
/* Adds the cells of HOLDER_COLUMNS. kv may be NULL. Without a recorded holder, the host is the address that the key was written from. */
void holder_cells_add(struct table *t, const Mvccpb__KeyValue *kv);

#endif
