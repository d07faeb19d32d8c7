/* SPDX-License-Identifier: Apache-2.0 */
/* The participants of a rollout (verdict.h), kept up to date with their reports. The calls with a client block. */
#ifndef CTL_ROLLOUT_HOSTS_ROSTER_H
#define CTL_ROLLOUT_HOSTS_ROSTER_H

#include "ctl/rollout/hosts/publication.h"
#include "ctl/rollout/hosts/verdict.h"

struct roster {
    struct arena arena;
    struct slice prefix;                   /* of the published directory; borrowed */
    const struct publication *publication; /* selects the hosts; NULL: all at, below and above the directory */
    struct participant *hosts;             /* sorted by group, and then by name */
    size_t count, cap;
    struct site **sites; /* sorted; the published directory is one of them */
    size_t site_count, site_cap;
    struct fleet fleet;        /* of the last poll */
    struct slice hidden_hosts; /* see struct fleet; as of the last poll that read the parents */
    bool has_hidden_parents, may_hide_hosts;
};

void roster_init(struct roster *r, struct slice prefix, const struct publication *publication);
void roster_fini(struct roster *r);
/* Returns the site of a directory, and adds it if it is new. */
struct site *roster_site(struct roster *r, struct slice prefix);
bool roster_is_parent(const struct roster *r, const struct site *s);

/* Reads the reports. A host that is new joins as a bystander, in the condition that it has now. This moves the participants. */
enum status roster_poll(struct roster *r, struct client *c, struct error *ret_error) MUST_CHECK;
/* Gives each site whose version is older than `rev` the version of its tree at that revision. Without a publication, it sets written_rev too. */
enum status roster_read_versions(struct roster *r, struct client *c, int64_t rev, struct error *ret_error) MUST_CHECK;

/* Encode the hosts and their conditions for a publisher that resumes the rollout, and add them to an empty roster. */
void roster_encode(const struct roster *r, struct buf *out);
void roster_decode(struct roster *r, struct slice bytes);

#endif
