/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies that the store still has the history that the mount remembers (restore_check.h), on each new connection and whenever the watch
 * is interrupted. The conditions of a write name revisions, which a restored store reuses. So writes and reads below .linearizable wait
 * at the channel's gate until the history is verified, and the watch resumes only then. Plain reads go on, because they need no quorum.
 */
#ifndef FSD_CLIENT_HISTORY_H
#define FSD_CLIENT_HISTORY_H

#include "fsd/fs.h"

/* HISTORY_HELD: the store's history is known, and subscribers are comparing their own state with it. */
enum history_state { HISTORY_UNVERIFIED, HISTORY_HELD, HISTORY_VERIFIED };

struct history {
    enum history_state state;
    bool is_running;   /* between history_start() and history_stop() */
    bool reads_no_key; /* the store has rejected the check's reads, so only the cluster ID is compared */
    bool was_restored; /* since it was last verified */
    int64_t seen_rev;  /* the newest revision that the mount had seen when the request was sent */
    unsigned holds;
    struct grpc_request *call; /* or NULL */
    struct loop_timer retry;
};

/* Call it before the loop runs. */
void history_init(struct fs *fs);
void history_start(struct fs *fs);
void history_stop(struct fs *fs);
void history_on_connection(struct fs *fs, bool is_connected);

bool history_is_verified(const struct fs *fs);
/* Closes the gate, and verifies the history again after a pause. */
void history_recheck(struct fs *fs);
/* Keeps the gate closed until the matching release. For on_history_known (subscriber.h). */
void history_hold(struct fs *fs);
void history_release(struct fs *fs);

/* Discards everything known about the store, because it was replaced or restored from a backup. */
void history_discard(struct fs *fs);
/* Calls history_discard() and returns true if the response came from another cluster. h may be NULL. */
bool history_check_cluster(struct fs *fs, const Etcdserverpb__ResponseHeader *h);
/* Calls history_check_cluster(), and records the revision of the response. */
void fs_note_revision(struct fs *fs, const Etcdserverpb__ResponseHeader *h);
/* Records that the store has reached rev, and when. On etcd, that is the time of the files that were written up to it. */
void history_note_rev(struct fs *fs, int64_t rev);

#endif
