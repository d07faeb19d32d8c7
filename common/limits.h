/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every bound on what somebody outside can grow, and who refuses beyond it. etcd's value where etcd has
 * one. Bytes and counts unless the name ends in a unit.
 */
#ifndef COMMON_LIMITS_H
#define COMMON_LIMITS_H

/* Client requests (raftd/api): the defaults of --max-request-bytes and --max-txn-ops, and how far they go. */
#define REQUEST_BYTES_MAX (1572864u)
#define REQUEST_BYTES_CEILING (15u * 1024u * 1024u)   /* what a record of the log and a frame to a peer hold beside their headers */
#define RECORD_BYTES_MAX (REQUEST_BYTES_CEILING + 128u * 1024u)  /* of a stored key and its value: the largest put (raftd/state/auth/write_gate.h) */
#define COMMAND_BYTES_MAX (REQUEST_BYTES_CEILING + 512u * 1024u) /* of a log entry's data, whether a client or raftd made the command */
#define TXN_OPS_CEILING 4096u                         /* each is compared with each other: milliseconds */
#define REQUEST_OVERHEAD_BYTES_MAX (524288u) /* gRPC refuses a message beyond the sum */
#define RESPONSE_BYTES_MAX (1024u * 1024u * 1024u)  /* of one answer; a reader who wants more asks in pages */
#define TXN_OPS_MAX 128u
#define TXN_DEPTH_MAX 129u                            /* in each other: as many as TXN_OPS_MAX allows */
#define TXN_PARTS_MAX 4096u                           /* compares and operations on all levels, or three times --max-txn-ops */

/* Moving a tree of keys (raftd/state/kv/kv_move.c): one revision, which is in memory until it is sealed into one file. */
#define MOVE_KEYS_MAX 8000000u                        /* with their attributes, and what is at the other name */
#define MOVE_BYTES_MAX (2ull << 30)                   /* of the changes that it makes */
#define MOVE_SLICE_KEYS 2048u                         /* in one turn of the loop: a millisecond or two */

#define APPLY_TURN_BYTES (96u * 1024u)                /* of the log, applied in one turn of the loop: a millisecond or two of small writes, and never 5 */
#define WAITING_BYTES_MAX (256ull << 20)              /* of requests that wait for their turn, or until they are linearizable: a client's share of it (limiter.h) */
#define CLIENTS_IDLE_MAX 100000u                      /* that are remembered for what they had: beyond, those that asked for nothing the longest are not */
#define SAVINGS_MAX 4u                                /* backups being sent, all clients: too many requests */
#define HASHES_MAX 64u                                /* stores being hashed, all clients: too many requests */
#define HASH_SLICE_RECORDS 1024u                      /* of them in one turn of the loop */
#define HASH_SLICE_BYTES (1024u * 1024u)              /* likewise */
#define ANSWER_MOVE_BYTES (2u * 1024u * 1024u)      /* of one that outgrows its memory, copied in one turn of the loop: a millisecond */
#define LONG_TXNS_MAX 16u                             /* that only read and take several turns, at a time; others wait for theirs */

/* For log entries of cluster version 0. Never changed. */
#define OLD_TXN_OPS_MAX 128u
#define OLD_TXN_DEPTH_MAX 8u
#define OLD_TXN_PARTS_MAX 4096u

