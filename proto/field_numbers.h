/* SPDX-License-Identifier: Apache-2.0 */
/* Field numbers of the .proto files, named PB_MESSAGE_FIELD, for code that encodes a message with wire.h. */
#ifndef PROTO_FIELD_NUMBERS_H
#define PROTO_FIELD_NUMBERS_H

/* Fields that several requests have in common. */
enum {
    PB_MEMBER_ID = 1,             /* of the member to remove, update, promote or make the leader */
    PB_AUTH_NAME = 1,             /* of the user or role that an Auth request is about */
    PB_AUTH_PASSWORD_OR_ROLE = 2, /* the user's password, or the role that the user is granted */
};

/* AuthRoleGrantPermissionRequest */
enum { PB_ROLE_GRANT_PERMISSION_PERM = 2 };

/* AuthRoleRevokePermissionRequest */
enum { PB_ROLE_REVOKE_PERMISSION_KEY = 2, PB_ROLE_REVOKE_PERMISSION_RANGE_END = 3 };

/* AuthUserAddRequest */
enum { PB_USER_ADD_OPTIONS = 3 };

/* AuthenticateRequest */
enum { PB_AUTHENTICATE_NAME = 1, PB_AUTHENTICATE_PASSWORD = 2 };

/* Envelope */
enum { PB_ENVELOPE_MESSAGE = 1, PB_ENVELOPE_SIGNATURES = 2 };

/* LeaseGrantRequest */
enum { PB_LEASE_GRANT_TTL = 1, PB_LEASE_GRANT_ID = 2 };

/* LeaseKeepAliveRequest */
enum { PB_LEASE_KEEP_ALIVE_ID = 1 };

/* LeaseRevokeRequest */
enum { PB_LEASE_REVOKE_ID = 1 };

/* LeaseTimeToLiveRequest */
enum { PB_LEASE_TIME_TO_LIVE_ID = 1, PB_LEASE_TIME_TO_LIVE_KEYS = 2 };

/* MemberAddRequest */
enum { PB_MEMBER_ADD_PEER_URLS = 1, PB_MEMBER_ADD_IS_LEARNER = 2, PB_MEMBER_ADD_IS_REPLICA = 1000 };

/* MemberListRequest */
enum { PB_MEMBER_LIST_LINEARIZABLE = 1 };

/* MemberUpdateRequest */
enum { PB_MEMBER_UPDATE_PEER_URLS = 2 };

/* Note */
enum { PB_NOTE_IS_MADE = 7 };

/* authpb.Permission */
enum { PB_PERMISSION_TYPE = 1, PB_PERMISSION_KEY = 2, PB_PERMISSION_RANGE_END = 3 };

/* PutRequest */
enum { PB_PUT_KEY = 1, PB_PUT_IGNORE_VALUE = 5 };

/* Relayed */
enum {
    PB_RELAYED_ID = 1,
    PB_RELAYED_BODY = 2,
    PB_RELAYED_REMOVED_KEYS = 3,
    PB_RELAYED_HAS_REMOVED_KEYS = 4,
};

/* RequestOp */
enum { PB_REQUEST_OP_REQUEST_PUT = 2 };

/* SyncChange */
enum {
    PB_SYNC_CHANGE_PATH = 1,
    PB_SYNC_CHANGE_KIND = 2,
    PB_SYNC_CHANGE_FOREIGN = 3,
    PB_SYNC_CHANGE_MODE = 4,
    PB_SYNC_CHANGE_UID = 5,
    PB_SYNC_CHANGE_GID = 6,
    PB_SYNC_CHANGE_ORIGINAL = 7,
};

/* SyncEntry */
enum {
    PB_SYNC_ENTRY_PATH = 1,
    PB_SYNC_ENTRY_MODE = 2,
    PB_SYNC_ENTRY_MOD_REVISION = 3,
    PB_SYNC_ENTRY_MOD_TIME = 4,
    PB_SYNC_ENTRY_SHA256 = 5,
    PB_SYNC_ENTRY_INODE = 6,
    PB_SYNC_ENTRY_SIZE = 7,
    PB_SYNC_ENTRY_MTIME_NS = 8,
    PB_SYNC_ENTRY_CTIME_NS = 9,
    PB_SYNC_ENTRY_SHARED = 10,
    PB_SYNC_ENTRY_WITHHELD = 11,
    PB_SYNC_ENTRY_RIGHTS = 12,
    PB_SYNC_ENTRY_REVOKED = 13,
    PB_SYNC_ENTRY_ORIGINAL = 14,
    PB_SYNC_ENTRY_DENIED = 15,
};

/* SyncManifest */
enum {
    PB_SYNC_MANIFEST_PREFIX = 1,
    PB_SYNC_MANIFEST_REVISION = 2,
    PB_SYNC_MANIFEST_ENTRIES = 3,
    PB_SYNC_MANIFEST_LAYOUT = 4,
    PB_SYNC_MANIFEST_WAS_EMPTY = 5,
    PB_SYNC_MANIFEST_CHANGES = 6,
    PB_SYNC_MANIFEST_SIGNER = 7,
    PB_SYNC_MANIFEST_SIGNATURE = 8,
    PB_SYNC_MANIFEST_CLUSTER_ID = 9,
    PB_SYNC_MANIFEST_FIRST = 10,
    PB_SYNC_MANIFEST_NONE = 11,
    PB_SYNC_MANIFEST_SOURCE = 12,
    PB_SYNC_MANIFEST_DIR_MODE = 13,
    PB_SYNC_MANIFEST_DIR_UID = 14,
    PB_SYNC_MANIFEST_DIR_GID = 15,
};

/* UserAddOptions */
enum { PB_USER_ADD_OPTIONS_NO_PASSWORD = 1 };

/* WatchCreateRequest */
enum {
    PB_WATCH_CREATE_KEY = 1,
    PB_WATCH_CREATE_RANGE_END = 2,
    PB_WATCH_CREATE_START_REVISION = 3,
    PB_WATCH_CREATE_FILTERS = 5,
    PB_WATCH_CREATE_WATCH_ID = 7,
    PB_WATCH_CREATE_FRAGMENT = 8,
    PB_WATCH_CREATE_ATTRIBUTES = 1000,
    PB_WATCH_CREATE_AUTHORS = 1003,
    PB_WATCH_CREATE_KEYS_ONLY = 1007,
};

/* WatchRequest */
enum { PB_WATCH_CREATE_REQUEST = 1 };

#endif
