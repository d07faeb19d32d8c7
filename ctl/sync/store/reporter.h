/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a host's report (ctl/rollout/hosts/report.h), and renews its lease whenever the client's event loop runs.
 *
 * Two running processes never share a report. A process takes its name when it starts, because the holder is most likely its own
 * predecessor from before a reboot. A holder that is still running notices that, and uses NAME~SUFFIX until the name is free again.
 *
 * A running holder with another store user is another machine, and keeps the name. This process then has the name NAME~USER for good.
 */
#ifndef CTL_SYNC_STORE_REPORTER_H
#define CTL_SYNC_STORE_REPORTER_H

#include "ctl/client/lease_keeper.h"
#include "ctl/rollout/hosts/report.h"

#define REPORTER_INSTANCE_LEN 16

/* Set the first five fields, zero the others, and call reporter_identify. Call reporter_fini at the end. */
struct reporter {
    struct client *client;
    struct slice prefix, host;
    int64_t ttl_s;
    bool is_ephemeral; /* the report itself is attached to the lease */
    char instance[REPORTER_INSTANCE_LEN + 1];
    struct buf user_name; /* NAME~USER if that replaces `host`; otherwise empty */
    struct buf alias;     /* the name in use while another process has its own; otherwise empty. Its report is ephemeral */
    int64_t alive_rev;    /* the mod revision that the alive key of its own name is expected to have */
    int64_t claim_rev;    /* since which this process, or one with its identity, has had that name; 0: it has not */
    bool has_reported;
    struct lease_keeper lease;
    struct grpc_request *watch; /* on the alive key, while this process has the name */
    bool has_name;              /* the alive key is this process's, and on the current lease */
};

/* Derives an identity from the boot and the state directory. It survives a restart of sync, and differs between clones of a machine. */
void reporter_identify(struct reporter *r, int state_fd);
void reporter_fini(struct reporter *r);
/* Makes later reports go to this directory, under this name. Both are borrowed. */
void reporter_move(struct reporter *r, struct slice prefix, struct slice host);
/* Finds the name that the next report will have, unless this process holds it already. Blocks, and writes nothing. */
enum status reporter_choose_name(struct reporter *r, struct error *ret_error) MUST_CHECK;
/* Returns the revision up to which a ticket of its name was written for another process. */
int64_t reporter_foreign_rev(const struct reporter *r);
/* Writes the report and waits. It also takes the name back if that has become free. */
enum status reporter_send(struct reporter *r, const struct report *report, struct error *ret_error) MUST_CHECK;
/* Returns whether the report must be sent again, because its lease may have expired, or another process has the name. */
bool reporter_is_due(const struct reporter *r);
/* Return the name of the last report, and the one that it has without an alias. */
struct slice reporter_name(const struct reporter *r);
struct slice reporter_own_name(const struct reporter *r);
/* Returns whether what follows NAME in a report that `user` has written is ~SUFFIX, and not ~USER. */
bool reporter_is_alias_suffix(struct slice suffix, struct slice user);
/* Stops the renewals, before the client is closed. The lease is left to expire, so that a quick restart does not show as an absence. */
void reporter_stop(struct reporter *r);

#endif
