/* SPDX-License-Identifier: Apache-2.0 */
/* The hosts that sync a directory, read from their reports (report.h). The calls block. */
#ifndef CTL_ROLLOUT_FLEET_H
#define CTL_ROLLOUT_FLEET_H

#include "ctl/rollout/verdict.h"

struct host {
    struct slice name;
    struct report report; /* all zero if it is not valid */
    bool is_alive;
    enum host_state state;
};

struct fleet {
    struct key_set reports; /* owns the texts of the hosts */
    struct host *hosts;     /* sorted by name */
    size_t count;
    size_t state_counts[HOST_STATE_COUNT];
};

/* Reads the hosts and their states with respect to `wanted`. Call fleet_fini even after a failure. */
enum status fleet_read(struct fleet *f, struct client *c, struct slice prefix, const struct tree_version *wanted,
                       struct error *ret_error) MUST_CHECK;
void fleet_fini(struct fleet *f);
/* Returns NULL if there is no such host. */
struct host *fleet_find(const struct fleet *f, struct slice name);
/* Adds a missing host for each name that has no report. Each name ends with '/'. */
void fleet_add_missing(struct fleet *f, struct slice names);
/* Drops the hosts with these names, which are sorted, from the list. */
void fleet_ignore(struct fleet *f, const struct slice *names, size_t count);
/* Sets the states with respect to another version. */
void fleet_judge(struct fleet *f, const struct tree_version *wanted);

/* Reads the version of the tree at `rev`, or the current one if `rev` is 0 or compacted. */
enum status fleet_read_version(struct client *c, struct slice prefix, int64_t rev, struct tree_version *ret_version,
                               struct error *ret_error) MUST_CHECK;
/* Deletes the keys of a host. */
enum status fleet_forget(struct client *c, struct slice prefix, struct slice host, struct error *ret_error) MUST_CHECK;

#endif
