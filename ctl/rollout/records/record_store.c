/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/records/record_store.h"

#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/rng.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "fskeys/ns.h"
#include "proto/attributes.h"
#include "proto/field_numbers.h"
#include "proto/pending.h"
#include "proto/wire.h"

#define ATTEMPTS_MAX 16 /* after conflicts with other writers of the records */

struct record record_begin(enum record_action action)
{
    static char by[RECORD_TEXT_BYTES_MAX];

    if (!*by) {
        const struct passwd *account = getpwuid(geteuid());
        char host[HOST_NAME_MAX + 1] = "";
        CLEANUP(buf_fini) struct buf text = {0};

        gethostname(host, sizeof host - 1);
        if (account)
            buf_printf(&text, "%s@%s", account->pw_name, host);
        else
            buf_printf(&text, "%ju@%s", (uintmax_t)geteuid(), host);
        escape_message(buf_text(&text), by, sizeof by);
    }
    return (struct record){.id = THIS_REV, .is_new = true, .action = action, .time_s = clock_wall_ns() / NS_PER_S, .by = slice_of_text(by)};
}

/* ---- reading ---- */

/* Reads a key at the revision of the records. *ret_kv is NULL if it is absent. */
static enum status read_key(struct records *rs, struct client *c, struct slice key, bool needs_value, const Mvccpb__KeyValue **ret_kv,
                            struct error *ret_error)
{
    size_t count = rs->keys.count;

    rs->keys.has_authors = needs_value;
    rs->keys.is_keys_only = !needs_value;
    RETURN_IF_ERROR(key_set_read(&rs->keys, c, key, NO_END, ret_error));
    *ret_kv = rs->keys.count > count ? rs->keys.list[count] : NULL;
    return ST_OK;
}

enum status records_has_publisher(struct records *rs, const struct record *r, struct client *c, bool *ret_is_alive, struct error *ret_error)
{
    const Mvccpb__KeyValue *lock = NULL;
    CLEANUP(buf_fini) struct buf key = {0};

    plan_key(rs->prefix, PART_LOCK, &key);
    RETURN_IF_ERROR(read_key(rs, c, buf_slice(&key), true, &lock, ret_error));
    *ret_is_alive = lock && lock->lease == r->lease;
    return ST_OK;
}

/* raftctl confirm records the confirmation, but its earlier releases and a restore only delete the pending key. The files then decide. */
static enum status settle_deadline(struct records *rs, struct record *r, struct client *c, struct error *ret_error)
{
    const Mvccpb__KeyValue *pending = NULL;
    CLEANUP(buf_fini) struct buf key = {0};
    CLEANUP(listing_fini) struct listing l = {0};

    pending_key(rs->prefix, r->confirm_s, &key);
    RETURN_IF_ERROR(read_key(rs, c, buf_slice(&key), false, &pending, ret_error));
    if (pending && pending->mod_revision == r->rev)
        return ST_OK;
    r->confirm_s = 0;
    if (r->rev != rs->live_rev)
        return ST_OK;
    RETURN_IF_ERROR(listing_read_since(&l, c, rs->prefix, r->rev, rs->keys.rev, ret_error));
    if (listing_has_write(&l, r->rev))
        return ST_OK;
    records_end(rs, r, RECORD_ROLLED_BACK, slice_of(NULL, 0), slice_of_text("it was not confirmed in time"));
    records_return(rs, r->before_rev, l.version.changed_rev > r->rev ? l.version.changed_rev : rs->keys.rev);
    return ST_OK;
}

/* A change without a record still has its note, until the next write of the stamp. What preceded it is unknown. */
static enum status adopt_note(struct records *rs, struct client *c, struct error *ret_error)
{
    const Mvccpb__KeyValue *stamp = NULL;
    CLEANUP(buf_fini) struct buf key = {0};
    struct note n;

    attributes_stamp_key(rs->prefix, &key);
    RETURN_IF_ERROR(read_key(rs, c, buf_slice(&key), true, &stamp, ret_error));
    if (!stamp || stamp->mod_revision <= rs->last_rev || !note_decode(stamp, &rs->keys.arena, &n) || n.pending_key.len)
        return ST_OK;
    if (!n.rollback_of && !n.revert_of) {
        struct record r = {.id = stamp->mod_revision,
                           .time_s = stamp->mod_time / NS_PER_S,
                           .user = user_of(stamp),
                           .message = n.message,
                           .commit = n.commit};
        rs->live_rev = 0;
        records_publish(rs, records_add(rs, &r), r.id);
    } else if ((n.rollback_of ? n.rollback_of : n.revert_of) <= rs->live_rev) {
        const struct record *undone = records_find_rev(rs, n.rollback_of ? n.rollback_of : n.revert_of);
        records_return(rs, undone ? undone->before_rev : 0, stamp->mod_revision);
    }
    return ST_OK;
}

