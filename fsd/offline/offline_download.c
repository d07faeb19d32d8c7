/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/offline/offline_download.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/log.h"
#include "fsd/client/store.h"
#include "fskeys/call.h"
#include "net/tls/digest.h"

#define PAGE_KEYS 1000
#define PAGE_DIVISOR 10                 /* divides the page size after a failed request */
#define PAGE_TIMEOUT_NS (30 * NS_PER_S) /* timeout for one page */
#define RETRY_NS (1 * NS_PER_S)         /* delay after a failed request */
#define SAVED_BYTES_MIN (64u << 10)     /* a smaller saving is not worth the round trip for changed values */

static struct slice key_of(const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->key.data, kv->key.len);
}

static void set_key_after(const Mvccpb__KeyValue *kv, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append_slice(ret_key, key_of(kv));
    buf_append_byte(ret_key, 0);
}

static void send_request(struct offline_download *d, const char *path, struct slice request, grpc_done_fn done)
{
    struct grpc_timeout timeout = {loop_now_ns(d->fs->loop) + PAGE_TIMEOUT_NS, PAGE_TIMEOUT_NS};

    d->call = grpc_unary_start(d->fs->channel, UNARY_PLAIN, path, request, timeout, done, d);
}

/* ---- the order of pages ---- */

static void request_page(void *arg);

static void begin_range(struct offline_download *d, unsigned index)
{
    d->range = index;
    buf_clear(&d->from);
    buf_append_slice(&d->from, buf_slice(&d->ranges->list[index].from));
    request_page(d);
}

static void end_page(struct offline_download *d)
{
    if (buf_len(&d->next)) {
        buf_fini(&d->from);
        d->from = TAKE(d->next);
        request_page(d);
    } else if (d->range + 1 < d->ranges->count) {
        begin_range(d, d->range + 1);
    } else {
        d->on_end(d->fs);
    }
}

static void restart(void *download)
{
    offline_download_start(download);
}

/* Restarts the download if its revision is gone. Uses smaller pages, in case values are large or the network is slow. */
static void retry_page(struct offline_download *d, enum status st)
{
    bool is_gone = st == ST_COMPACTED || st == ST_FUTURE_REV;
    bool is_transient = is_gone || store_may_recover(st) || status_errno(st) == EAGAIN;

    if (st == ST_CANCELED)
        return;
    if (d->uses_digests && !is_transient) { /* etcd, a proxy, or a member with a low --max-txn-ops */
        d->uses_digests = false;
        request_page(d);
        return;
    }
    if (d->page_keys == PAGE_KEYS)
        log_warning("mount.offline_cache_copy_failed", "cannot copy the keys to the offline cache: %s; retrying with smaller requests",
                    status_text(st));
    d->page_keys = MAX(d->page_keys / PAGE_DIVISOR, 1);
    loop_timer_init(&d->retry, is_gone ? restart : request_page, d);
    loop_timer_set(d->fs->loop, &d->retry, loop_now_ns(d->fs->loop) + RETRY_NS);
}

/* ---- values ---- */

static void take_values(struct offline_download *d, const Etcdserverpb__RangeResponse *r)
{
    for (size_t n = 0; n < r->n_kvs; n++)
        offline_tree_apply(&d->tree, r->kvs[n], false);
}

static void on_values(void *arg, enum status st, struct slice message, struct slice text)
{
    struct offline_download *d = arg;
    CLEANUP(response_cleanup) Etcdserverpb__TxnResponse *r = call_decode(st, message, &etcdserverpb__txn_response__descriptor);

    (void)text;
    d->call = NULL;
    if (!r || !txn_answer(r, 0)) {
        retry_page(d, st);
        return;
    }
    for (size_t n = 0; txn_answer(r, n); n++)
        take_values(d, txn_answer(r, n));
    end_page(d);
}

/* ---- digests ---- */

/* Stores a key of a page of digests. Returns false if its value has to be fetched. */
static bool take_digest(struct offline_download *d, const Mvccpb__KeyValue *listed)
{
    const Mvccpb__KeyValue *earlier = offline_tree_find(d->earlier, key_of(listed));
    Mvccpb__KeyValue kv = *listed;
    uint8_t digest[DIGEST_SHA256_BYTES];

    if (listed->value.len != listed->value_size) { /* otherwise it is the value itself */
        if (!earlier || earlier->value.len != listed->value_size)
            return false;
        digest_sha256(slice_of(earlier->value.data, earlier->value.len), digest);
        if (!slice_equal(slice_of(digest, sizeof digest), slice_of(listed->value.data, listed->value.len)))
            return false;
        kv.value = earlier->value;
    }
    offline_tree_apply(&d->tree, &kv, false);
    return true;
}

