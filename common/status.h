/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every result the house can give, in one table: the name, the text that clients match on (etcd's, to the
 * letter, where etcd has one), the gRPC code on the wire and the errno at the mount. A new error is one
 * line here and cannot be half-translated.
 *
 * Whatever a server says reaches programs through the last but one column, so nothing may stand there that kernel or programs take for
 * something else: ENOSYS ("never ask again", and success for fsync and close), EINTR (tried again for ever), EINVAL and EOPNOTSUPP (from fsync:
 * "not needed here"), EEXIST ("somebody else was faster"), ENOENT but for names that no key can have.
 */
#ifndef COMMON_STATUS_H
#define COMMON_STATUS_H

#include <stddef.h>

#include "common/invariant.h"

/* gRPC codes, https://grpc.github.io/grpc/core/md_doc_statuscodes.html */
enum grpc_code {
    GRPC_OK = 0,
    GRPC_CANCELED = 1,
    GRPC_UNKNOWN = 2,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_ABORTED = 10,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
    GRPC_DATA_LOSS = 15,
    GRPC_UNAUTHENTICATED = 16,
};

/* Clients, also those of earlier releases, recognize a status by its text. Reword one only if its gRPC code alone has the same effect. */
/* clang-format off */
/*  X(name,                 gRPC code,                errno,        text) */
#define STATUS_MAP(X)                                                                                  \
    X(OK,                   GRPC_OK,                  0,            "ok")                              \
    /* Refusals with etcd's texts */                                                                   \
    X(EMPTY_KEY,            GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: key is not provided") \
    X(KEY_NOT_FOUND,        GRPC_INVALID_ARGUMENT,    ESTALE,       "etcdserver: key not found")       \
    X(VALUE_PROVIDED,       GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: value is provided")   \
    X(LEASE_PROVIDED,       GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: lease is provided")   \
    X(TOO_MANY_OPS,         GRPC_INVALID_ARGUMENT,    EXDEV,        "etcdserver: too many operations in txn request") \
    X(DUPLICATE_KEY,        GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: duplicate key given in txn request") \
    X(BAD_SORT_OPTION,      GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: invalid sort option") \
    X(BAD_CLIENT_VERSION,   GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: invalid client api version") \
    X(COMPACTED,            GRPC_OUT_OF_RANGE,        ESTALE,       "etcdserver: mvcc: required revision has been compacted") \
    X(FUTURE_REV,           GRPC_OUT_OF_RANGE,        EAGAIN,       "etcdserver: mvcc: required revision is a future revision") \
    X(NO_SPACE,             GRPC_RESOURCE_EXHAUSTED,  ENOSPC,       "etcdserver: mvcc: database space exceeded") \
    X(LEASE_NOT_FOUND,      GRPC_NOT_FOUND,           ENOLCK,       "etcdserver: requested lease not found") \
    X(WATCH_CANCELED,       GRPC_CANCELED,            ETIMEDOUT,    "etcdserver: watch canceled")      \
    X(REQUEST_TOO_LARGE,    GRPC_INVALID_ARGUMENT,    EFBIG,        "etcdserver: request is too large") \
    /* etcd sends this one with code Unknown; clients match on the text */                             \
    X(TOO_MANY_REQUESTS,    GRPC_UNKNOWN,             EAGAIN,       "etcdserver: too many requests")   \
    X(PERMISSION_DENIED,    GRPC_PERMISSION_DENIED,   EACCES,       "etcdserver: permission denied")   \
    X(BAD_AUTH_TOKEN,       GRPC_UNAUTHENTICATED,     EACCES,       "etcdserver: invalid auth token")  \
    X(NO_LEADER,            GRPC_UNAVAILABLE,         ETIMEDOUT,    "etcdserver: no leader")           \
    X(NOT_LEADER,           GRPC_FAILED_PRECONDITION, EAGAIN,       "etcdserver: not leader")          \
    X(BAD_TRANSFEREE,       GRPC_FAILED_PRECONDITION, EIO,          "etcdserver: bad leader transferee") \
    X(LEADER_CHANGED,       GRPC_UNAVAILABLE,         ETIMEDOUT,    "etcdserver: leader changed")      \
    X(STOPPED,              GRPC_UNAVAILABLE,         EHOSTUNREACH, "etcdserver: server stopped")      \
    X(TIMEOUT,              GRPC_UNAVAILABLE,         ETIMEDOUT,    "etcdserver: request timed out")   \
    X(TIMEOUT_LEADER_FAIL,  GRPC_UNAVAILABLE,         ETIMEDOUT,    "etcdserver: request timed out, possibly due to previous leader failure") \
    X(TIMEOUT_CONNECTION,   GRPC_UNAVAILABLE,         ETIMEDOUT,    "etcdserver: request timed out, possibly due to connection lost") \
    /* likewise with code Unknown */                                                                   \
    X(TIMEOUT_TRANSFER,     GRPC_UNKNOWN,             ETIMEDOUT,    "etcdserver: request timed out, leader transfer took too long") \
    X(CORRUPT_CLUSTER,      GRPC_DATA_LOSS,           EIO,          "etcdserver: corrupt cluster")     \
    X(NOT_FOR_LEARNER,      GRPC_FAILED_PRECONDITION, EAGAIN,       "etcdserver: rpc not supported for learner") \
    X(MEMBER_EXISTS,        GRPC_FAILED_PRECONDITION, EIO,          "etcdserver: member ID already exist") \
    X(PEER_URL_EXISTS,      GRPC_FAILED_PRECONDITION, EIO,          "etcdserver: Peer URLs already exists") \
    X(MEMBER_NOT_FOUND,     GRPC_NOT_FOUND,           EIO,          "etcdserver: member not found")    \
    X(MEMBER_NOT_LEARNER,   GRPC_FAILED_PRECONDITION, EIO,          "etcdserver: can only promote a learner member") \
    X(LEARNER_NOT_READY,    GRPC_FAILED_PRECONDITION, EAGAIN,       "etcdserver: can only promote a learner member which is in sync with leader") \
    X(TOO_MANY_LEARNERS,    GRPC_FAILED_PRECONDITION, EAGAIN,       "etcdserver: too many learner members in cluster") \
    X(BAD_MEMBER_URLS,      GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: given member URLs are invalid") \
    /* etcd sends this one with code Unknown, too */                                                   \
    X(NOT_ENOUGH_STARTED,   GRPC_UNKNOWN,             EAGAIN,       "etcdserver: re-configuration failed due to not enough started members") \
    X(UNHEALTHY,            GRPC_UNAVAILABLE,         EAGAIN,       "etcdserver: unhealthy cluster")   \
    /* The gRPC layer's own */                                                                         \
    X(CANCELED,             GRPC_CANCELED,            ETIMEDOUT,    "context canceled")                \
    X(DEADLINE,             GRPC_DEADLINE_EXCEEDED,   ETIMEDOUT,    "context deadline exceeded")       \
    X(UNKNOWN_METHOD,       GRPC_UNIMPLEMENTED,       EIO,          "unknown method")                  \
    X(MESSAGE_TOO_LARGE,    GRPC_RESOURCE_EXHAUSTED,  EFBIG,        "grpc: received message larger than max") \
    X(ANSWER_TOO_LARGE,     GRPC_RESOURCE_EXHAUSTED,  EFBIG,        "grpc: the answer is larger than a message can be") \
    X(BAD_MESSAGE,          GRPC_INTERNAL,            EIO,          "grpc: error unmarshalling request") \
    X(UNREACHABLE,          GRPC_UNAVAILABLE,         EHOSTUNREACH, "the store cannot be reached")     \
    /* Environment, and what only we have */                                                           \
    X(IO,                   GRPC_INTERNAL,            EIO,          "input/output error")              \
    X(CORRUPT,              GRPC_DATA_LOSS,           EIO,          "stored data is damaged")          \
    X(ANSWER_UNREADABLE,    GRPC_DATA_LOSS,           EIO,          "the request was applied, but its response cannot be built: stored data is damaged") \
    X(BUSY,                 GRPC_UNAVAILABLE,         EIO,          "in use by another process")       \
    X(BAD_ARGUMENT,         GRPC_INVALID_ARGUMENT,    EIO,          "invalid argument")                \
    X(NAME_TOO_LONG,        GRPC_INVALID_ARGUMENT,    ENAMETOOLONG, "name too long")                   \
    X(CONF_PENDING,         GRPC_UNAVAILABLE,         EAGAIN,       "another membership change is in progress; retry when it has finished") \
    X(OTHER_INCARNATION,    GRPC_FAILED_PRECONDITION, EIO,          "the member has lost or changed its data directory; remove the member and add it again") \
    X(LIMIT,                GRPC_RESOURCE_EXHAUSTED,  EAGAIN,       "limit reached")                   \
    X(NOT_FOUND,            GRPC_NOT_FOUND,           ENOENT,       "not found")                       \
    X(STALE,                GRPC_FAILED_PRECONDITION, ESTALE,       "removed or replaced by another client")   \
    X(UNKNOWN_ERROR,        GRPC_UNKNOWN,             EIO,          "unknown error")                   \
    /* Members tell each other the number of a row: the place of new ones is here, at the end */      \
    X(DAMAGED_HERE,         GRPC_UNAVAILABLE,         EHOSTUNREACH, "the data of this member is damaged: ask another one") \
    X(BAD_DOWNGRADE_FORMAT, GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: wrong downgrade target version format") \
    X(BAD_DOWNGRADE_TARGET, GRPC_INVALID_ARGUMENT,    EIO,          "etcdserver: invalid downgrade target version") \
    X(NO_CLUSTER_VERSION,   GRPC_FAILED_PRECONDITION, EAGAIN,       "etcdserver: cluster version not found during downgrade") \
    X(DOWNGRADE_IN_PROCESS, GRPC_FAILED_PRECONDITION, EAGAIN,       "etcdserver: cluster has a downgrade job in progress") \
    X(MOVE_TOO_LARGE,       GRPC_INVALID_ARGUMENT,    EXDEV,        "more keys or bytes than can be moved in one revision") \
    X(LEASE_EXISTS,         GRPC_FAILED_PRECONDITION, EIO,          "etcdserver: lease already exists") \
    X(LEASE_TTL_TOO_LARGE,  GRPC_OUT_OF_RANGE,        EIO,          "etcdserver: too large lease TTL") \
    /* of Go's bcrypt, and so of etcd */                                                               \
    X(PASSWORD_TOO_LONG,    GRPC_UNKNOWN,             EIO,          "bcrypt: password length exceeds 72 bytes") \
    X(PASSWORD_HAS_ZERO,    GRPC_INVALID_ARGUMENT,    EIO,          "a password must not contain a NUL byte") \
    X(NO_ROOT_USER,         GRPC_FAILED_PRECONDITION, EACCES,       "etcdserver: root user does not exist") \
    X(NO_ROOT_ROLE,         GRPC_FAILED_PRECONDITION, EACCES,       "etcdserver: root user does not have root role") \
    X(USER_EXISTS,          GRPC_FAILED_PRECONDITION, EACCES,       "etcdserver: user name already exists") \
    X(USER_EMPTY,           GRPC_INVALID_ARGUMENT,    EACCES,       "etcdserver: user name is empty")  \
    X(USER_NOT_FOUND,       GRPC_FAILED_PRECONDITION, EACCES,       "etcdserver: user name not found") \
    X(ROLE_EXISTS,          GRPC_FAILED_PRECONDITION, EACCES,       "etcdserver: role name already exists") \
    X(ROLE_NOT_FOUND,       GRPC_FAILED_PRECONDITION, EACCES,       "etcdserver: role name not found") \
    X(ROLE_EMPTY,           GRPC_INVALID_ARGUMENT,    EACCES,       "etcdserver: role name is empty")  \
    X(AUTH_FAILED,          GRPC_INVALID_ARGUMENT,    EACCES,       "etcdserver: authentication failed, invalid user ID or password") \
    X(NO_PASSWORD_USER,     GRPC_UNKNOWN,             EACCES,       "auth: authentication failed, password was given for no password user") \
    X(PERMISSION_NOT_GIVEN, GRPC_INVALID_ARGUMENT,    EACCES,       "etcdserver: permission not given") \
    X(ROLE_NOT_GRANTED,     GRPC_FAILED_PRECONDITION, EACCES,       "etcdserver: role is not granted to the user") \
    X(PERMISSION_NOT_GRANTED, GRPC_FAILED_PRECONDITION, EACCES,     "etcdserver: permission is not granted to the role") \
    X(AUTH_NOT_ENABLED,     GRPC_FAILED_PRECONDITION, EACCES,       "etcdserver: authentication is not enabled") \
    X(BAD_AUTH_MANAGEMENT,  GRPC_INVALID_ARGUMENT,    EACCES,       "etcdserver: invalid auth management") \
    X(AUTH_OLD_REVISION,    GRPC_INVALID_ARGUMENT,    EAGAIN,       "etcdserver: revision of auth store is old") \
    X(TOKEN_VERIFY_ONLY,    GRPC_UNKNOWN,             EACCES,       "auth: token signing attempted with verify-only key") \
    X(ANSWER_COMPACTED,     GRPC_OUT_OF_RANGE,        EIO,          "the request was applied, but the revisions for its response have been compacted") \
    /* of a command line; it is never sent */                                                          \
    X(NOT_UNDERSTOOD,       GRPC_INVALID_ARGUMENT,    EIO,          "invalid command line")                         \
    X(REPLICAS_NEED_VERSION, GRPC_FAILED_PRECONDITION, EAGAIN,      "replicas need cluster version 5; upgrade all members to raftd 0.3.0 and release any hold on the version") \
    X(TOO_MANY_REPLICAS,    GRPC_FAILED_PRECONDITION, EIO,          "the cluster has the maximum number of replicas; remove one first") \
    X(MEMBER_IS_REPLICA,    GRPC_FAILED_PRECONDITION, EIO,          "a replica cannot be promoted; remove it and add the machine again as a voting member") \
    /* The rules for reserved keys (proto/reserved.h), and for what one user may hold */              \
    X(RESERVED_KEY,         GRPC_INVALID_ARGUMENT,    EPERM,        "the key is reserved for raftfs, and this write breaks the rules for its name, value or lease; use another key") \
    X(LEASE_NAME_LIMIT,     GRPC_RESOURCE_EXHAUSTED,  EDQUOT,       "limit of lease names reached: 320 bytes per value, and 100000 keys, 16 MiB or 1/16 of the quota per user; revoke unused leases") \
    X(LOCK_LIMIT,           GRPC_RESOURCE_EXHAUSTED,  ENOLCK,       "limit of locks reached: 256 KiB per value, and 100000 keys, 32 MiB or 1/16 of the quota per user; release unused locks") \
    X(PENDING_LIMIT,        GRPC_RESOURCE_EXHAUSTED,  EDQUOT,       "limit of pending rollbacks reached: 1000 keys or 256 MiB per user; confirm earlier publications") \
    X(CHUNK_LIMIT,          GRPC_RESOURCE_EXHAUSTED,  EDQUOT,       "limit of staged chunks reached: 100000 keys or 8192 MiB per user; confirm earlier publications, or wait for them") \
    X(REPORT_LIMIT,         GRPC_RESOURCE_EXHAUSTED,  EDQUOT,       "limit of rollout reports reached: 64 KiB per value, and 200000 keys, 64 MiB or 1/16 of the quota per user; forget retired hosts") \
    X(LEASE_LIMIT,          GRPC_RESOURCE_EXHAUSTED,  EDQUOT,       "limit of leases reached: 250000 or 1/16 of the quota per user, with 128 MiB of key names (16 MiB on another user's leases); revoke unused leases") \
    X(NOT_A_RESTORE,        GRPC_FAILED_PRECONDITION, EACCES,       "its author has lost write permission, and the history does not show that it only restores earlier values") \
    X(COPIES_TOO_LARGE,     GRPC_INVALID_ARGUMENT,    EFBIG,        "the transaction rewrites more than 256 MiB of existing values (TXN_COPY_BYTES_MAX); split it") \
    X(SCAN_TOO_LARGE,       GRPC_INVALID_ARGUMENT,    EFBIG,        "the transaction examines more than 16 million keys or 2 GiB (TXN_SCAN_KEYS_MAX, TXN_SCAN_BYTES_MAX); use fewer or narrower ranges") \
    X(DELETE_TOO_LARGE,     GRPC_INVALID_ARGUMENT,    EFBIG,        "the request deletes more than 2 GiB of keys (DELETE_BYTES_MAX); delete narrower ranges") \
    X(OVER_MEMORY,          GRPC_INVALID_ARGUMENT,    EFBIG,        "the change needs more than a quarter of the smallest member's memory (--memory-bytes); split it, or give that member more memory") \
    X(INDEX_FULL,           GRPC_RESOURCE_EXHAUSTED,  ENOSPC,       "the index of keys and leases takes a quarter of the smallest voter's memory (--memory-bytes); add memory, or delete keys and compact a later revision") \
    X(MEMBER_TOO_SMALL,     GRPC_UNAVAILABLE,         EHOSTUNREACH, "this member has too little memory for the cluster's keys (--memory-bytes) and has fallen behind; give it more, or use another member") \
    X(MOVE_OVERLAPS,        GRPC_FAILED_PRECONDITION, EXDEV,        "the move would change the attributes of a directory whose name differs only by a leading NUL; use another name, or upgrade to cluster version 8") \
    X(RECORD_TOO_LARGE,     GRPC_INVALID_ARGUMENT,    EFBIG,        "the key and its value would exceed 15 MiB and 128 KiB (RECORD_BYTES_MAX), where a pending key counts five times; shorten one of them")
/* clang-format on */

enum status {
#define STATUS_ENUM(name, code, number, text) ST_##name,
    STATUS_MAP(STATUS_ENUM)
#undef STATUS_ENUM
        ST_COUNT
};

const char *status_text(enum status st);
enum grpc_code status_grpc_code(enum status st);
int status_errno(enum status st); /* positive */
const char *status_name(enum status st);

/*
 * The status a server meant by a code and a text: by the text if the table has it (clients match on texts),
 * else by the code. Never ST_OK for a code that is not GRPC_OK.
 */
enum status status_of_grpc(int code, const char *text, size_t text_len);

#endif
