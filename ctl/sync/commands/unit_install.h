/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl sync --install: turns a command line into the settings of the unit raftfs-sync@NAME, starts it, and waits for its first version. */
#ifndef CTL_SYNC_COMMANDS_UNIT_INSTALL_H
#define CTL_SYNC_COMMANDS_UNIT_INSTALL_H

#include "ctl/cli/command.h"
#include "ctl/sync/state/mirror.h"

struct unit_install {
    const char *name;
    const char *path, *dir; /* as given */
    struct slice prefix;    /* of `path` */
    struct slice host;      /* the start of the name that the unit will report under */
    int64_t exec_timeout_ns;
    const char *allowed_signers;   /* may be NULL */
    const struct command *release; /* has the options of sync, and calls unit_release */
    const struct mirror_options *target;
};

/*
 * Blocks. Nothing changes unless the first checks pass. After a later failure, a unit that was running gets its settings back, unless
 * those have never worked. Any other stays enabled, so that it can recover.
 */
enum status unit_install(const struct unit_install *i, const struct command_call *call, struct error *ret_error) MUST_CHECK;
/* Disables the unit, runs `release` with its settings, and deletes them last, so that it can be repeated. Blocks. */
enum status unit_uninstall(const char *name, const struct command *release, struct error *ret_error) MUST_CHECK;

#endif
