/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opening a member's store and log, and what is done about damage in them. A member of three or more has others who can give back what
 * it lost: a damaged store is set aside for an empty one, with the log; a damaged log (or one that does not fit the store) for a new one behind
 * the store's checkpoint; and the leader sends the rest. Until then it neither votes nor campaigns (wal_open_anew). A member of fewer is refused,
 * with the place: nothing else has what it holds. How many there are is one number, whoever asks: data_dir.voters.
 *
 * A member that goes on alone leaves the history of the others: what it had received of a snapshot of theirs is removed first.
 */
#ifndef RAFTD_DATADIR_STORAGE_H
#define RAFTD_DATADIR_STORAGE_H

#include "common/log.h"
#include "mvcc/mvcc.h"
#include "mvcc/store_dir.h"
#include "raftd/datadir/data_dir.h"
#include "raftd/node/node.h"
#include "raftd/wal/wal.h"

#define STORAGE_REVERTED_TEXT                                                                                                              \
    "this voter has lost entries that it acknowledged: its data is an older copy, such as a VM snapshot, so the file member/reverted " \
    "keeps it from starting; if the others have a quorum, run raftctl member replace; if all voters were returned to the same moment, " \
    "stop them all and delete that file on each; otherwise start the member with the newest data with --force-new-cluster " \
    "(doc/guide/members.md)"

struct storage {
    struct data_dir *dir;             /* the caller's, as are: */
    bool alone;                        /* there are no others, whatever the store says: --force-new-cluster */
    bool only_looks;                   /* storage_look */
    bool keeps_entries;                /* storage_look returns the entries of the log */
    struct mvcc_options store_options; /* dir: not looked at */
    struct wal_options wal_options;
    /* Reports corruption for the log. LOG_ERROR: files were quarantined. LOG_WARNING: a corrupt record stays in the store. */
    void (*tell_fn)(void *arg, enum log_level level, const char *what, const char *why);
    void *arg;
    /* what is opened; the caller's to close, also what is there after a failure */
    struct store_dir store_dir;
    struct mvcc *store;
    struct wal *wal; /* not started before there is a node */
};

enum status storage_open(struct storage *s, struct error *ret_error) MUST_CHECK;
/*
 * In place of all that follows: what a start would find, told apart, and nothing is changed or healed by it. Of wal_options only the ids count. The
 * store stays open, if it can be opened.
 */
struct storage_findings {
    enum status store, log;
    struct error of_store, of_log; /* why not, where they are not ST_OK */
    raft_index first, last; /* of the log's entries, if store and log are whole; last < first: there is none */
    struct raft_entry **entries; /* those entries, with keeps_entries */
};
void storage_look(struct storage *s, struct storage_findings *ret_findings);
/* Frees the entries. The other fields stay valid. */
void storage_findings_fini(struct storage_findings *f);
/*
 * The member on what storage_open opened, which goes into the options: store, dir and log. If log and store do not belong together, with
 * a new log, or ST_CORRUPT and the node's words. From here on the log's absence is damage.
 * Of a member that goes on alone the number of voters says so from here on.
 */
enum status storage_open_node(struct storage *s, struct node_options *o, struct node **ret_node, struct error *ret_error) MUST_CHECK;
/*
 * While it runs, a record was found damaged: noted for the next start, which is to come at once: ST_CORRUPT, and which one. ST_OK: the
 * others could not give it back. ST_IO: it could not be noted.
 */
enum status storage_on_damage(struct storage *s, const struct mvcc *store, struct error *ret_error) MUST_CHECK;
/*
 * Records in the data directory that the member is a replica, once that is certain, and that a repair has ended. Call it with every
 * tick, which retries a failure.
 */
void storage_note_role(struct storage *s, const struct node *node);
/* Can this member get back from others what is lost? */
bool storage_can_heal(const struct storage *s);

#endif
