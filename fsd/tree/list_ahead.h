/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetches the listing of a directory in which a process looks up one name after another without listing it, as rsync does. The cached
 * listing then serves the other lookups. A prefetch is one request of bounded size, and is discarded if the directory does not fit.
 */
#ifndef FSD_TREE_LIST_AHEAD_H
#define FSD_TREE_LIST_AHEAD_H

#include "fsd/client/op.h"

/* Counts a lookup in op->parent that needed a request and found its name. */
void list_ahead_count(struct op *op);
/*
 * Returns false if no prefetch of op->parent is due. Otherwise starts one, which overwrites op->key and op->end, and calls done. The error
 * is 0 unless the lookup has to fail as well.
 */
bool list_ahead_start(struct op *op, void (*done)(struct op *op, int error));

#endif
