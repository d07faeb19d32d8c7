/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/txn_batch.h"

#include <inttypes.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/escape.h"
#include "common/limits.h"
#include "common/rng.h"
#include "ctl/client/rpc.h"
#include "fskeys/request.h"
#include "proto/attributes.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define ETCD_PUT_OVERHEAD_BYTES 256u /* what etcd counts against its quota for each put, besides the key and the value */
#define FANOUT_MIN 4u
#define NEEDS_STAGING "Larger publications need raftd, at its latest cluster version"

void txn_batch_fini(struct txn_batch *c)
{
    buf_fini(&c->conditions);
    buf_fini(&c->writes);
    buf_fini(&c->written);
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
    c->written.end = c->written.start + slice_common_prefix_len(key, buf_slice(&c->written));
    while (c->written.data[c->written.end - 1] != '/')
        c->written.end--;
}

void txn_batch_put(struct txn_batch *c, struct slice key, struct slice value, int64_t lease)
{
    txn_put(&c->writes, TXN_THEN, key, value, lease);
    note_written(c, key);
    if (value.len > c->largest_bytes && key.data[0] == '/') {
        c->largest = key;
        c->largest_bytes = value.len;
    }
}

void txn_batch_delete(struct txn_batch *c, struct slice from, struct slice end)
{
    txn_delete(&c->writes, TXN_THEN, from, end);
    note_written(c, from);
    if (end.len)
        note_written(c, end);
}

/* ---- nesting ---- */

/* Removes up to `count` encoded fields from the start of *fields, and returns them. */
static struct slice take_fields(struct slice *fields, size_t count)
{
    struct reader r = reader_of(*fields);
    struct slice taken = slice_of(fields->data, 0);

    for (; count && taken.len < fields->len; count--) {
        struct slice content;
        (void)read_varint(&r); /* the tag */
        content = read_slice(&r, (size_t)read_varint(&r));
        taken.len = (size_t)(content.data - fields->data) + content.len;
    }
    *fields = slice_behind(*fields, taken.len);
    return taken;
}

static size_t count_fields(struct slice fields)
{
    size_t count = 0;

    while (take_fields(&fields, 1).len)
        count++;
    return count;
}

/* The key lies in the lock namespace of c->key: a user who may write that may write it, and no deleted range contains it. */
static void put_absent_key(const struct txn_batch *c, enum txn_branch branch, struct buf *txn)
{
    size_t op = wire_open(txn, branch), put = wire_open(txn, PB_REQUEST_OP_REQUEST_PUT);
    CLEANUP(buf_fini) struct buf key = {0};

    buf_append(&key, LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES);
    buf_append_slice(&key, c->key);
    buf_append_byte(&key, 0);
    buf_printf(&key, "nowhere-%016llx", (unsigned long long)rng_seed_from_system()); /* a transaction must not write a key twice */
    wire_bytes(txn, PB_PUT_KEY, buf_slice(&key));
    wire_bool(txn, PB_PUT_IGNORE_VALUE, true);
    wire_close(txn, put);
    wire_close(txn, op);
}

static void encode(const struct txn_batch *c, struct buf *txn)
{
    struct slice conditions = buf_slice(&c->conditions), writes = buf_slice(&c->writes);
    size_t count = count_fields(conditions) + count_fields(writes), fanout = FANOUT_MIN;
    CLEANUP(buf_fini) struct buf middle = {0}, leaf = {0};

    while (fanout * fanout * fanout < 2 * count) /* wide leaves, because each nested transaction counts as an operation too */
        fanout++;
    while (conditions.len || writes.len) {
        buf_clear(&middle);
        for (size_t i = 0; i < fanout && (conditions.len || writes.len); i++) {
            bool is_condition = conditions.len;
            buf_clear(&leaf);
            buf_append_slice(&leaf, take_fields(is_condition ? &conditions : &writes, fanout));
            if (is_condition)
                put_absent_key(c, TXN_ELSE, &leaf);
            txn_nest(&middle, TXN_THEN, buf_slice(&leaf));
        }
        txn_nest(txn, c->is_dry_run ? TXN_ELSE : TXN_THEN, buf_slice(&middle));
    }
}

/* ---- committing ---- */

void txn_batch_explain_large_value(struct slice key, size_t bytes, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf name = {0};

    escape_name(key, &name);
    error_set(ret_error, ST_REQUEST_TOO_LARGE,
              "%s: the file has %zu bytes, which exceeds the store's limit for a value (1.5 MiB by default, including the key). "
              "Raise --max-request-bytes on all members; raftd allows up to 15MiB",
              buf_text(&name), bytes);
}

enum status txn_batch_explain_large_txn(size_t bytes, enum status st, struct error *ret_error)
{
    return error_set(ret_error, st,
                     "the changes take %zu bytes, which exceeds the limit for one transaction (%u by default). "
                     "Change one subdirectory at a time, or raise --max-request-bytes on all members. " NEEDS_STAGING,
                     bytes, REQUEST_BYTES_MAX);
}