/* One client connection (net/). */
#define CONN_STREAMS_MAX 100000u                      /* concurrent: above it calls are refused. Libraries open one a watch */
#define CONN_STREAMS_REFUSED_MAX 10000u               /* being told so: more end the connection */
#define CONN_OUTPUT_BYTES_MAX (8u * 1024u * 1024u)    /* unsent answers: above it requests wait */
#define CONN_FRAMES_MAX 10000u                        /* that wait to be sent and need no window: above it a client is not heard */
#define CONN_WRITE_BYTES_MAX (512u * 1024u)           /* of them in frames for the socket */
#define CONN_INPUT_BYTES_MAX (64u * 1024u * 1024u)    /* of unfinished requests: above it they are refused */
#define CONN_HEADER_BYTES_MAX (16u * 1024u)           /* one header block */
#define HTTP_AHEAD_BYTES_MAX (64u * 1024u)              /* requests of HTTP/1.1 that wait for the answer to the one before: above it the connection ends */
/* What of it is counted against what a good client does, at once and each second (net/http/flood.h): above it the connection ends. */
#define CONN_ERRORS_MAX 100u                          /* broken or empty frames, streams that had to be reset, requests that did not arrive */
#define CONN_ERRORS_PER_S 10u
#define CONN_RESETS_MAX CONN_STREAMS_MAX              /* requests that are taken back: a client may cancel all it has */
#define CONN_RESETS_PER_S 10000u                      /* a tenth of a core */
#define CONN_UPKEEP_MAX 20000u                        /* windows, pings, priorities, odd frames */
#define CONN_UPKEEP_PER_S 1000u
#define CONN_UPKEEP_EARNED 10u                        /* of them by each frame that asks or answers */
#define TLS_HANDSHAKES_MAX 1000u                      /* unfinished, of clients: the oldest makes room */
#define SERVER_INPUT_BYTES_MAX (512u * 1024u * 1024u) /* of unfinished requests, all connections */
#define SERVER_STREAMS_MAX 1000000u                   /* all connections: above it calls are refused */
#define NAME_ADDRESSES_MAX 16u                        /* of a host's name that are tried; others are passed over */
#define RESOLVER_NAMES_MAX 32u                        /* being looked up, a resolver: then connecting to others fails, and is tried again */
#define CONNS_MAX 100000u                             /* a process, if it may have so many files: above it they are refused */
#define CONNS_PLACE_SHARE 8u                          /* the last eighth is for addresses that have no eighth yet (net/conn/limit.h) */
#define CONNS_REFUSED_MAX 32u                         /* being told so: others are closed */

/* HTTP requests and responses (net/grpc/http_call.h, raftd/api/http/). */
#define JSON_VALUES_MAX 200000u                       /* in one JSON text; an object counts as 4. Bounds json-c's memory to about 50 MB */
#define HTTP_STEP_BYTES (64u * 1024u)                 /* of one response that are converted at a time, and ahead of the client */
#define HTTP_TURN_BYTES (512u * 1024u)                /* of all responses that are converted in one loop iteration */
#define HTTP_CHUNK_BYTES_MAX (4u * 1024u * 1024u)     /* a longer message of a stream is sent as several chunks */
#define HTTP_WAIT_DEFAULT_S 60                        /* of a long poll on /kv/ */
#define HTTP_WAIT_MAX_S 3600

/* Passwords being checked (common/workers.h): above it too many requests. */
#define WORKERS_JOBS_MAX 1024u
#define WORKERS_CLIENT_SHARE 8u                       /* an eighth of them is for one address at most */
#define AUTH_BYTES_MAX (2u * 1024u * 1024u)           /* of users, roles and permissions: 15,000 users with a role each */

#define BCRYPT_COST 10u                               /* etcd's --bcrypt-cost, and how far it goes */
#define BCRYPT_COST_MIN 4
#define BCRYPT_COST_MAX 31

/* Tokens that a member knows (auth/token.h): above it those that were not used for the longest time go. */
#define TOKENS_MAX 400000u
#define TOKENS_OF_USER_MAX 40000u

/* Watches (raftd/api/watch/watch.c). */
#define WATCHES_MAX 300000u                           /* on however many streams: a client's share of it (limiter.h) */
#define WATCH_QUEUE_BYTES_MAX (1u * 1024u * 1024u)    /* queued in one stream: above it, catch up from history */
#define STREAMS_UNSENT_BYTES (8u * 1024u * 1024u)     /* queued in all of a server: above it a stream that waits for its client has enough */
#define STREAM_BLOCKED_BYTES (8u * 1024u)             /* with so much */
#define WATCH_CONVOY_MAX 1024u                        /* watchers that catch up by one slice of history (mvcc/watch/watch.h); others get a later one */
#define WATCH_CONVOY_ALIKE_MAX 64u                    /* of them with one span: with more, a slice would be a short message for each */

