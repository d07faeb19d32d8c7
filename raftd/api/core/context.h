/* SPDX-License-Identifier: Apache-2.0 */
/* What the services of this room share. */
#ifndef RAFTD_API_CORE_CONTEXT_H
#define RAFTD_API_CORE_CONTEXT_H

#include <sys/queue.h>

#include "common/buf.h"
#include "common/log_limit.h"
#include "mvcc/watch.h"
#include "proto/arena.h"
#include "proto/rpc.pb-c.h"
#include "raftd/api/api.h"
#include "raftd/api/core/decoded.h"
#include "raftd/api/core/prefetcher.h"
#include "raftd/api/access/identity.h"
#include "raftd/api/core/limiter.h"
#include "raftd/api/access/passwords.h"
#include "raftd/api/core/require_leader.h"
#include "raftd/api/watch/events.h"
#include "raftd/node/commands/kv_range.h"

struct watch;
struct watch_stream;
struct long_range;
struct hashing;
TAILQ_HEAD(long_ranges, long_range);
TAILQ_HEAD(hashings, hashing);
TAILQ_HEAD(watch_list, watch);
TAILQ_HEAD(line_watches, line_watch);

struct api_refusals {
    uint64_t count, told_count; /* the log knows of the latter */
    int64_t last_ns, told_ns;
};

struct api {
    struct loop *loop;
    struct node *node;
    struct arena arena; /* the request being handled */
    struct buf answer;  /* and its answer */
    struct decoded write; /* that request decoded, if it is a write or a transaction */
    /* what waits for its turn, or until it is linearizable (deferred.c) */
    struct limiter *limiter;
    struct loop_timer next_turn;
    struct grpc_server *server;
    const char *complaint; /* api_set_complaint */
    struct {
        int64_t at_ns, thread_ns, looked_ns; /* which one, what this thread had had of the processor when that was noticed; when it was looked */
    } long_round;
    int64_t large_answer_ns; /* when the last one was let go */
    bool is_its_turn;        /* of a large answer: it is not put off again */
    struct api_refusals refusals, misuses; /* by this member; by its grpc_server, whose owner tells the log */
    /* who asks, and whether that is true (identity.h, passwords.h) */
    struct identity *identity;
    struct loop_workers threads; /* since the first password */
    struct jwt *jwt; /* NULL: tokens are simple */
    unsigned bcrypt_cost;
    bool certificates_are_users;
    struct log_limit wrong_passwords;
    /* ranges that take more than one slice (long_range.c) */
    struct long_ranges long_ranges, parked_ranges;
    struct loop_timer next_slice;
    uint64_t sliced_bytes; /* of their answers */
    unsigned long_txns;    /* among them */
    struct fetches fetches, log_fetches; /* for clients; for what is to be applied, which waits for no client's */
    bool is_fetched;                     /* what is being answered */
    struct held_log {
        struct api *api;
    } held_logs[NODE_HOLDS_MAX]; /* until what it reads is in memory */
    /* hashes being made (hash.c) */
    struct hashings hashings;
    unsigned hashing_count;
    struct loop_timer next_hash_slice;
    /* compactions whose space is awaited (compact.c) */
    TAILQ_HEAD(, clearing) clearings;
    struct loop_timer next_look;
    unsigned saving_count; /* backups being sent (backup.c) */
    /* watches */
    struct watch_hub *hub;
    TAILQ_HEAD(watch_streams, watch_stream) streams;
    int64_t progress_ns; /* between two notices of progress */
    struct watch_list dirty; /* with events to send */
    struct encoded_event encoded[WATCH_WISHES];
    struct loop_task publish;
    struct loop_timer catch_up; /* the next slice of history */
    struct watch_fetch {
        struct api *api;
        struct fetch_job *job; /* NULL: nothing is on its way into memory */
        unsigned stage;        /* so much of what is told next is there */
    } news, history;
    struct loop_timer send_rest; /* of what was collected */
    bool has_news;               /* more was collected since the last part */
    struct loop_timer judge_watches; /* likewise, of those that may have lost their right */
    bool is_unreadable;         /* what an event shows beside itself */
    /* who waits for a lock, or to lead (line.h) */
    struct watch_hub *line_hub; /* NULL: nobody does */
    struct line_watches line_watches;
    struct loop_task line_publish;
    TAILQ_HEAD(, leaver) leavers;
    struct require_leader require_leader;
};