/* The store's limit is unknown. A file gets the blame if it makes up nearly all of the request, or exceeds the default limit. */
static void explain_size(const struct txn_batch *c, enum status st, struct error *ret_error)
{
    size_t bytes = buf_len(&c->conditions) + buf_len(&c->writes);

    if (st == ST_TOO_MANY_OPS)
        error_set(ret_error, st,
                  "%zu changes and their conditions exceed the limit for one transaction (%u, or 3 times --max-txn-ops if that is more). "
                  "Change one subdirectory at a time, or raise --max-txn-ops on all members. " NEEDS_STAGING,
                  count_fields(buf_slice(&c->writes)), TXN_PARTS_MAX);
    else if (c->largest_bytes > REQUEST_BYTES_MAX || c->largest_bytes > bytes / 10 * 9)
        txn_batch_explain_large_value(c->largest, c->largest_bytes, ret_error);
    else
        txn_batch_explain_large_txn(bytes, st, ret_error);
}

/* The store does not say which key it denied. A single file is named; otherwise the directory that holds all written files is. */
static enum status explain_failure(const struct txn_batch *c, const struct client *client, enum status st, struct error *ret_error)
{
    struct error inner = *ret_error;

    if (st == ST_PERMISSION_DENIED)
        return client_explain_denial(client, ADVICE_READ_WRITE, buf_len(&c->written) ? buf_slice(&c->written) : client->scope, ret_error);
    if (status_has_rule(st, RETRY_SMALLER))
        explain_size(c, st, ret_error);
    else if ((status_has_rule(st, RETRY_OUTCOME_UNKNOWN) || st == ST_BAD_MESSAGE) && !c->is_dry_run)
        error_set(ret_error, st, "%s. " OUTCOME_UNKNOWN, inner.text);
    return st;
}

/*
 * etcd raises its NOSPACE alarm for any request that might exceed the quota, even in a branch that is not taken, and then refuses all
 * writes until an operator disarms it. So a dry run checks that quota itself. raftd raises the alarm only for data that it has stored.
 */
static enum status check_etcd_quota(const struct txn_batch *c, size_t txn_bytes, struct client *client, struct error *ret_error)
{
    size_t puts = count_fields(buf_slice(&c->writes)) + count_fields(buf_slice(&c->conditions)) / FANOUT_MIN + 1;
    int64_t bytes = (int64_t)(txn_bytes + ETCD_PUT_OVERHEAD_BYTES * puts);
    Etcdserverpb__StatusResponse r = {0};
    enum status st = rpc_get_status(client, &r, ret_error);

    if (st == ST_PERMISSION_DENIED) /* some versions of etcd give their status only to root */
        return ST_OK;
    RETURN_IF_ERROR(st);
    if (!r.available && r.dbsizequota > 0 && r.dbsize >= r.dbsizequota - bytes) /* only raftd sets available */
        return error_set(ret_error, ST_NO_SPACE,
                         "database space exceeded: the changes need up to %" PRId64 " bytes, and etcd uses %" PRId64 " of its %" PRId64
                         ". Compact and defragment it, or raise its --quota-backend-bytes",
                         bytes, r.dbsize, r.dbsizequota);
    return ST_OK;
}

static enum status send_batch(const struct txn_batch *c, struct client *client, int64_t *ret_rev, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf txn = {0};
    CLEANUP(arena_fini) struct arena arena = {0};
    const Etcdserverpb__TxnResponse *r = NULL;

    arena_init(&arena);
    encode(c, &txn);
    if (c->is_dry_run)
        RETURN_IF_ERROR(check_etcd_quota(c, buf_len(&txn), client, ret_error));
    RETURN_IF_ERROR(rpc_call(client, RPC_TXN, buf_slice(&txn), &arena, &r, ret_error));
    *ret_rev = r->header->revision;
    return ST_OK;
}

enum status txn_batch_probe(struct txn_batch *c, struct client *client, struct error *ret_error)
{
    int64_t rev = 0;
    enum status st;

    put_absent_key(c, TXN_THEN, &c->writes);
    st = send_batch(c, client, &rev, ret_error);
    if (st == ST_PERMISSION_DENIED)
        return explain_failure(c, client, st, ret_error);
    return st == ST_KEY_NOT_FOUND ? ST_OK : st;
}

enum status txn_batch_commit(struct txn_batch *c, struct client *client, int64_t *ret_rev, struct error *ret_error)
{
    enum status st = send_batch(c, client, ret_rev, ret_error);

    if (st == ST_KEY_NOT_FOUND) { /* the put of the absent key ran, so a condition failed */
        *ret_rev = 0;
        return ST_OK;
    }
    return st == ST_OK ? ST_OK : explain_failure(c, client, st, ret_error);
}
