/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/txn_batch.h"

#include <inttypes.h>

#include "common/escape.h"
#include "common/limits.h"
#include "common/rng.h"
#include "fskeys/request.h"
#include "proto/attributes.h"
#include "proto/wire.h"

#define ETCD_PUT_OVERHEAD_BYTES 256u /* what etcd counts against its quota for each put, besides the key and the value */
#define NEEDS_STAGING "Larger publications need raftd 0.3.0 on all members, with the cluster version raised"

void txn_batch_init(struct txn_batch *c, size_t count, struct slice key)
{
    *c = (struct txn_batch){.fanout = 4};
    while ((size_t)c->fanout * c->fanout * c->fanout < count)
        c->fanout++;
    /* The key lies in the lock namespace of `key`: a user who may write `key` may write it, and no deleted range contains it. */
    buf_append(&c->absent_key, LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES);
    buf_append_slice(&c->absent_key, key);
    buf_append_byte(&c->absent_key, 0);
    buf_printf(&c->absent_key, "nowhere-%016llx-", (unsigned long long)rng_seed_from_system());
    c->absent_key_len = buf_len(&c->absent_key);
}

void txn_batch_fini(struct txn_batch *c)
{
    buf_fini(&c->txn);
    buf_fini(&c->middle);
    buf_fini(&c->conditions);
    buf_fini(&c->writes);
    buf_fini(&c->absent_key);
    buf_fini(&c->written);
    buf_fini(&c->largest);
}

void txn_batch_set_dry_run(struct txn_batch *c)
{
    INVARIANT(!buf_len(&c->txn));
    c->is_dry_run = true;
}

/* Appends inner to outer as a nested transaction, and clears inner. */
static void nest(struct buf *outer, enum txn_branch branch, struct buf *inner)
{
    if (!buf_len(inner))
        return;
    txn_nest(outer, branch, buf_slice(inner));
    buf_clear(inner);
}

static void end_middle(struct txn_batch *c)
{
    nest(&c->txn, c->is_dry_run ? TXN_ELSE : TXN_THEN, &c->middle);
    c->middle_count = 0;
}

static void end_leaf(struct txn_batch *c, struct buf *leaf, unsigned *count)
{
    nest(&c->middle, TXN_THEN, leaf);
    *count = 0;
    if (++c->middle_count == c->fanout)
        end_middle(c);
}

static void end_conditions(struct txn_batch *c)
{
    size_t op, put;

    if (!c->condition_count)
        return;
    c->absent_key.end = c->absent_key.start + c->absent_key_len;
    buf_printf(&c->absent_key, "%u", c->group_count++); /* a transaction must not write a key twice */
    op = wire_open(&c->conditions, TXN_ELSE);
    put = wire_open(&c->conditions, 2);
    wire_bytes(&c->conditions, 1, buf_slice(&c->absent_key));
    wire_bool(&c->conditions, 5, true); /* ignore_value */
    wire_close(&c->conditions, put);
    wire_close(&c->conditions, op);
    end_leaf(c, &c->conditions, &c->condition_count);
}

static void end_writes(struct txn_batch *c)
{
    if (c->write_count)
        end_leaf(c, &c->writes, &c->write_count);
}

static void count_write(struct txn_batch *c)
{
    c->count++;
    if (++c->write_count == c->fanout)
        end_writes(c);
}

static void count_condition(struct txn_batch *c)
{
    if (++c->condition_count == c->fanout)
        end_conditions(c);
}

/* Ignores keys that start with NUL. They hold attributes and rollbacks, and have the permissions of their files. */
static void note_written(struct txn_batch *c, struct slice key)
{
    if (!key.len || key.data[0] != '/')
        return;
    if (!buf_len(&c->written))
        buf_append_slice(&c->written, key);
    if (slice_equal(key, buf_slice(&c->written)))
        return;
    while (c->written.data[c->written.end - 1] != '/' || !slice_has_prefix(key, buf_slice(&c->written)))
        c->written.end--;
}

void txn_batch_put(struct txn_batch *c, struct slice key, struct slice value)
{
    txn_put(&c->writes, TXN_THEN, key, value, 0);
    note_written(c, key);
    if (value.len > c->largest_bytes && key.data[0] == '/') {
        buf_clear(&c->largest);
        buf_append_slice(&c->largest, key);
        c->largest_bytes = value.len;
    }
    count_write(c);
}

void txn_batch_delete(struct txn_batch *c, struct slice from, struct slice end)
{
    txn_delete(&c->writes, TXN_THEN, from, end);
    note_written(c, from);
    if (end.len)
        note_written(c, end);
    count_write(c);
}

void txn_batch_add(struct txn_batch *c, struct slice op)
{
    buf_append_slice(&c->writes, op);
    count_write(c);
}

void txn_batch_if_exists(struct txn_batch *c, struct slice key)
{
    txn_if_there(&c->conditions, key);
    count_condition(c);
}

void txn_batch_if_empty(struct txn_batch *c, struct slice from, struct slice end)
{
    txn_if_create(&c->conditions, from, end, 0);
    count_condition(c);
}

void txn_batch_if_none_newer(struct txn_batch *c, struct slice from, struct slice end, int64_t rev)
{
    txn_if_all_older(&c->conditions, from, end, rev + 1);
    count_condition(c);
}

void txn_batch_if_rev(struct txn_batch *c, struct slice key, int64_t rev)
{
    txn_if_mod(&c->conditions, key, rev);
    count_condition(c);
}

bool status_is_size_limit(enum status st)
{
    return st == ST_TOO_MANY_OPS || st == ST_REQUEST_TOO_LARGE || st == ST_MESSAGE_TOO_LARGE;
}

