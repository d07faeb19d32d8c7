/* SPDX-License-Identifier: Apache-2.0 */
/* One update of the local directory: list the tree, build it, check it, switch to it, and reload. The calls block. */
#ifndef CTL_SYNC_UPDATE_H
#define CTL_SYNC_UPDATE_H

#include "ctl/sync/hook.h"

struct updater {
    struct mirror *mirror;
    struct client *client;
    struct slice prefix;
    struct hook check, reload;
    int64_t event_rev;  /* of the last watch event, or 0. A listing does not show the revision of a deletion. */
    bool is_continuous; /* the connection has lasted since the last successful update, so the store was not restored */
};

struct update {
    struct tree_version version;
    int64_t rev; /* of the tree's last change */
    size_t fetched_count;
    bool is_switched;
    struct error rejection; /* its status is ST_OK if the tree was applied */
};

/* Fails only if the store does; then there is nothing to report. Call mirror_tidy afterwards. */
enum status update_run(struct updater *u, struct update *ret_update, struct error *ret_error) MUST_CHECK;
/* Runs the reload command if the last switch still lacks a successful one. */
enum status update_reload(struct updater *u, struct error *ret_error) MUST_CHECK;

#endif
