/* SPDX-License-Identifier: Apache-2.0 */
/* The clients on this machine: raftctl's default connection, and the mount. */
#ifndef CTL_SETUP_CLIENT_CONFIG_H
#define CTL_SETUP_CLIENT_CONFIG_H

#include <stdbool.h>

#include "common/error.h"

/* Writes raftctl.env, for root's certificate or else the mount's. */
enum status client_config_write(const char *endpoints, bool is_root, struct error *ret_error) MUST_CHECK;

/* Fails if another file system occupies the mount point, which systemd would take for this cluster's mount. */
enum status client_config_check_mount(struct error *ret_error) MUST_CHECK;
/* Configures, enables and starts the mount unit. A running mount is not restarted, because programs may be using it. */
enum status client_config_mount(const char *endpoints, const char *prefix, bool is_read_only, struct error *ret_error) MUST_CHECK;

#endif
