/* SPDX-License-Identifier: Apache-2.0 */
/* The main loop of raftctl sync: performs the actions that agenda.h chooses, and logs what happens. */
#ifndef CTL_SYNC_FOLLOW_FOLLOW_H
#define CTL_SYNC_FOLLOW_FOLLOW_H

#include "ctl/sync/follow/health.h"
#include "ctl/sync/store/reporter.h"
#include "ctl/sync/follow/update.h"

struct follow_options {
    const struct client_conf *client;
    struct updater *updater;   /* its client is opened and closed here */
    struct reporter *reporter; /* NULL: do not report */
    struct slice file_host;    /* the name in the reports if PATH is one file */
    int64_t settle_ns;
    bool settles_publications, repairs;
    struct health_check *health;
};

/* Runs until the process is terminated. Returns only if the connection options or the allowed signers are unusable at the start. */
enum status follow(const struct follow_options *o, struct error *ret_error) MUST_CHECK;
/* Makes follow update the target now, and render it again. Safe in a signal handler. */
void follow_request_update(void);

#endif
