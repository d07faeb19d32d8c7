/* SPDX-License-Identifier: Apache-2.0 */
/* Takes one version from its plan to the service: build, check, switch and reload. The calls block. */
#ifndef CTL_SYNC_FOLLOW_DEPLOY_H
#define CTL_SYNC_FOLLOW_DEPLOY_H

#include "ctl/sync/prepare/hook.h"
#include "ctl/sync/store/trust.h"

enum deploy_mode {
    DEPLOY_REVERSIBLE, /* a failed reload brings the previous version back */
    DEPLOY_FINAL,      /* the version stays even then */
    DEPLOY_REVERT,     /* it is final, and the files that --force has replaced come back */
    DEPLOY_RETURN,     /* it is final, and what the current version has displaced comes back: by a rewind, if that leads there */
    DEPLOY_CHECK_ONLY, /* stop before the switch */
};

/*
 * Installs b->plan unless DIR has these contents, and takes the plan's contents. The caller sets the fields of `b` that say where the
 * files come from. The mirror's machine must be idle.
 */
enum status deploy_run(struct build *b, enum deploy_mode mode, const struct hook *check, const struct hook *reload,
                       struct error *ret_error) MUST_CHECK;
/* Rewinds (rewind.h) if that leads from `before_rev` or later to before it, subject to trust_check_return. The machine must be idle. */
enum status deploy_rewind(struct mirror *m, int64_t before_rev, const struct trust *trust, bool is_trial, const struct hook *reload,
                          struct error *ret_error) MUST_CHECK;
/* Installs a version without the check, and with DEPLOY_RETURN. */
enum status deploy_return(struct build *b, const struct hook *reload, struct error *ret_error) MUST_CHECK;
/* Undoes a first version: removes its files, brings back what it has displaced, and reloads. The mirror's machine must be idle. */
enum status deploy_nothing(struct mirror *m, const struct hook *reload, struct error *ret_error) MUST_CHECK;

#endif