/* Leases (raftd/node/leases/). */
#define LEASES_BYTES_MAX (1ull << 30)                 /* of ids and keys: 16 million leases with a short key. In memory four times that */

/* Consensus (raft/, raftd/node/). */
#define RAFT_MESSAGE_BYTES_MAX (1024u * 1024u)        /* entries in one append, at least one entry */
#define RAFT_INFLIGHT_MESSAGES_MAX 512u               /* unanswered appends a follower */
#define RAFT_INFLIGHT_BYTES_MAX (64u * 1024u * 1024u)
#define RAFT_UNCOMMITTED_BYTES_MAX (256u * 1024u * 1024u) /* proposals refused above: too many requests */
#define RAFT_APPLY_LAG_MAX 5000u                      /* committed but not applied: same refusal */
#define RAFT_VOTERS_MAX 15u
#define PLAIN_LEARNERS_MAX 15u                        /* the highest --max-learners */
#define REPLICAS_MAX 128u                             /* learners that serve all requests; from cluster version 5 on */
#define RAFT_LEARNERS_MAX (PLAIN_LEARNERS_MAX + REPLICAS_MAX)
#define MEMBERS_MAX (RAFT_VOTERS_MAX + RAFT_LEARNERS_MAX)
#define MEMBER_URLS_MAX 8u                            /* of one kind, of one member */
#define MEMBER_URL_BYTES_MAX 300u
#define MEMBER_NAME_BYTES_MAX 1024u                   /* --name */
#define MEMBERS_REMOVED_MAX 20000u                    /* ids that are remembered for ever: then no member can be removed */
#define LEARNERS_MAX_DEFAULT 1                        /* etcd's --max-learners */
#define RAFT_WINDOW_BYTES_MAX (128u * 1024u * 1024u)  /* entries kept for members that are behind: above it the older half goes */
#define SNAPSHOT_COUNT_DEFAULT 10000                  /* etcd's --snapshot-count, --snapshot-catchup-entries */
#define SNAPSHOT_CATCHUP_DEFAULT 5000
#define PENDING_REQUESTS_MAX 100000u                  /* proposals and reads a node waits for */
#define RAFT_UNSTORED_BYTES_MAX (128u * 1024u * 1024u) /* entries that wait for the own disk: above it appends are not heard, proposals refused */
#define AUTHOR_NAME_BYTES_MAX 256u                     /* of each name that is stored with a change: others are cut. Never changed */
#define LEASE_QUESTIONS_MAX 40000u                    /* of them keep-alives and looks at leases, which wait for nobody's turn: likewise */
#define NODE_BUSY_REQUESTS 4096u                      /* of clients in a node, and bytes of them: above it others wait for their turn outside */
#define NODE_BUSY_BYTES (32u * 1024u * 1024u)
#define NODE_BUSY_OPERATIONS 16384u                   /* likewise, of transactions: some 30 ms of work, for which everybody else's write waits */
#define FIRST_REQUESTS_MAX 256u                       /* of what comes before others in spite of that, such as ends of leases: a client's share of it (limiter.h) */
#define TRANSFER_REQUESTS_MAX 64u                     /* clients that wait for a change of leader: too many requests */

/* Snapshots between members (raftd/node/snapshot/snapshot_send.c). */
#define SNAPSHOT_CHUNK_BYTES (256u * 1024u)           /* of records in a message, about; at least one record */
#define SNAPSHOT_MESSAGE_BYTES_MAX (SNAPSHOT_CHUNK_BYTES + RECORD_BYTES_MAX + 128u * 1024u) /* with the last record's header and author */
#define SNAPSHOT_CHUNK_RECORDS 1024u                  /* likewise: what is read in one turn of the loop */
#define SNAPSHOT_STATE_BYTES_MAX (2048u * 1024u)      /* what is stored beside the keys; members.c proves it */
#define SNAPSHOT_WINDOW 4u                            /* unanswered messages of a transfer */
#define SNAPSHOT_TRANSFERS_MAX 2u                     /* that a leader has under way, and as many again for replicas; other members wait */

