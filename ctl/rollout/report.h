/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The report in which a host says which revision of a directory it runs. Pure. Each host has two keys, outside every mount of "/":
 *
 *     rollout:PREFIX/HOST          "rollout:/app//web1"          the report, as a JSON object
 *     rollout:PREFIX/HOST/alive    "rollout:/app//web1/alive"    identifies the process, and is on its lease
 *
 * The report outlives the lease, so that a host that has disappeared stays listed. The keys are printable, so that etcdctl can grant
 * access to them. Any host can write any report of its directory, so reports are untrusted.
 */
#ifndef CTL_ROLLOUT_REPORT_H
#define CTL_ROLLOUT_REPORT_H

#include "ctl/tree/listing.h"
#include "proto/reserved.h"

enum health { HEALTH_UNKNOWN, HEALTH_OK, HEALTH_FAILING };

struct report {
    struct slice dir;     /* the local directory */
    int64_t rev;          /* the revision in that directory; 0: none */
    int64_t seen_rev;     /* read_rev of the tree that the host processed last */
    int64_t key_count;    /* of that tree */
    int64_t time_s;       /* since 1970, by the host's clock */
    int64_t rejected_rev; /* the revision that `error` is about */
    uint64_t cluster_id;  /* of the cluster that received the report; 0: unknown */
    bool is_modified;     /* the host applied that tree, but its files have been changed since; `error` names them */
    struct slice error;   /* empty if the host runs that tree */
    bool joins_waves;     /* the host watches its ticket (plan.h) */
    int64_t candidate;    /* the ID of the plan whose candidate the host processed instead of that tree; 0: none */
    int64_t ticket_rev;   /* the mod revision of the ticket that it had then. The health check ran after that */
    enum health health;
    struct slice health_error;
};

enum host_state { HOST_REJECTED, HOST_MODIFIED, HOST_MISSING, HOST_PENDING, HOST_APPLIED, HOST_STATE_COUNT };

/* Appends the key of a host's report. An empty host gives the prefix of all reports of the directory. */
void report_key(struct slice prefix, struct slice host, struct buf *out);
/* The texts of the report must be valid UTF-8. */
void report_encode(const struct report *r, struct buf *out);
/* Returns false if the value is not a report. The texts are allocated in the arena. */
bool report_decode(struct slice value, struct arena *arena, struct report *ret_report);

const char *health_name(enum health health);
const char *host_state_name(enum host_state state);

/* Sets the message for a denied access to the reports, with the command that grants it. Returns ST_PERMISSION_DENIED. */
enum status report_explain_denial(struct slice prefix, struct error *ret_error);

#endif
