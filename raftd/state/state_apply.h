/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies committed log entries to the state, in log order. For each entry, and for each further step of one, the owner calls
 * state_begin_entry and then either state_apply_command or the pair state_check_conf and state_apply_conf.
 */
#ifndef RAFTD_STATE_STATE_APPLY_H
#define RAFTD_STATE_STATE_APPLY_H

#include "raftd/state/commands/command_table.h"
#include "raftd/state/members/membership.h"
#include "raftd/state/state.h"

/* Sets the current entry. now_ns is the clock by which leases expire on this member. */
void state_begin_entry(struct state *s, const struct raft_entry *e, int64_t now_ns);

enum apply_progress {
    APPLY_DONE,
    APPLY_CONTINUES,  /* call again with the same entry; until it is done, readers see the state before it */
    APPLY_UNREADABLE, /* a record that the command depends on cannot be read; nothing changed, and the entry may be retried */
    APPLY_TORN,       /* a record became unreadable halfway through the command; the state is unusable */
};

/* Applies one step of a normal entry. `c` is its command, zeroed for an entry that has none. */
enum apply_progress state_apply_command(struct state *s, const struct raft_entry *e, const struct command *c,
                                        const struct apply_input *input, struct apply_result *ret_result) MUST_CHECK;

/* A decoded configuration entry. */
struct conf_entry {
    bool is_leave;                      /* it leaves a joint configuration */
    struct membership_entry membership; /* zeroed if is_leave */
    struct raft_conf_change change;     /* for the Raft core */
    struct raft_conf conf;              /* after the change */
};

/* Decodes a configuration entry into the arena, validates and authorizes it. Fills in the zeroed `c` even on failure. */
enum status state_check_conf(const struct state *s, const struct raft_entry *e, struct arena *arena, struct conf_entry *c) MUST_CHECK;
/* Applies a configuration entry. `c` is NULL if it was rejected: then only the applied index advances. */
void state_apply_conf(struct state *s, const struct raft_entry *e, const struct conf_entry *c);

/*
 * A forecast is a state with only members and users. It shows what the members will be after entries that are not applied yet. Whether a
 * configuration change takes effect also depends on the users, alarms and cluster version at its place in the log.
 */
void state_forecast_init(struct state *forecast, const struct state *s);
void state_forecast_fini(struct state *forecast);
/* Follows the next entry. Returns why applying will reject it if it is a configuration change, and otherwise ST_OK. */
enum status state_forecast_entry(struct state *forecast, const struct raft_entry *e);

#endif
