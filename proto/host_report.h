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
#ifndef PROTO_HOST_REPORT_H
#define PROTO_HOST_REPORT_H

#include "proto/arena.h"
#include "proto/reserved.h"
#include "proto/tree_version.h"

/* Why a host has left a candidate by itself, and has returned to the proven version. */
enum departure { DEPARTURE_NONE, DEPARTURE_UNHEALTHY, DEPARTURE_CUT_OFF };
enum health { HEALTH_UNKNOWN, HEALTH_OK, HEALTH_FAILING };
/* What a host says about a candidate that it has only checked. */
enum answer { ANSWER_NONE, ANSWER_UNCHANGED, ANSWER_READY, ANSWER_REJECTED };

struct report {
    struct slice dir;      /* the local directory */
    struct slice file;     /* the name of the one file that the host syncs; empty: the whole directory, or unknown */
    int64_t rev;           /* the revision in that directory; 0: none */
    int64_t installed_rev; /* as `rev`, but also if it was modified; -1: unknown */
    int64_t seen_rev;      /* read_rev of the tree that the host processed last */
    int64_t key_count;     /* of that tree */
    int64_t time_s;        /* since 1970, by the host's clock */
    int64_t rejected_rev;  /* the revision that `error` is about */
    uint64_t cluster_id;   /* of the cluster that received the report; 0: unknown */
    bool is_modified;      /* the host applied that tree, but its files have been changed since; `error` names them */
    struct slice error;    /* empty if the host runs that tree */
    enum departure left;   /* not DEPARTURE_NONE: the error is about that, and the host had accepted the files */
    bool is_kept;          /* despite the error, it has the files, because its service was failing before */
    bool joins_waves;      /* the host watches its ticket (ctl/rollout/plan/plan.h) */
    int64_t candidate;     /* the ID of the plan whose candidate the host processed instead of that tree; 0: none */
    int64_t prepared;      /* the ID of the plan whose candidate the host has only checked; 0: none */
    int64_t ticket_rev;    /* the mod revision of the ticket that either of these answers */
    enum answer answer;
    struct slice answer_error;
    enum health health;
    bool awaits_health;  /* the host has a health command, but no result, as before its first version */
    bool is_checking;    /* the health is from right after a reload, and another result follows */
    int64_t harmful_rev; /* the revision whose reload made the service unhealthy; 0: none */
    struct slice health_error;
    bool verifies;          /* the host has allowed signers */
    int64_t signed_parents; /* the number of directories above its own whose signature files it watches */
    struct slice signer;    /* of the version in its directory; empty: that was not verified */
    bool distrusts_own;     /* the host would not accept that version again */
    bool needs_upgrade;     /* the report has an older format, and lacks fields that a rollout relies on */
};

enum host_state { HOST_REJECTED, HOST_MODIFIED, HOST_MISSING, HOST_PENDING, HOST_APPLIED, HOST_STATE_COUNT };

/* Appends the key of a host's report. An empty host gives the prefix of all reports of the directory. */
void report_key(struct slice prefix, struct slice host, struct buf *out);
/* Splits the key of a report into slices of it. Returns false for any other key. */
bool report_key_parse(struct slice key, struct slice *ret_prefix, struct slice *ret_host);
/* The texts of the report must be escaped, except for `file`, which is left out if it would need that. */
void report_encode(const struct report *r, struct buf *out);
/* Returns false if the value is not a report. The texts are allocated in the arena, and are safe to print. */
bool report_decode(struct slice value, struct arena *arena, struct report *ret_report);

/* Returns whether the host has processed the `wanted` state of the tree, or a later one. */
bool report_has_seen(const struct report *r, const struct tree_version *wanted);
/* Returns how far a host is with that state. */
enum host_state report_state(const struct report *r, bool is_alive, const struct tree_version *wanted);
/* Returns the state for display. A host that has a candidate is pending for the tree, and is shown by how it does with the candidate. */
const char *report_label(const struct report *r, enum host_state state);

/* Returns the reason for a departure as a phrase. */
const char *departure_reason(enum departure d);
/* Returns the text with which the error of such a host starts. */
const char *departure_error(enum departure d);
const char *health_name(enum health health);
const char *host_state_name(enum host_state state);

#endif