enum method_flags {
    METHOD_STREAMS = 1,        /* messages both ways, until somebody ends it */
    METHOD_ENDLESS = 2,        /* with METHOD_ANSWERS_STREAM: responses continue until the client cancels the call */
    METHOD_ANSWERS_STREAM = 4, /* one request, many answers */
    METHOD_ON_LEARNERS = 8,    /* what a member that does not vote serves, too (Range: if it is serializable) */
    METHOD_READS = 16,         /* tells what is stored: not where that is wrong, or may be (node_refuses_reads) */
    METHOD_SECRET = 64,        /* its requests hold passwords: no copy of them stays in memory */
    METHOD_FIRST = 32,         /* keeps leases, members and operators going: waits for nobody's turn, as far as its client's share of that goes */
    METHOD_UNLIMITED = 128,    /* by rate_limit.c */
    METHOD_NAMES_KEY = 256,    /* its requests begin with a key, as a rule */
};

/*
 * May he have that, once users are on? *ret_is_local: what this member knows is what counts, as for a serializable read; else a refusal is looked at
 * again behind a read point. Of a message that cannot be decoded the handler tells.
 */
typedef enum status (*api_may_fn)(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local);

struct api_method {
    const char *path;
    api_may_fn may; /* authorize.c; a method that does not say is not served */
    /* Decodes, and finishes the call now or later. */
    void (*handle)(struct api *a, struct grpc_call *call, struct slice message);
    unsigned flags;
    /* A stream that says in its answers what its client may not. NULL: it fails */
    void (*refuse)(struct api *a, struct grpc_call *call, struct slice message, enum status st);
    /* A stream that has call data: one of its later messages was refused. */
    void (*end)(struct grpc_call *call, enum status st);
    /* NULL: the calls that wait for the node know how */
    void (*on_cancel)(struct grpc_call *call, void *service_arg);
    void (*on_writable)(struct grpc_call *call, void *service_arg); /* the same */
    void (*on_half_close)(struct grpc_call *call, void *service_arg); /* NULL: it goes on */
};

/* The one of a call. */
const struct api_method *api_row_of(const struct grpc_call *call);