static enum status read_and_settle(struct records *rs, struct client *c, struct error *ret_error)
{
    const Mvccpb__KeyValue *kv = NULL;
    CLEANUP(buf_fini) struct buf key = {0};

    plan_key(rs->prefix, PART_RECORDS, &key);
    RETURN_IF_ERROR(read_key(rs, c, buf_slice(&key), true, &kv, ret_error));
    if (kv && kv->lease)
        records_decode(rs, kv);
    else if (kv) /* a mirror has copied it, so it names the revisions of another cluster */
        rs->last_rev = rs->key_rev = kv->mod_revision;
    RETURN_IF_ERROR(adopt_note(rs, c, ret_error));
    for (struct record *r = rs->list; r < rs->list + rs->count; r++) {
        bool is_alive = true;
        if (r->outcome == RECORD_RUNNING)
            RETURN_IF_ERROR(records_has_publisher(rs, r, c, &is_alive, ret_error));
        if (!is_alive)
            r->outcome = RECORD_ABANDONED;
        if (r->confirm_s)
            RETURN_IF_ERROR(settle_deadline(rs, r, c, ret_error));
    }
    return ST_OK;
}

enum status records_read(struct records *rs, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error)
{
    enum status st;

    records_init(rs, prefix);
    rs->keys.rev = rev;
    st = read_and_settle(rs, c, ret_error);
    rs->is_denied = st == ST_PERMISSION_DENIED;
    return rs->is_denied ? ST_OK : st;
}

/* ---- later publications ---- */

void records_require_unchanged(struct slice prefix, int64_t rev, struct changes *ch)
{
    CLEANUP(buf_fini) struct buf key = {0};

    plan_key(prefix, PART_RECORDS, &key);
    step_list_if_unchanged(&ch->head, buf_slice(&key), NO_END, rev, 0);
}

static enum status check_successor(const struct successor_query *q, struct client *c, struct slice directory, int64_t *ret_rev,
                                   struct buf *ret_directory, struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};
    const struct record *live;
    int64_t changed_rev;
    bool has_returned;

    RETURN_IF_ERROR(records_read(&rs, c, directory, 0, ret_error));
    has_returned = q->rollback && rs.live_rev < q->rev && records_find_rev(&rs, q->rev) && records_find_rev(&rs, rs.last_rev);
    live = records_find_rev(&rs, rs.live_rev);
    changed_rev = q->skips_accepted_edits && live && live->accepts_edits ? live->before_rev : rs.live_rev;
    if (changed_rev > q->rev || has_returned) {
        *ret_rev = has_returned ? rs.last_rev : rs.live_rev;
        buf_append_slice(ret_directory, directory);
    }
    if (q->rollback && !rs.is_denied)
        records_require_unchanged(directory, rs.keys.rev, q->rollback);
    return ST_OK;
}

enum status records_find_successor(const struct successor_query *q, struct client *c, int64_t *ret_rev, struct buf *ret_directory,
                                   struct error *ret_error)
{
    struct slice directory;
    CLEANUP(key_set_fini) struct key_set k = {0};
    int64_t rev = 0;

    RETURN_IF_ERROR(check_successor(q, c, q->prefix, &rev, ret_directory, ret_error));
    key_set_init(&k);
    RETURN_IF_ERROR(plan_list_overlapping(&k, c, q->prefix, PART_RECORDS, ret_error));
    for (size_t i = 0; !rev && i < k.count; i++)
        if (plan_key_parse(key_of(k.list[i]), PART_RECORDS, &directory) && directory.len != q->prefix.len &&
            (directory.len < q->prefix.len || !q->concerns_fn || q->concerns_fn(q->arg, directory)))
            RETURN_IF_ERROR(check_successor(q, c, directory, &rev, ret_directory, ret_error));
    *ret_rev = rev;
    return ST_OK;
}

/* ---- writing ---- */

/* One attempt to write the records. Initialize with zeros. */
struct attempt {
    struct records records;
    struct buf key, value;
    struct leased_put put; /* its lease is 0 if there is nothing to write */
    struct error refusal;  /* why the records cannot be written */
};

/* Records without a lease count as mirrored. The lease never expires, so raftctl chooses its ID: a lost response must not hide it. */
static void grant_lease(struct attempt *a, struct client *c)
{
    int64_t id = (int64_t)(rng_seed_from_system() >> 1 | 1);
    CLEANUP(buf_fini) struct buf request = {0};
    struct error why;
    unsigned repeats = 0;
    enum status st;

    wire_int(&request, PB_LEASE_GRANT_TTL, ENDLESS_TTL_S);
    wire_int(&request, PB_LEASE_GRANT_ID, id);
    do
        st = rpc_send(c, RPC_LEASE_GRANT, buf_slice(&request), &why);
    while (rpc_should_repeat(c, st, &repeats));
    if (st == ST_OK || (st == ST_LEASE_EXISTS && repeats))
        a->put.lease = id;
    else
        a->refusal = why;
}

