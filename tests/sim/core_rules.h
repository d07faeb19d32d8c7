/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What Raft forbids (its paper: figures 2 and 3; thesis 4.1, 6.2, 6.4), checked on any cores that share a world: what each member knows
 * of the others is known here of all. The owner tells what happens to a core, in the order in which it does; what is looked at
 * inside is the core itself, never what it thinks that it may do.
 */
#ifndef TESTS_SIM_CORE_RULES_H
#define TESTS_SIM_CORE_RULES_H

#include "raft/internal.h"
#include "tests/sim/world.h"

/* Of the log, by index, as the first member said that knew it committed. */
struct rule_entry {
    raft_term term;     /* 0: nobody did yet */
    raft_term known_in; /* the term that member was in, or the lowest in which a leader or a quorum of disks committed it */
    uint32_t crc;
};

/* The entries of one term that the members have stored while they were in that term. */
struct rule_term {
    struct raft_conf conf; /* of its leader */
    raft_index stored[WORLD_NODES_MAX];
    raft_index on_quorum; /* so far the term has committed by Raft 5.4.2, whether or not any member knows */
};

/* A read that a leader was asked for, and the newest round of heartbeats that it had sent before. */
struct rule_read {
    raft_id from;
    uint64_t context, round;
    raft_term term; /* of the request */
};

#define STREAM_APPENDS_MAX 16 /* more than any run allows in flight */

/* The consecutive appends that a leader has sent to one member, and that have no response. */
struct rule_stream {
    struct rule_append {
        raft_index last;
        size_t bytes;
    } appends[STREAM_APPENDS_MAX];
    unsigned count;
};

/* What is known of one member. Its core is there while it is up. */
struct core_watch {
    const struct raft *core;
    unsigned number; /* its id is number + 1 */
    /* of this life */
    raft_index commit, applied, elected_commit;
    raft_index last;       /* of its log, after its last run */
    raft_index start_commit;   /* what it knew to be committed when it started */
    raft_index learned_change; /* the newest membership change after that which it knows to be committed */
    raft_index commit_before, last_before; /* a message was stepped */
    raft_term term_before, last_term_before;
    unsigned inflight_before; /* appends to its sender */
    raft_term leader_term; /* the last that it was seen to lead */
    enum raft_role role;
    raft_term term;
    struct raft_conf ticked_conf;
    unsigned led_ticks, silent_ticks[WORLD_NODES_MAX];
    raft_id leader; /* that it heard last, in this term, so many ticks ago; 0: it was told that it is lost */
    raft_term leader_heard_in;
    unsigned leader_silent_ticks;
    uint64_t *contexts; /* of the read points that it asked others for */
    size_t context_count, context_cap;
    /* as the leader of leader_term */
    struct rule_read *reads;
    size_t read_count, read_cap;
    uint64_t round, answered[WORLD_NODES_MAX];
    struct rule_stream streams[WORLD_NODES_MAX];
    bool has_responded[WORLD_NODES_MAX]; /* to a heartbeat, since the last tick */
    /* of all its lives: what it promised to others */
    raft_term acked_in, acked_term; /* the term it said so in; that entry's */
    raft_index acked;
    raft_term voted_in;
    raft_id vote;
    raft_index kept_change; /* the newest learned_change since which its disk has been idle */
    bool is_wiped;    /* it does not know that it promised anything: whatever it says, nobody may hear it */
    raft_term forgot; /* what it promised up to this term went with its log; 0: nothing did */
};

struct core_rules {
    struct core_watch watches[WORLD_NODES_MAX];
    struct rule_entry *entries;
    size_t entries_cap;
    raft_index last;  /* known to be committed */
    raft_id *leaders; /* by term; 0: none */
    size_t leaders_cap;
    struct rule_term *terms;
    size_t terms_cap;
    struct raft_conf commit_conf; /* in force when `last` was committed */
    struct raft_conf newest_conf; /* of the member that has applied the most... */
    raft_index newest_applied;    /* ...up to this entry */
    /* Returns whether the entry would survive a power failure of that member now. With `reads_disk`, the member is not trusted. */
    bool (*is_durable_fn)(void *arg, unsigned number, raft_index index, raft_term term, bool reads_disk);
    void *arg;
};

void core_rules_fini(struct core_rules *r);

/* A member was born, or came back: it knows what its disk kept. */
void core_rules_on_start(struct core_rules *r, unsigned number, const struct raft *core);
/* Before it comes back: with another log than it had. */
void core_rules_on_lost_log(struct core_rules *r, unsigned number);
/* A replica stays in its term. Its acknowledgements never counted, so it need not honour them. */
void core_rules_on_replica_lost_log(struct core_rules *r, unsigned number);
void core_rules_on_wiped(struct core_rules *r, unsigned number);
/* Call it before core_rules_on_start after --force-new-cluster. Returns the last committed entry that the log has, and forgets the rest. */
raft_index core_rules_on_alone(struct core_rules *r, unsigned number, const struct raft *core);
void core_rules_on_end(struct core_rules *r, unsigned number);
/* A message is about to be stepped; it was. */
void core_rules_on_receive(struct core_rules *r, unsigned number, const struct raft_message *m);
void core_rules_on_stepped(struct core_rules *r, unsigned number, const struct raft_message *m);
/* Checks what the member has newly committed. Call it before its configuration changes; the other occasions include it. */
void core_rules_check_commit(struct core_rules *r, unsigned number);
/* Checks that the newest committed entry is still on the disks of a quorum. */
void core_rules_check_durable(const struct core_rules *r, bool reads_disks);
/* Before its batches are taken, after what it heard; after they were. */
void core_rules_before_run(struct core_rules *r, unsigned number);
void core_rules_on_run(struct core_rules *r, unsigned number);
/* Call it after a run, if the member's disk has nothing left to write. */
void core_rules_on_idle_disk(struct core_rules *r, unsigned number);
void core_rules_on_tick(struct core_rules *r, unsigned number);
/* It is told that this one is lost, or to ask for votes while it is not. */
void core_rules_on_lost(struct core_rules *r, unsigned number, raft_id leader);
/* It heard of another, whatever. */
void core_rules_on_heard(struct core_rules *r, unsigned number, raft_id from);
void core_rules_on_send(struct core_rules *r, unsigned number, const struct raft_message *m);
/* A leader asks itself for a read point; it gives one out. (Those of others are seen as messages.) */
void core_rules_on_own_read(struct core_rules *r, unsigned number, uint64_t context);
void core_rules_on_own_read_point(struct core_rules *r, unsigned number, uint64_t context, raft_index index);
/* A majority of each half; there: by number of the member. */
bool core_rules_is_quorum(const struct raft_conf *c, const bool there[WORLD_NODES_MAX]);
/* Returns whether the configuration has this voter or learner. */
bool core_rules_is_member(const struct raft_conf *c, raft_id id);
/* All logs, entry by entry. */
void core_rules_compare_logs(struct core_rules *r);
/* Returns the payload bytes of the entries after `after`, up to `last`. */
size_t core_rules_log_bytes(const struct raft_log *l, raft_index after, raft_index last);
/* Grows an array so that it has an element `index`. New elements are zero. */
void *sim_grow(void *array, size_t *cap, uint64_t index, size_t size);

#endif
