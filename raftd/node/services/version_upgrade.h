/* SPDX-License-Identifier: Apache-2.0 */
/*
 * This member among the others: what the table of members (members.h) does not say by itself.
 *   member_change.c: changes of the members that were asked for here, and, as leader, those of others
 *   level.c: what it tells of its level, and raises (level.h says why)
 *   state.c: the table as it is stored and sent
 *   fitness.c: may it lead, and promise votes?
 *   force_new_cluster.c: going on alone
 */
#ifndef RAFTD_NODE_SERVICES_VERSION_UPGRADE_H
#define RAFTD_NODE_SERVICES_VERSION_UPGRADE_H

#include "proto/state.pb-c.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/node/node.h"

struct own_level {
    unsigned min;         /* programs below it do not open our directory */
    bool is_published;    /* our own record is as this process told it */
    bool is_telling;      /* it is told again: a proposal is under way */
    bool tell_again;      /* it must be */
    raft_term told_term;  /* the last time */
    bool is_raising;      /* a proposal is under way */
    bool is_held;         /* as it was told to the log */
    node_done_fn done_fn; /* of node_publish */
    void *arg;
};

struct node_self {
    struct own_level level;
    unsigned leaderless_ticks; /* since there was a leader */
    int64_t change_retry_ns;   /* of changes of the members: not before */
};

/* ---- member_change.c ---- */

void changes_send(struct node *n);
/* That one will never be applied. */
void changes_ask_again(struct node *n, struct node_request *r);
/* A leader says that a change of ours is not taken. */
void changes_on_refused(struct node *n, const struct raft_message *m);
/* We, a leader, did not take what a follower forwarded. */
void changes_refuse(struct node *n, const struct raft_message *m, enum status st);
/* The core of a leader asks before it appends; arg: the node. */
enum status changes_judge(void *arg, const struct raft_entry *entry);

/* ---- level.c ---- */

/* With every tick, and when there may be something to do at once. */
void level_on_change(struct node *n);
/* The one in force, to whoever goes by it. */
void level_tell(struct node *n);
/* Do all members know it? Else it is not proposed; and one that is in the log all the same does nothing. */
bool level_has_command(const struct node *n, const struct command_row *row);
/* Nobody is known to stand against it: a new cluster is at that level in a moment. */
bool level_comes(const struct node *n, unsigned level);
/* Before an entry is applied: ends the process if this program is too old for it. False: not now, as level_is_kept. */
bool level_admits(struct node *n, const struct raft_entry *e) MUST_CHECK;
/* May it be in force here? False: not before our directory is closed to older programs. */
bool level_is_kept(const struct node *n, unsigned level) MUST_CHECK;
/* What a member said of itself was applied, and known is its record. */
void level_on_published(struct node *n, const Raftfs__State__Member *told, struct member *known);
/* ST_CONF_PENDING: something stands against it. */
enum status level_apply(struct node *n, const Raftfs__State__LevelRaise *r) MUST_CHECK;
/* After the table was replaced: a program of the first release knows of no level. */
void level_forget_unknown(struct node *n);

/* ---- state.c ---- */

void node_encode_state(const struct node *n, struct buf *out);
/* Replaces what is there; unchanged on ST_CORRUPT. */
enum status node_decode_state(struct node *n, struct slice state) MUST_CHECK;
/* This configuration is about to be in force, as of that entry. False: not before node_voters_kept. */
bool node_tell_voters(const struct node *n, raft_index index, const struct raft_conf *conf) MUST_CHECK;
/* The same of a state that can be decoded. */
bool node_tell_voters_of(const struct node *n, raft_index index, struct slice state) MUST_CHECK;
/* What another member has sent, as it is to be stored here. ST_CORRUPT: it could not be decoded, or is beyond this program. */
enum status node_take_state(const struct node *n, struct slice state, struct buf *out) MUST_CHECK;

/* ---- fitness.c ---- */

/* The core hears of it. */
void fitness_set(struct node *n);
void fitness_on_tick(struct node *n);

/* ---- force_new_cluster.c ---- */

/*
 * The log ends at what is known to be committed, and behind that stands what leaves this member alone, from (*entries)[*ret_from] on; all of it
 * is committed. Not on disk yet.
 */
enum status alone_decree(struct node *n, struct raft_options *o, struct raft_entry ***entries, size_t *count, size_t *ret_from,
                         struct error *ret_error) MUST_CHECK;

#endif