static void encode_put(struct attempt *a)
{
    buf_clear(&a->value);
    records_encode(&a->records, &a->value);
    a->put.value = buf_slice(&a->value);
}

static enum status begin_attempt(struct attempt *a, const struct record_edit *e, struct client *c, struct error *ret_error)
{
    RETURN_IF_ERROR(records_read(&a->records, c, e->prefix, 0, ret_error));
    if (!e->edit_fn(e->arg, &a->records))
        return ST_OK;
    plan_key(e->prefix, PART_RECORDS, &a->key);
    a->put = (struct leased_put){.key = buf_slice(&a->key), .lease = a->records.lease, .old_rev = a->records.key_rev};
    encode_put(a);
    if (a->records.is_denied)
        error_set(&a->refusal, ST_PERMISSION_DENIED, "permission denied; on etcd, add the grant under USERS in raftfs(8)");
    else if (!a->put.lease)
        grant_lease(a, c);
    return ST_OK;
}

/* Returns the revision at which the key got the attempt's value, or 0. */
static int64_t find_own_put(const struct attempt *a, struct client *c)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    struct error ignored; /* the caller reports the failure of the put */
    int64_t rev = 0;

    key_set_init(&k);
    if (key_set_read(&k, c, a->put.key, NO_END, &ignored) == ST_OK && k.count && k.list[0]->lease == a->put.lease &&
        slice_equal(value_of(k.list[0]), a->put.value))
        rev = k.list[0]->mod_revision;
    return rev;
}

/* Returns the new revision, or 0 after a conflict or a refusal. A repeated put conflicts with its first copy, if that was committed. */
static int64_t put_alone(struct attempt *a, struct client *c)
{
    const Etcdserverpb__TxnResponse *response = NULL;
    CLEANUP(buf_fini) struct buf request = {0};
    struct error why = {0}, doubt = {0};
    unsigned repeats = 0;
    int64_t rev = 0;
    enum status st;

    txn_if_mod(&request, a->put.key, a->put.old_rev);
    txn_put(&request, TXN_THEN, a->put.key, a->put.value, a->put.lease);
    do {
        st = rpc_call(c, RPC_TXN, buf_slice(&request), &a->records.keys.arena, &response, &why);
        if (status_has_rule(st, RETRY_OUTCOME_UNKNOWN))
            doubt = why;
    } while (rpc_should_repeat(c, st, &repeats));
    if (st == ST_OK && response->succeeded)
        rev = response->header->revision;
    else if (st == ST_OK && doubt.status != ST_OK)
        rev = find_own_put(a, c);
    if (!rev)
        a->refusal = st == ST_OK || doubt.status != ST_OK ? doubt : why;
    a->put.is_written = rev != 0;
    return rev;
}

static void warn_unrecorded(const struct attempt *a)
{
    fflush(stdout);
    if (!a->put.is_written && a->refusal.status != ST_OK)
        fprintf(stderr, "raftctl: warning: cannot write the record for rollout --history and undo: %s\n", a->refusal.text);
}

static void end_attempt(struct attempt *a, struct client *c, enum status st)
{
    if (a->put.lease && !a->records.lease && !a->put.is_written && !status_has_rule(st, RETRY_OUTCOME_UNKNOWN))
        rpc_revoke_lease(c, a->put.lease, NULL);
    records_fini(&a->records);
    buf_fini(&a->key);
    buf_fini(&a->value);
}

int64_t records_update(const struct record_edit *e, struct client *c)
{
    int64_t rev = 0;
    bool is_done = false;

    for (unsigned i = 1; !is_done; i++) {
        struct attempt a = {0};
        struct error why;
        if (begin_attempt(&a, e, c, &why) != ST_OK)
            a.refusal = why;
        rev = a.put.lease ? put_alone(&a, c) : 0;
        if (i == ATTEMPTS_MAX && a.refusal.status == ST_OK)
            error_set(&a.refusal, ST_BUSY, "other clients keep changing the records");
        is_done = rev || !a.put.lease || a.refusal.status != ST_OK;
        warn_unrecorded(&a);
        end_attempt(&a, c, a.refusal.status);
    }
    return rev;
}

