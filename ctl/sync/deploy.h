/* SPDX-License-Identifier: Apache-2.0 */
/* Takes one version from its plan to the service: build, check, switch and reload. The calls block. */
#ifndef CTL_SYNC_DEPLOY_H
#define CTL_SYNC_DEPLOY_H

#include "ctl/sync/build.h"
#include "ctl/sync/hook.h"

enum deploy_mode {
    DEPLOY_REVERSIBLE, /* a failed reload brings the previous version back */
    DEPLOY_FINAL,      /* the version stays even then */
    DEPLOY_CHECK_ONLY, /* stop before the switch */
};

/*
 * Installs b->plan unless DIR has these contents, and takes the plan's contents. The caller sets the fields of `b` that say where the
 * files come from. The mirror's machine must be idle.
 */
enum status deploy_run(struct build *b, enum deploy_mode mode, const struct hook *check, const struct hook *reload,
                       struct error *ret_error) MUST_CHECK;

#endif