/* Consecutive keys whose values are missing. */
struct run {
    size_t first, last; /* indexes in the page */
    int64_t min_mod_rev;
};

/*
 * Stores the keys whose values are known, and builds a transaction that reads the others, with one range for each run. If there are too
 * many runs, the last range also covers known keys, and skips those that are older than its missing ones.
 */
static void take_digests(struct offline_download *d, const Etcdserverpb__RangeResponse *r, struct buf *ret_txn)
{
    CLEANUP(buf_fini) struct buf end = {0};
    struct run runs[TXN_OPS_MAX];
    size_t count = 0;

    for (size_t n = 0; n < r->n_kvs; n++) {
        bool follows_run = count && runs[count - 1].last + 1 == n;
        if (take_digest(d, r->kvs[n]))
            continue;
        if (!follows_run && count < TXN_OPS_MAX)
            runs[count++] = (struct run){.first = n, .min_mod_rev = INT64_MAX};
        runs[count - 1].last = n;
        runs[count - 1].min_mod_rev = MIN(runs[count - 1].min_mod_rev, r->kvs[n]->mod_revision);
    }
    for (size_t n = 0; n < count; n++) {
        struct range_args a = {.key = key_of(r->kvs[runs[n].first]), .rev = d->rev, .min_mod_rev = runs[n].min_mod_rev};
        set_key_after(r->kvs[runs[n].last], &end);
        a.end = buf_slice(&end);
        txn_range(ret_txn, TXN_THEN, &a);
    }
}

/* ---- pages ---- */

static void take_page(struct offline_download *d, const Etcdserverpb__RangeResponse *r)
{
    CLEANUP(buf_fini) struct buf txn = {0};

    if (!d->rev)
        d->rev = r->header->revision;
    buf_clear(&d->next);
    if (r->more && r->next.len)
        buf_append(&d->next, r->next.data, r->next.len);
    else if (r->more && r->n_kvs)
        set_key_after(r->kvs[r->n_kvs - 1], &d->next);
    if (d->uses_digests)
        take_digests(d, r, &txn);
    else
        take_values(d, r);
    if (buf_len(&txn))
        send_request(d, PATH_TXN, buf_slice(&txn), on_values);
    else
        end_page(d);
}

static void on_page(void *arg, enum status st, struct slice message, struct slice text)
{
    struct offline_download *d = arg;
    CLEANUP(response_cleanup) Etcdserverpb__RangeResponse *r = call_decode(st, message, &etcdserverpb__range_response__descriptor);

    (void)text;
    d->call = NULL;
    if (r && r->header)
        take_page(d, r);
    else
        retry_page(d, st);
}

/* All pages have the revision of the first, which is not older than the start of the watch. */
static void request_page(void *arg)
{
    struct offline_download *d = arg;
    struct slice end = buf_slice(&d->ranges->list[d->range].end);
    CLEANUP(buf_fini) struct buf request = {0};

    if (!d->rev)
        d->on_begin(d->fs);
    request_range(&request, &(struct range_args){.key = buf_slice(&d->from), .end = end, .limit = d->page_keys, .rev = d->rev});
    send_request(d, d->uses_digests ? PATH_DIGESTS : PATH_RANGE, buf_slice(&request), on_page);
}

void offline_download_start(struct offline_download *d)
{
    offline_download_stop(d);
    d->page_keys = PAGE_KEYS;
    d->uses_digests = offline_tree_bytes_beyond(d->earlier, DIGEST_SHA256_BYTES) >= SAVED_BYTES_MIN;
    begin_range(d, 0);
}

void offline_download_stop(struct offline_download *d)
{
    call_cancel(&d->call);
    loop_timer_cancel(d->fs->loop, &d->retry);
    offline_tree_fini(&d->tree);
    buf_fini(&d->from);
    buf_fini(&d->next);
    d->rev = 0;
}