/* After a conflict here, readers adopt the note of the revision. */
static void put_afterwards(struct attempt *a, struct client *c, int64_t rev)
{
    records_resolve(&a->records, rev);
    encode_put(a);
    if (!a->put.lease)
        grant_lease(a, c);
    if (a->put.lease)
        put_alone(a, c);
}

static bool has_conflict(const struct attempt *a, struct client *c)
{
    CLEANUP(records_fini) struct records now = {0};
    struct error ignored; /* the caller's next request meets the same failure */

    return records_read(&now, c, a->records.prefix, 0, &ignored) == ST_OK && now.key_rev != a->put.old_rev;
}

enum status records_commit(const struct record_edit *e, struct changes *ch, struct client *c, int64_t *ret_rev, struct error *ret_error)
{
    int64_t rev = 0;
    bool repeats = true;

    if (ch->is_dry_run)
        return changes_commit(ch, c, ret_rev, ret_error);
    for (unsigned i = 0; repeats && i < ATTEMPTS_MAX; i++) {
        struct attempt a = {0};
        enum status st = begin_attempt(&a, e, c, ret_error);

        ch->extra = a.put.lease ? &a.put : NULL;
        if (st == ST_OK)
            st = changes_commit(ch, c, &rev, ret_error);
        if (rev && ch->extra && !a.put.is_written)
            put_afterwards(&a, c, rev);
        if (rev)
            warn_unrecorded(&a);
        repeats = st == ST_OK && !rev && ch->extra && !ch->was_staged && has_conflict(&a, c);
        ch->extra = NULL;
        end_attempt(&a, c, rev ? a.refusal.status : st);
        RETURN_IF_ERROR(st);
    }
    *ret_rev = rev;
    return ST_OK;
}

/* ---- removed users and directories ---- */

/* The records then look as if they had no lease, so the attempt grants one. */
static bool on_take_over(void *ret_old_lease, struct records *rs)
{
    *(int64_t *)ret_old_lease = rs->lease;
    rs->lease = 0;
    return true;
}

static enum status revoke_lease(struct client *c, int64_t lease, struct error *ret_error)
{
    enum status st = rpc_revoke_lease(c, lease, ret_error);

    return st == ST_LEASE_NOT_FOUND ? ST_OK : st;
}

enum status records_take_over(struct client *c, struct slice prefix, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};
    int64_t old_lease = 0;

    RETURN_IF_ERROR(listing_read(&l, c, prefix, 0, ret_error));
    if (listing_has_files(&l) && records_update(&(struct record_edit){prefix, on_take_over, &old_lease}, c))
        RETURN_IF_ERROR(revoke_lease(c, old_lease, ret_error));
    return ST_OK;
}

static void add_deletion(struct slice prefix, int64_t read_rev, struct buf *txn)
{
    CLEANUP(buf_fini) struct buf from = {0}, end = {0}, nested = {0};

    buf_append(&from, STAGING_BEGIN, sizeof STAGING_BEGIN - 1);
    buf_append_slice(&from, prefix);
    ns_prefix_end(buf_slice(&from), &end);
    txn_if_all_older(&nested, buf_slice(&from), buf_slice(&end), read_rev + 1);
    txn_delete(&nested, TXN_THEN, buf_slice(&from), buf_slice(&end));
    txn_nest(txn, TXN_THEN, buf_slice(&nested));
}

/* A listing of keys is not enough, because etcd leaves their leases out. */
enum status records_plan_removal(struct key_set *records, struct client *c, struct slice prefix, struct buf *txn, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set staged = {0};
    enum status st;

    key_set_init(&staged);
    st = plan_list_staged(&staged, c, prefix, ret_error);
    records->rev = staged.rev;
    for (size_t i = 0; st == ST_OK && i < staged.count; i++)
        if (staging_is_records(key_of(staged.list[i])))
            st = key_set_read(records, c, key_of(staged.list[i]), NO_END, ret_error);
    if (records->count && records->count == staged.count)
        add_deletion(prefix, staged.rev, txn);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

/* A later publication keeps its records. */
static enum status revoke_unless_used(struct client *c, const Mvccpb__KeyValue *old, int64_t rev, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    RETURN_IF_ERROR(key_set_read(&k, c, key_of(old), NO_END, ret_error));
    if (k.count && k.list[0]->mod_revision >= rev && k.list[0]->lease == old->lease)
        return ST_OK;
    return revoke_lease(c, old->lease, ret_error);
}

void records_finish_removal(const struct key_set *records, struct client *c, int64_t rev)
{
    struct error why;

    for (size_t i = 0; i < records->count; i++)
        if (records->list[i]->lease && revoke_unless_used(c, records->list[i], rev, &why) != ST_OK) {
            fprintf(stderr, "raftctl: warning: the directory is removed, but its records may remain: %s\n", why.text);
            return;
        }
}
