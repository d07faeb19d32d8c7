/* SPDX-License-Identifier: Apache-2.0 */
/* The hosts that sync a directory, read from their reports (report.h). The calls block. */
#ifndef CTL_ROLLOUT_HOSTS_FLEET_H
#define CTL_ROLLOUT_HOSTS_FLEET_H

#include "ctl/rollout/hosts/report.h"

struct host {
    struct slice prefix, name; /* the directory that it reports on, and its name there */
    struct slice user;         /* who wrote the report, as by user_of. Only FLEET_EXACT and FLEET_RANGE read it */
    int64_t report_rev;
    struct report report; /* all zero if it is not valid */
    bool is_alive;
};

enum fleet_scope {
    FLEET_EXACT,
    FLEET_BELOW, /* with the hosts of its subdirectories */
    FLEET_ALL,   /* also with those of its parents, as far as the user may read their reports */
    FLEET_RANGE, /* all whose report keys start with ROLLOUT_KEY_BEGIN and the prefix, as in a permission */
};

struct fleet {
    struct key_set reports; /* owns the texts of the hosts */
    struct host *hosts;     /* sorted by prefix, and then by name */
    size_t count;
    bool has_hidden_parents;   /* the user may not read the reports of some parent */
    struct slice hidden_hosts; /* the nearest of these that has reports; it points into the prefix. Empty: none */
    bool may_hide_hosts;       /* the store does not say whether they have any */
};

/* Reads all reports at one revision. Call fleet_fini even after a failure. It also accepts a fleet of zeros. */
enum status fleet_read(struct fleet *f, struct client *c, struct slice prefix, enum fleet_scope scope, struct error *ret_error) MUST_CHECK;
void fleet_fini(struct fleet *f);
/* Returns NULL if there is no such host. */
const struct host *fleet_find(const struct fleet *f, struct slice prefix, struct slice name);

/* Reads the version of the tree at `rev`, or the current one if `rev` is 0 or compacted. */
enum status fleet_read_version(struct client *c, struct slice prefix, int64_t rev, struct tree_version *ret_version,
                               struct error *ret_error) MUST_CHECK;
/* Deletes the keys of a host. */
enum status fleet_forget(struct client *c, struct slice prefix, struct slice host, struct error *ret_error) MUST_CHECK;
/* Deletes the keys of a host that was listed, unless it has reported since. */
enum status fleet_forget_listed(struct client *c, const struct host *h, bool *ret_is_forgotten, struct error *ret_error) MUST_CHECK;

#endif
