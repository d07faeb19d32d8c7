/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The directory a member lives in:
 *
 *     DIR/lock              held by flock(2) as long as the process lives
 *     DIR/member/identity   who this is and whom its cluster began with; written when the member is born, and to refuse older programs
 *     DIR/member/met        whom it met (incarnations.h)
 *     DIR/member/voters     how many voters there are (voters.h)
 *     DIR/member/commit     how far the log is committed (commit_file.h)
 *     DIR/member/begun      the log was begun once: where it is missing now, votes and entries were lost with it
 *     DIR/member/restoring  while there is no identity: a restore has not ended, and the store is what it has made so far
 *     DIR/member/restored   the store came out of a backup: its log begins behind it
 *     DIR/member/damaged    a record of the store was found damaged: the next start heals it
 *     DIR/member/repairing  the log or the store was quarantined, and the member has not caught up since
 *     DIR/member/reverted   this voter has lost entries that it acknowledged, and starts only with --force-new-cluster
 *     DIR/member/replica    this member never votes, so it can replace a corrupt log without a new term
 *     DIR/member/wal/       the log; with --wal-dir, a file that names its directory (wal_dir.h)
 *     DIR/member/store/     segments; store.N and current after a snapshot was received (mvcc/store_dir.h)
 *
 * private_dir.h has the rules for the owners and modes of the directories.
 *
 *     identity    8 magic "RFTIDENT", 4 format, 4 CRC-32C of what follows, 8 cluster id, 8 member id, 8 incarnation,
 *                 then a raftfs.state.NodeState; little-endian. Format 1 had no incarnation: it gets one when it is opened.
 *                 Format 3 is 2 with a level in that state: programs that know less do not go on here (raftd/state/members/cluster_version.h). So
 *                 those that know no levels find a format that they do not know.
 */
#ifndef RAFTD_DATADIR_DATA_DIR_H
#define RAFTD_DATADIR_DATA_DIR_H

#include <stdbool.h>

#include "common/error.h"
#include "raftd/state/members/members.h"
#include "raftd/datadir/private_dir.h"
#include "raftd/datadir/voters.h"

struct data_dir {
    const char *path;       /* the caller's */
    int lock_fd, member_fd; /* -1: not open */
    char member_path[4096], wal_path[4096];
    bool is_wal_outside; /* member/wal is a file, and wal_path is the directory that it names */
    bool has_wal_fd;
    int wal_fd; /* of --wal-dir, locked */
    uint64_t cluster_id, member_id;
    uint64_t incarnation; /* random: tells this directory from any other that the member may have had */
    struct members initial; /* the founders; level: programs below it refuse the directory */
    struct voters voters; /* as many as founders, until a change of them was applied */
    struct privacy privacy;
    bool is_new; /* nobody lives there yet: data_dir_begin */
    bool has_log; /* it was begun once */
    bool is_restored; /* its store came out of a backup */
    bool is_half_restored; /* is_new, and data_dir_note_restoring was called */
    bool has_damage; /* data_dir_note_damage was called */
    bool is_replica; /* as of data_dir_set_replica */
    bool is_reverted; /* as of data_dir_set_reverted */
    bool is_repairing; /* as of data_dir_set_repairing */
};

/* Does a member live there? Without making anything. */
bool data_dir_is_inhabited(const char *path);
/*
 * Opens or makes it. ST_BUSY: another process holds it. ST_CORRUPT: the identity is damaged, or it is missing where a log or store
 * stands. ST_BAD_ARGUMENT: among others, it is half restored.
 */
enum status data_dir_open(struct data_dir *d, const char *path, uint64_t random_seed, struct error *ret_error) MUST_CHECK;
/* The same, but one that is half restored is opened, too. */
enum status data_dir_open_to_restore(struct data_dir *d, const char *path, uint64_t random_seed, struct error *ret_error) MUST_CHECK;
/*
 * For who only looks: nothing is made or changed, and no member can begin there meanwhile. What voters say is left to voters_load. ST_CORRUPT: the
 * identity is damaged or missing, all else is there. ST_NOT_FOUND: nobody lives there; ST_BAD_ARGUMENT: it is half restored; ST_BUSY; ST_IO.
 */
enum status data_dir_look(struct data_dir *d, const char *path, struct error *ret_error) MUST_CHECK;
/* A member is born in a new one, closed to programs below the level of `initial`. */
enum status data_dir_begin(struct data_dir *d, uint64_t cluster_id, uint64_t member_id, const struct members *initial,
                           struct error *ret_error) MUST_CHECK;
/* The identity as a file that programs below that level refuse... */
void data_dir_encode_identity(const struct data_dir *d, unsigned level, struct buf *out);
/* ...and that file in place of the one that is there. Any thread. ST_NO_SPACE: that one stays. */
enum status data_dir_write_identity(int member_fd, struct slice identity, struct error *ret_error) MUST_CHECK;
/* Reads the identity of a running member again, on one thread at a time. Fails with ST_CORRUPT or ST_IO. */
enum status data_dir_verify_identity(int member_fd, struct error *ret_error) MUST_CHECK;
/*
 * The identity that is there wins over the one that flags say (etcd: initial flags are ignored on a restart), unless that is another
 * member of the same cluster: then the directory is a neighbour's copy, and two processes would vote as one member: ST_BAD_ARGUMENT.
 */
enum status data_dir_check_owner(const struct data_dir *d, uint64_t member_id, struct error *ret_error) MUST_CHECK;
/* The log is there, and durable: from now on its absence is damage. Does nothing where that is known. */
enum status data_dir_log_begun(struct data_dir *d, struct error *ret_error) MUST_CHECK;
/* Before a store is made out of a backup: from here on no member starts in it... */
enum status data_dir_note_restoring(struct data_dir *d, struct error *ret_error) MUST_CHECK;
/* ...until this, in place of data_dir_begin: the store is whole, and what it holds was in no log of this member. */
enum status data_dir_begin_restored(struct data_dir *d, uint64_t cluster_id, uint64_t member_id, const struct members *initial,
                                    struct error *ret_error) MUST_CHECK;
/* The store is damaged, found while it was in use: what, in words. Kept over restarts, until it is forgotten. */
enum status data_dir_note_damage(struct data_dir *d, const char *what, struct error *ret_error) MUST_CHECK;
/* Those words, as far as they could be kept. */
void data_dir_get_damage(const struct data_dir *d, struct error *ret_what);
enum status data_dir_forget_damage(struct data_dir *d, struct error *ret_error) MUST_CHECK;
/* Creates or removes the file member/replica, durably. */
enum status data_dir_set_replica(struct data_dir *d, bool is_replica, struct error *ret_error) MUST_CHECK;
/* Creates or removes the file member/repairing, durably. */
enum status data_dir_set_repairing(struct data_dir *d, bool is_repairing, struct error *ret_error) MUST_CHECK;
/* Creates or removes the file member/reverted, durably. */
enum status data_dir_set_reverted(struct data_dir *d, bool is_reverted, struct error *ret_error) MUST_CHECK;
void data_dir_close(struct data_dir *d);

#endif
