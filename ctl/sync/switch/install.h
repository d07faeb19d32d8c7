/* SPDX-License-Identifier: Apache-2.0 */
/* Drives the state machine of machine.h: stores each state, and then performs its step. The calls block. */
#ifndef CTL_SYNC_SWITCH_INSTALL_H
#define CTL_SYNC_SWITCH_INSTALL_H

#include "ctl/sync/prepare/hook.h"

/*
 * Installs the version in build/, and takes the contents of its manifest `plan`. Fails unless the service has loaded that version. After a
 * failed reload it switches back, unless is_final.
 */
enum status install_run(struct mirror *m, struct manifest *plan, bool is_final, const struct hook *reload,
                        struct error *ret_error) MUST_CHECK;
/* Reverts the committed switch that rewind_load has returned, takes the contents of its manifest, and reloads. */
enum status install_rewind(struct mirror *m, struct manifest *last, const struct hook *reload, struct error *ret_error) MUST_CHECK;
/*
 * Finishes what a crash or an error has interrupted. Fails if the machine is not idle afterwards, or a reload is still due. If it had to
 * revert a version, it does not fail for that.
 */
enum status install_resume(struct mirror *m, const struct hook *reload, struct error *ret_error) MUST_CHECK;
/* Makes the mirror ready for a new version: its state directory is open, and its machine is idle. */
enum status install_prepare(struct mirror *m, const struct hook *reload, struct error *ret_error) MUST_CHECK;

#endif