/* authorize.c: who asks (identity.h), and may he? ST_OK while users are off. */
enum status api_judge(struct api *a, struct grpc_call *call, struct slice message, bool is_new, bool *ret_is_local) MUST_CHECK;
/* Of somebody who was let in before, as users and permissions are by now. */
enum status api_may_read(const struct api *a, const struct principal *who, const struct mvcc_span *span) MUST_CHECK;
enum status api_may_anybody(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_user(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_root(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_put(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_delete(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_txn(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_move(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_grant_lease(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_keep_lease(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_revoke_lease(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_range(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_look_at_lease(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_list_leases(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_alarm(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_lock(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_campaign(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_see_leader(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_see_user(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
enum status api_may_see_role(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;

/* Empty room for an answer, until the next one. */
struct buf *api_answer_room(struct api *a);
/* One answer, and the end. */
void api_reply(struct api *a, struct grpc_call *call, struct slice answer);
void api_fail(struct grpc_call *call, enum status st);
/* An operator's act is about to be done: the log has what and for whom. */
void api_tell_act(const struct grpc_call *call);
/* protobuf-c messages as answers. */
void api_reply_message(struct grpc_call *call, const ProtobufCMessage *m);
/* Fills a header with the revision of now. */
void api_fill_header(struct api *a, Etcdserverpb__ResponseHeader *h, int64_t revision);

typedef void (*api_read_fn)(struct api *a, struct grpc_call *call, struct slice message);

/*
 * A call that waits for the node: it is tied to the request, so that a client that goes cancels it. A refusal of the node is answered.
 */
void api_propose(struct api *a, struct grpc_call *call, enum command_kind kind, struct slice payload);
/* The same, but then_fn, which is called without a message, answers; NULL: as above. */
void api_propose_then(struct api *a, struct grpc_call *call, const struct proposal *p, api_read_fn then_fn);
/* Proposes api.write, which is empty afterwards. Only here a request stays decoded until it is applied (proposal.lasts). */
void api_propose_decoded(struct api *a, struct grpc_call *call);
/* then_fn is called, with the bytes of the request, once a read is linearizable. */
void api_read(struct api *a, struct grpc_call *call, struct slice message, api_read_fn then_fn);
/* then_fn is called, without a message, once node_hold_level is done. */
void api_hold_level(struct api *a, struct grpc_call *call, bool is_on, api_read_fn then_fn);
/* Answered, with an empty message, once `to` leads. */
void api_transfer_leader(struct api *a, struct grpc_call *call, uint64_t to);

/* For what is read at once. True: others must have the loop now, and then_fn gets the message when it is the client's turn. */
bool api_awaits_turn(struct api *a, struct grpc_call *call, struct slice message, api_read_fn then_fn);
void api_give_turns(void *arg); /* next_turn's */
/* May what is read now be on the disk alone? Then missing is asked for; and if there is any, which is taken, then_fn gets the message when it is there. */
bool api_asks_what_is_missing(struct api *a);
bool api_awaits_disk(struct api *a, struct grpc_call *call, struct slice message, struct mvcc_fetch *missing, api_read_fn then_fn);

/*
 * rate_limit.c: what a client may have for long. First by where he comes from; once it is known who he is, it counts for that instead. ST_OK,
 * ST_TOO_MANY_REQUESTS.
 */
enum status api_limit_place(struct api *a, const struct grpc_call *call, const struct api_method *row, struct slice message);
enum status api_limit_user(struct api *a, const struct grpc_call *call, const struct api_method *row, struct slice message);
/* Answers count, too. */
void api_charge_answer(struct api *a, const struct grpc_call *call, size_t bytes);

/* refusals.c: too many requests. The first only counts. */
void api_count_refusal(struct api *a, const struct grpc_call *call);
void api_refuse(struct api *a, struct grpc_call *call);
/* For the status. False: there is nothing to tell of late. */
bool api_tell_refusals(const struct api *a, char *ret_text, size_t size);
bool api_tell_misuses(const struct api *a, char *ret_text, size_t size);

/*
 * passwords.c: a password to be stored. then_fn goes on with the call and the message, which is copied: so it must not hold the password any more. One
 * that cannot be stored, and one too many at a time, is answered.
 */
typedef void (*api_hashed_fn)(struct api *a, struct grpc_call *call, struct slice message, const char *hash);
void api_hash_password(struct api *a, struct grpc_call *call, struct slice password, struct slice message, api_hashed_fn then_fn);

/*
 * All answers under way share ANSWERS_BYTES_MAX: beyond it large ones are put off, as the requests that they are. True: then_fn gets the
 * message again when there is room; answer_bytes, which were made for nothing, are forgotten.
 */
bool api_put_off(struct api *a, struct grpc_call *call, struct slice message, api_read_fn then_fn, size_t answer_bytes);
/*
 * Likewise, of a transaction that takes more than one slice: while there are LONG_TXNS_MAX the client goes on next who has had the least, so that one
 * who asks for thousands holds up no other's, nor has all of them begun.
 */
bool api_awaits_long_txns(struct api *a, struct grpc_call *call, struct slice message, api_read_fn then_fn);
bool api_has_room_for_answers(const struct api *a);
/* Without room one large answer a second is let go all the same: clients who take nothing must not stop those who would. */
bool api_may_pass_full_room(struct api *a);

/* What a unary call that is under way hangs on; its call data. */
struct api_pending {
    /* The client has gone: forget the call. */
    void (*cancel_fn)(struct api *a, struct api_pending *p);
};
/* on_cancel of such calls, and on_writable. */
void api_on_pending_canceled(struct grpc_call *call, void *service_arg);
void api_on_room_for_answer(struct grpc_call *call, void *service_arg);

/* api.c: nothing that is stored may be told, and the method would. */
bool api_is_refused(const struct api *a, const struct grpc_call *call);

/* long_range.c: the first slice of x, which is taken, is in a->answer and was not the last. */
void api_range_go_on(struct api *a, struct grpc_call *call, struct kv_range *x);
/* From within a node_done_fn. False: that answer has no gaps (kv_later.h). Else it is made whole in slices, and sent. */
bool api_range_fill_gaps(struct api *a, struct grpc_call *call, struct slice answer);
/* x, which is taken, in parts: a message a slice, as fast as the client takes them. */
void api_range_stream(struct api *a, struct grpc_call *call, struct kv_range *x);
void api_range_stream_on_writable(struct grpc_call *call, void *service_arg);
void api_range_next_slice(void *arg); /* next_slice's */
void api_range_on_restored(struct api *a, struct mvcc *store);

/* hash.c */
void api_hash(struct api *a, struct grpc_call *call, struct slice message);
void api_hash_kv(struct api *a, struct grpc_call *call, struct slice message);
void api_hash_init(struct api *a);
void api_hash_fini(struct api *a);

/* auth.c */
void api_auth_enable(struct api *a, struct grpc_call *call, struct slice message);
void api_auth_disable(struct api *a, struct grpc_call *call, struct slice message);
void api_auth_status(struct api *a, struct grpc_call *call, struct slice message);
void api_user_add(struct api *a, struct grpc_call *call, struct slice message);
void api_user_get(struct api *a, struct grpc_call *call, struct slice message);
void api_user_list(struct api *a, struct grpc_call *call, struct slice message);
void api_user_delete(struct api *a, struct grpc_call *call, struct slice message);
void api_user_change_password(struct api *a, struct grpc_call *call, struct slice message);
void api_user_grant_role(struct api *a, struct grpc_call *call, struct slice message);
void api_user_revoke_role(struct api *a, struct grpc_call *call, struct slice message);
void api_role_add(struct api *a, struct grpc_call *call, struct slice message);
void api_role_get(struct api *a, struct grpc_call *call, struct slice message);
void api_role_list(struct api *a, struct grpc_call *call, struct slice message);
void api_role_delete(struct api *a, struct grpc_call *call, struct slice message);
void api_role_grant_permission(struct api *a, struct grpc_call *call, struct slice message);
void api_role_revoke_permission(struct api *a, struct grpc_call *call, struct slice message);
/* kv.c */
void api_kv_range(struct api *a, struct grpc_call *call, struct slice message);
void api_kv_range_stream(struct api *a, struct grpc_call *call, struct slice message);
void api_kv_put(struct api *a, struct grpc_call *call, struct slice message);
void api_kv_delete(struct api *a, struct grpc_call *call, struct slice message);
void api_kv_txn(struct api *a, struct grpc_call *call, struct slice message);
/* compact.c */
void api_compact(struct api *a, struct grpc_call *call, struct slice message);
void api_compact_look(void *arg); /* next_look's */
/* lease.c */
void api_lease_grant(struct api *a, struct grpc_call *call, struct slice message);
void api_lease_revoke(struct api *a, struct grpc_call *call, struct slice message);
void api_lease_time_to_live(struct api *a, struct grpc_call *call, struct slice message);
void api_lease_leases(struct api *a, struct grpc_call *call, struct slice message);
void api_lease_keep_alive(struct api *a, struct grpc_call *call, struct slice message);
void api_lease_end_stream(struct grpc_call *call, enum status st);
void api_lease_on_half_close(struct grpc_call *call, void *service_arg);
void api_lease_on_cancel(struct grpc_call *call, void *service_arg);
/* line.c */
void api_line_init(struct api *a);
void api_line_fini(struct api *a);
void api_line_on_applied(struct api *a);
void api_line_on_restored(struct api *a, struct mvcc *store);
/* lock.c */
void api_lock(struct api *a, struct grpc_call *call, struct slice message);
void api_unlock(struct api *a, struct grpc_call *call, struct slice message);
/* election.c */
void api_campaign(struct api *a, struct grpc_call *call, struct slice message);
void api_proclaim(struct api *a, struct grpc_call *call, struct slice message);
void api_resign(struct api *a, struct grpc_call *call, struct slice message);
void api_leader(struct api *a, struct grpc_call *call, struct slice message);
void api_observe(struct api *a, struct grpc_call *call, struct slice message);
void api_observe_on_writable(struct grpc_call *call, void *service_arg);
void api_observe_on_cancel(struct grpc_call *call, void *service_arg);
/* authenticate.c */
void api_authenticate(struct api *a, struct grpc_call *call, struct slice message);
/* backup.c */
void api_snapshot(struct api *a, struct grpc_call *call, struct slice message);
void api_snapshot_on_writable(struct grpc_call *call, void *service_arg);
void api_defragment(struct api *a, struct grpc_call *call, struct slice message);
/* tree.c */
void api_tree_move(struct api *a, struct grpc_call *call, struct slice message);
/* maintenance.c */
void api_status(struct api *a, struct grpc_call *call, struct slice message);
void api_alarm(struct api *a, struct grpc_call *call, struct slice message);
void api_move_leader(struct api *a, struct grpc_call *call, struct slice message);
void api_downgrade(struct api *a, struct grpc_call *call, struct slice message);

/* etcd's cluster version. */
#define API_VERSION_BYTES 32
void api_cluster_version(const struct api *a, char ret_text[API_VERSION_BYTES]);
/* cluster.c */
void api_member_list(struct api *a, struct grpc_call *call, struct slice message);
void api_member_add(struct api *a, struct grpc_call *call, struct slice message);
void api_member_remove(struct api *a, struct grpc_call *call, struct slice message);
void api_member_update(struct api *a, struct grpc_call *call, struct slice message);
void api_member_promote(struct api *a, struct grpc_call *call, struct slice message);
/* debug_vars.c */
void api_append_debug_vars(const struct api *a, struct buf *out);
/* health.c */
void api_health_check(struct api *a, struct grpc_call *call, struct slice message);
void api_health_watch(struct api *a, struct grpc_call *call, struct slice message);
void api_health_on_cancel(struct grpc_call *call, void *service_arg);
/* watch.c, send.c */
void api_watch_init(struct api *a);
void api_watch_fini(struct api *a);
void api_watch_on_restored(struct api *a, struct mvcc *store);
void api_watch_message(struct api *a, struct grpc_call *call, struct slice message);
enum status api_may_watch(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local) MUST_CHECK;
void api_watch_refuse(struct api *a, struct grpc_call *call, struct slice message, enum status st);
void api_watch_end(struct grpc_call *call, enum status st);
void api_watch_on_half_close(struct grpc_call *call, void *service_arg);
void api_watch_on_cancel(struct grpc_call *call, void *service_arg);
void api_watch_on_writable(struct grpc_call *call, void *service_arg);

#endif
