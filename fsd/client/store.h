/* SPDX-License-Identifier: Apache-2.0 */
/* What the mount knows about its store, and helpers that every layer uses to talk to it. */
#ifndef FSD_CLIENT_STORE_H
#define FSD_CLIENT_STORE_H

#include "fsd/client/key_permissions.h"
#include "fsd/client/recent_revisions.h"
#include "fsd/client/restore_check.h"
#include "fsd/client/revclock.h"
#include "fsd/fs.h"
#include "fsd/inode/heard_changes.h"

#define PATH_USER_GET "/etcdserverpb.Auth/UserGet"
#define PATH_LEASE_GRANT "/etcdserverpb.Lease/LeaseGrant"
#define PATH_LEASE_REVOKE "/etcdserverpb.Lease/LeaseRevoke"
#define PATH_LEASE_KEEP_ALIVE "/etcdserverpb.Lease/LeaseKeepAlive"
#define PATH_LEASE_LEFT "/etcdserverpb.Lease/LeaseTimeToLive"
#define PATH_LEASE_LIST "/etcdserverpb.Lease/LeaseLeases"

struct store_state {
    int64_t seen_rev;                          /* the highest revision of any response or event; reads never return an older one */
    int64_t fresh_ns;                          /* wall clock time at which plain reads were last known to be up to date */
    bool reports_sizes;                        /* the store reports the size of a value that it omits, as raftd does */
    bool is_stale;                             /* -o max_staleness is exceeded, so nothing is cached */
    bool may_refuse_writes;                    /* a request has met an outage or a full store, and no write has succeeded since */
    bool is_limited;                           /* the store user may not read all keys of the mount */
    const struct key_permissions *permissions; /* the store user's key permissions; NULL if unknown */
    struct restore_check past;
    struct revclock revclock;
    struct recent_revisions recent;
    struct heard heard;
};

/* Returns the key range of the mount. Keys that begin with NUL are outside of every mount. */
void fs_root_range(const struct fs *fs, struct slice *ret_key, struct buf *ret_end);
/* Returns whether dir is the root of the mount or of a view. */
bool fs_is_top(const struct fs *fs, const struct ino *dir);

/* Returns whether waiting may help: the store is unreachable or has no quorum, or the member is a learner. */
bool store_may_recover(enum status st);
/* Records what a request's result shows about the store's ability to take writes. */
void store_note_result(struct fs *fs, enum status st, bool is_write);
/* Returns whether the member has rejected a read for its own fault, and the mount has another endpoint to move to. */
bool store_may_fail_over(const struct fs *fs, enum status st);
/* Maps the status of a request to the Lease service to 0 or an errno. */
int lease_error(enum status st);
/* Returns the errno for such a request without a usable response. With ST_OK, that response was malformed. */
int lease_response_error(enum status st);

/* Returns the mount's timeout for a request that starts now. */
struct grpc_timeout store_timeout(const struct fs *fs);
/* Sends one request with the mount's timeout. Unlike an op, it is not retried. */
struct grpc_request *store_call(struct fs *fs, const char *path, struct slice request, grpc_done_fn done, void *arg);
/* Appends the encoded message to out. */
void store_pack(const ProtobufCMessage *message, struct buf *out);

#endif