/* Peers (raftd/peer/). */
#define PEER_FRAME_BYTES_MAX (16u * 1024u * 1024u)    /* a larger frame ends the connection */
#define PEER_GREETING_BYTES_MAX 4096u                 /* the same of whoever has not greeted yet */
#define PEER_STRANGERS_MAX MEMBERS_MAX                /* members that this one does not know yet: others are refused, and dial again */
#define PEER_MET_MAX 320u                             /* incarnations that are remembered: then those of strangers go */
#define PEER_GUESTS_MAX 64u                           /* accepted connections, beyond one for each peer: the oldest that has not greeted makes room */
#define PEER_QUEUE_BYTES_MAX (64u * 1024u * 1024u)    /* unsent to one peer: above it messages are dropped */

/* Open files (raftd/server/client_transport.c). */
#define FILES_DEFAULT 1024u                           /* what a process may have, where it cannot be asked */
#define FILES_OWN 256u                                /* for the log, the other members, and what is opened for a moment */
#define SEGMENTS_OPEN_MAX 256u                        /* of the store, mapped: others are when they are read */

/* Values of which parts were changed (mvcc/record/delta.h). */
#define PATCH_STEP_BYTES 4096u                        /* to find one more part takes as long as to read so many bytes */
#define PATCH_SHORTCUT_GAP_BYTES 16u                  /* what stays between two pieces of a shortcut is left out, from twice as much on */
#define PATCH_PIECES_MAX 4096u                        /* of one change (common/patch.h) */

/* Space that old revisions took (mvcc/gc/rewrite.c). */
#define GIVING_WAY_BYTES_MAX (1ull << 30)             /* with less than that left, history gives way (raftd/node/compaction/space_pressure.h) */
#define KEPT_HASHES_MAX 10u                           /* of what compactions took away (raftd/node/compaction/kept_hashes.h) */
#define KEPT_HASH_STORE_BYTES_MAX (1ull << 30)        /* a larger store is not read for one after each compaction */
#define KEPT_HASH_SURPLUS_BYTES (64ull << 20)         /* of values that are hashed for one, beyond the store's size: of some it holds only parts */
#define REWRITE_BYTES_MAX (256ull << 20)              /* alive, of segments that become one */
#define REWRITE_FILES_BYTES_MAX (2ull << 30)          /* of these files: how much of it is alive is a guess, and no segment holds 4 GiB */
#define RETENTION_HOURS_MAX 1000000                   /* of --auto-compaction-retention: a century */
#define REWRITE_SMALL_MIN 8u                          /* so many neighbours that fit into one are worth it */

/* Disk. */
#define WAL_SEGMENT_BYTES (16u * 1024u * 1024u)
#define WAL_SEGMENT_BYTES_MIN (2u * 1024u * 1024u)    /* on a small disk (raftd/datadir/disk_reserve.h) */
#define WAL_RECORD_BYTES_MAX (16u * 1024u * 1024u)
#define MEMTABLE_BYTES (64u * 1024u * 1024u)          /* sealed into a segment at this size (--memtable-bytes) */
#define MEMTABLE_BYTES_MIN 65536u
#define SEGMENT_SYNC_BYTES (1u * 1024u * 1024u)       /* of one that is written, at once: a sync of the log waits for what is before it */
#define SEAL_ENTRIES_MAX 1000000u                     /* or after so many entries: the log keeps those that change nothing, too */
#define SPACE_FLOOR_BYTES (1u * 1024u * 1024u)        /* of the log's room on a full disk that are left to terms and votes */
#define SPACE_ENTRY_OVERHEAD_BYTES 64u                /* what an entry takes in the log beside its data, at most */
#define SPACE_BACKLOG_FACTOR 4u                       /* memtables' bytes to their size, above which a full disk takes no entries */
#define SEAL_LOG_FACTOR 4u                            /* or when the log behind the checkpoint is so many times as large */

/* Keys and names. */
#define KEY_BYTES_MAX (REQUEST_BYTES_MAX)
#define NAME_BYTES_MAX 255u                           /* a component at the mount, escaped */

#endif