bool status_leaves_outcome_unknown(enum status st)
{
    return st == ST_UNREACHABLE || st == ST_DEADLINE || st == ST_CANCELED || st == ST_TIMEOUT || st == ST_TIMEOUT_LEADER_FAIL ||
           st == ST_TIMEOUT_CONNECTION || st == ST_LEADER_CHANGED || st == ST_STOPPED;
}

void txn_batch_explain_large_value(struct slice key, size_t bytes, struct error *ret_error)
{
    struct buf name = {0};

    escape_name(key, &name);
    error_set(ret_error, ST_REQUEST_TOO_LARGE,
              "%s: the file has %zu bytes, which exceeds the store's limit for a value (1.5 MiB by default, including the key). "
              "Raise --max-request-bytes on all members; raftd allows up to 15MiB",
              buf_text(&name), bytes);
    buf_fini(&name);
}

/* The store's limit is unknown. A file gets the blame if it makes up nearly all of the request, or exceeds the default limit. */
static void explain_size(const struct txn_batch *c, enum status st, struct error *ret_error)
{
    if (st == ST_TOO_MANY_OPS)
        error_set(ret_error, st,
                  "%zu changes and their conditions exceed the limit for one transaction (%u, or 3 times --max-txn-ops if that is more). "
                  "Change one subdirectory at a time, or raise --max-txn-ops on all members. " NEEDS_STAGING,
                  c->count, TXN_PARTS_MAX);
    else if (c->largest_bytes > REQUEST_BYTES_MAX || c->largest_bytes > buf_len(&c->txn) / 10 * 9)
        txn_batch_explain_large_value(buf_slice(&c->largest), c->largest_bytes, ret_error);
    else
        error_set(ret_error, st,
                  "the changes take %zu bytes, which exceeds the limit for one transaction (%u by default). "
                  "Change one subdirectory at a time, or raise --max-request-bytes on all members. " NEEDS_STAGING,
                  buf_len(&c->txn), REQUEST_BYTES_MAX);
}

/* The store does not say which key it denied. A single file is named; otherwise the directory that holds all written files is. */
static enum status explain_failure(const struct txn_batch *c, const struct client *client, enum status st, struct error *ret_error)
{
    struct error inner = *ret_error;

    if (st == ST_PERMISSION_DENIED)
        return client_explain_denial(client, ADVICE_READ_WRITE, buf_len(&c->written) ? buf_slice(&c->written) : client->scope, ret_error);
    if (status_is_size_limit(st))
        explain_size(c, st, ret_error);
    else if (status_leaves_outcome_unknown(st) && !c->is_dry_run)
        error_set(ret_error, st, "%s. " OUTCOME_UNKNOWN, inner.text);
    return st;
}

/*
 * etcd raises its NOSPACE alarm for any request that might exceed the quota, even in a branch that is not taken, and then refuses all
 * writes until an operator disarms it. So a dry run checks that quota itself. raftd raises the alarm only for data that it has stored.
 */
static enum status check_etcd_quota(const struct txn_batch *c, struct client *client, struct error *ret_error)
{
    int64_t bytes = (int64_t)(buf_len(&c->txn) + ETCD_PUT_OVERHEAD_BYTES * (c->count + c->group_count));
    struct buf response = {0};
    Etcdserverpb__StatusResponse *r = NULL;
    enum status st = client_call(client, PATH_STATUS, slice_of(NULL, 0), &response, ret_error);

    if (st == ST_OK)
        r = etcdserverpb__status_response__unpack(NULL, buf_len(&response), buf_slice(&response).data);
    buf_fini(&response);
    if (st == ST_OK && !r)
        st = error_set(ret_error, ST_BAD_MESSAGE, "cannot decode the member's status; check that the endpoint is raftd or etcd");
    else if (st == ST_OK && !r->available && r->dbsizequota > 0 && r->dbsize >= r->dbsizequota - bytes) /* only raftd sets available */
        st = error_set(ret_error, ST_NO_SPACE,
                       "database space exceeded: the changes need up to %" PRId64 " bytes, and etcd uses %" PRId64 " of its %" PRId64
                       ". Compact and defragment it, or raise its --quota-backend-bytes",
                       bytes, r->dbsize, r->dbsizequota);
    if (r)
        etcdserverpb__status_response__free_unpacked(r, NULL);
    return st == ST_PERMISSION_DENIED ? ST_OK : st; /* some versions of etcd give their status only to root */
}

enum status txn_batch_commit(struct txn_batch *c, struct client *client, int64_t *ret_rev, struct error *ret_error)
{
    struct buf response = {0};
    Etcdserverpb__TxnResponse *r = NULL;
    enum status st;

    end_conditions(c);
    end_writes(c);
    end_middle(c);
    st = c->is_dry_run ? check_etcd_quota(c, client, ret_error) : ST_OK;
    if (st == ST_OK)
        st = client_call(client, PATH_TXN, buf_slice(&c->txn), &response, ret_error);
    if (st == ST_OK)
        r = etcdserverpb__txn_response__unpack(NULL, buf_len(&response), buf_slice(&response).data);
    buf_fini(&response);
    if (st == ST_OK && (!r || !r->header))
        st = error_set(ret_error, ST_BAD_MESSAGE, "cannot decode the response, so the outcome is unknown; check with raftctl log");
    if (st == ST_OK)
        *ret_rev = r->header->revision;
    if (r)
        etcdserverpb__txn_response__free_unpacked(r, NULL);
    if (st == ST_KEY_NOT_FOUND) { /* the put of the absent key ran, so a condition failed */
        *ret_rev = 0;
        return ST_OK;
    }
    return st == ST_OK ? ST_OK : explain_failure(c, client, st, ret_error);
}
