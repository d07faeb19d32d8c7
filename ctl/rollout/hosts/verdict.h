/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Judges one host of a rollout by its report. Pure. doc/design/rollouts.md gives the reasons.
 *
 * A "participant" is a host whose synced path contains a changed entry. Its "site" is the directory that it reports on. Participants with
 * the same synced path form a "group".
 */
#ifndef CTL_ROLLOUT_HOSTS_VERDICT_H
#define CTL_ROLLOUT_HOSTS_VERDICT_H

#include "ctl/rollout/hosts/fleet.h"
#include "ctl/rollout/plan/plan.h"

struct site {
    struct slice prefix;
    struct tree_version version; /* that its hosts must reach after the publication or its rollback; read_rev is 0 before */
    int64_t version_rev;         /* for which that version was read */
    int64_t written_rev;         /* of the publication or its rollback; without one, of the signature file above the site */
    int64_t plan_id;             /* 0: it has no plan */
};

/* How a host was before the change. A host without a health command counts as healthy. The letters are stored. */
enum condition { WAS_HEALTHY = 'h', WAS_UNHEALTHY = 'u', WAS_MISSING = 'm' };

enum role {
    ROLE_BYSTANDER, /* it gets the change when that is published */
    ROLE_WAITING,   /* for its wave */
    ROLE_ADMITTED,
    ROLE_FAILED,
    ROLE_UNCHANGED, /* its files stay the same, so it can prove nothing */
    ROLE_GONE,      /* its report has vanished, but not while it loaded the candidate, so it is no longer judged */
};

enum fault { FAULT_NONE, FAULT_REJECTED, FAULT_UNHEALTHY, FAULT_MISSING, FAULT_SILENT, FAULT_LEFT };

struct participant {
    struct site *site;
    struct slice name, file; /* see struct report */
    enum condition before;
    const struct host *seen; /* by the last poll; NULL: it has no report */
    enum role role;
    enum fault fault;                 /* with ROLE_FAILED; FAULT_NONE if it failed before the rollout was resumed */
    bool was_modified, was_rejecting; /* before the change */
    bool is_canary;
    bool is_exposed;      /* it has been admitted, whatever happened then */
    bool has_joined;      /* it has reported the candidate */
    bool is_named;        /* the output has named it as not covered */
    enum ticket_kind due; /* the ticket to write. The caller then sets the two revisions, and clears this */
    int64_t ticket_rev;   /* of its last ticket */
    int64_t admitted_rev; /* of the first ticket that admitted it */
    bool follows_parent;  /* it verifies a signature file above its site, and the change, if there is one, writes that */
    bool keeps_files;     /* the change writes none of the files that it installs, but only signatures or the files of others */
    bool only_verifies;   /* the change writes its signature file, but the files of other participants only. So it proves nothing */
};

enum condition condition_of(const struct host *h);
/* Returns whether the host runs its files without an error, and is not unhealthy. */
bool participant_is_well(const struct participant *p);
bool participant_is_judged(const struct participant *p);
size_t participants_count(const struct participant *list, size_t count, enum role role);
bool participant_has_same_group(const struct participant *a, const struct participant *b);
/* Returns HOST_PENDING until the change is published. A host that is still judged with HOST_REJECTED has kept the files. */
enum host_state participant_state(const struct participant *p);
/* Returns whether the host has answered its last ticket or, after the publication, has nothing more to report. */
bool participant_has_answered(const struct participant *p, bool needs_final_health);
/* Gives the participant ROLE_FAILED or ROLE_GONE if that is due. is_late: its time for an answer is over. */
void participant_judge(struct participant *p, bool is_late);
/* Returns the host's own words about its fault, which may be empty. */
struct slice participant_detail(const struct participant *p);
/* Returns why a host with FAULT_REJECTED has left a change that it had accepted, or DEPARTURE_NONE if it never accepted it. */
enum departure participant_departure(const struct participant *p);

enum return_state { RETURN_DONE, RETURN_PENDING, RETURN_FAILED };
/* Returns whether the host has the proven files after a failure. The revisions are 0 if nothing was published. */
enum return_state participant_return_state(const struct participant *p, int64_t published_rev, int64_t rollback_rev);

#endif
