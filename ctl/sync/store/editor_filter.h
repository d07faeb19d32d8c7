/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the files of an open editor (ctl/tree/editor_files.h) away from a host. No file is left out for its name alone:
 * it stays in the plan if the host has it, or if a publication wrote it. With --allowed-signers, the signature decides instead (trust.h).
 */
#ifndef CTL_SYNC_STORE_EDITOR_FILTER_H
#define CTL_SYNC_STORE_EDITOR_FILTER_H

#include "ctl/sync/prepare/build.h"

/*
 * Removes the other such files from b->plan. Blocks, but reads nothing if there are none. Fails only if the store does.
 * applied_rev is the revision at which the last applied tree was read, or 0.
 */
enum status editor_filter_apply(struct build *b, bool has_render, int64_t applied_rev, struct error *ret_error) MUST_CHECK;

#endif
