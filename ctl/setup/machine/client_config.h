/* SPDX-License-Identifier: Apache-2.0 */
/* The clients on this machine: raftctl's default connection, and the mount. */
#ifndef CTL_SETUP_MACHINE_CLIENT_CONFIG_H
#define CTL_SETUP_MACHINE_CLIENT_CONFIG_H

#include <stdbool.h>

#include "ctl/cli/command.h"
#include "fskeys/machine_endpoints.h"

/* Writes raftctl.env, for root's certificate or else the mount's. */
enum status client_config_write(const char *endpoints, bool is_root, struct error *ret_error) MUST_CHECK;
/* Returns whether raftctl.env exists and has raftctl's comment, which the administrator deletes to choose the endpoints. */
bool client_config_is_managed(void);
/* Replaces the endpoints in raftctl.env, and keeps its other lines. Fails with ST_STALE if it no longer lists `expected`. */
enum status client_config_set_endpoints(const struct machine_endpoints *expected, const char *endpoints,
                                        struct error *ret_error) MUST_CHECK;

/* Fails if another file system occupies the mount point, which systemd would take for this cluster's mount. */
enum status client_config_check_mount(struct error *ret_error) MUST_CHECK;

/*
 * If the command has --no-mount, stores that choice; a choice against the mount also stops and disables it. Call it before the first step
 * that a repetition without the option could complete.
 */
enum status client_config_apply_no_mount(const struct command_call *call, struct error *ret_error) MUST_CHECK;

struct mount_config {
    const char *endpoints, *prefix;
    bool is_read_only, has_member;
};
/*
 * Configures the mount, and enables raftfs-members.service. Enables and starts the mount too, unless the stored choice is against it.
 * A running mount may be in use, so it is neither restarted nor stopped.
 */
enum status client_config_mount(const struct mount_config *m, struct error *ret_error) MUST_CHECK;

#endif
