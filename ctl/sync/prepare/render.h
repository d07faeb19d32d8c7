/* SPDX-License-Identifier: Apache-2.0 */
/* With --render, the fetched tree stays in source/, and the command turns it into the host's files in rendered/. The calls block. */
#ifndef CTL_SYNC_PREPARE_RENDER_H
#define CTL_SYNC_PREPARE_RENDER_H

#include "ctl/sync/prepare/build.h"
#include "ctl/sync/prepare/hook.h"

/*
 * Makes source/ hold b->plan. With is_check_only, source/ stays, and a tree that differs from it goes to candidate/. The caller sets the
 * fields of `b` that are about the store.
 */
enum status render_fetch(struct build *b, bool is_check_only, struct error *ret_error) MUST_CHECK;
/* Reads the manifest of source/, and removes what a command has left there. Returns false if source/ is missing or changed. */
bool render_load(struct mirror *m, struct manifest *ret_source);
/* Discards source/. */
enum status render_forget(struct mirror *m, struct error *ret_error) MUST_CHECK;
/* Runs the command in `name`, which holds the tree `source`, and lists its output in the empty manifest ret_output. */
enum status render_run(const struct hook *render, struct mirror *m, const char *name, const struct manifest *source,
                       struct manifest *ret_output, struct error *ret_error) MUST_CHECK;

#endif
