/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/limiter.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/invariant.h"
#include "common/mem.h"

#define NAME_BYTES 46u    /* a longer client name is stored as a prefix and a checksum */
#define IDLE_KEPT 64u     /* idle clients that stay allocated for their next request, even without debt */
#define IPV6_NET_BYTES 8u /* one client can use every address of its /64 network */

enum name_kind { NAME_USER = 1, NAME_CERTIFICATE, NAME_UID, NAME_ADDRESS };

struct name {
    uint8_t kind, len, bytes[NAME_BYTES];
};

TAILQ_HEAD(item_list, limiter_item);

/* A client in one queue. */
struct flow {
    uint64_t tag; /* virtual time: the service that the client has received from this queue */
    size_t slot;  /* index in the queue's heap, from 1; 0: the client has nothing queued */
    struct item_list items;
};

/* A token bucket, stored as the times at which it will be full again. */
struct bucket {
    int64_t requests_full_ns, bytes_full_ns;
};

struct limiter_client {
    struct name name;
    size_t items; /* held items and share units */
    bool is_served, is_idle;
    size_t held[LIMITER_SHARES];
    struct flow flows[LIMITER_QUEUES];
    struct bucket buckets[LIMITER_BUCKETS];
    int64_t paused_until_ns;    /* its heavy writes wait while other clients are writing */
    int64_t forwarded_until_ns; /* a heavy write from another member is in progress */
    uint64_t forwarded_request; /* its ID */
    TAILQ_ENTRY(limiter_client) idle_link;
    UT_hash_handle hh;
};

/* A fair queue: a heap of clients with the smallest tag first. */
struct queues {
    struct limiter_client **heap; /* indexed from 1 */
    size_t count, cap;
    uint64_t now;     /* the tag of the client that was served last */
    uint64_t max_tag; /* the largest tag so far */
    struct item_list all;
};

struct limiter {
    struct share {
        size_t max, taken;
        unsigned holders; /* clients that hold any */
    } shares[LIMITER_SHARES];
    struct queues queues[LIMITER_QUEUES];
    struct limiter_client *served;
    enum limiter_queue served_from;
    struct limiter_rates rates;
    struct name last_writer;
    int64_t last_writer_until_ns, other_writer_until_ns; /* until when that client, and any other, counts as writing */
    struct limiter_client *by_name;
    TAILQ_HEAD(, limiter_client) idle; /* longest idle first */
    unsigned idle_count, idle_max;
};

/* ---- clients ---- */

static void name_set(struct name *name, enum name_kind kind, struct slice text)
{
    name->kind = (uint8_t)kind;
    if (text.len <= NAME_BYTES) {
        name->len = (uint8_t)text.len;
        memcpy(name->bytes, text.data, text.len);
    } else {
        name->len = NAME_BYTES + 1;
        put_be32(put_bytes(name->bytes, text.data, NAME_BYTES - 4), crc32c(0, text.data, text.len));
    }
}

static struct name name_of(const struct principal *who)
{
    struct name name = {0};

    if (who->user.len)
        name_set(&name, NAME_USER, who->user);
    else if (who->certificate.len)
        name_set(&name, NAME_CERTIFICATE, who->certificate);
    else if (who->place == PLACE_UNIX)
        name_set(&name, NAME_UID, slice_of(&who->uid, sizeof who->uid));
    else
        name_set(&name, NAME_ADDRESS, slice_of(who->address, who->place == PLACE_IPV6 ? IPV6_NET_BYTES : 4));
    return name;
}

static void client_free(struct limiter *l, struct limiter_client *c)
{
    TAILQ_REMOVE(&l->idle, c, idle_link);
    l->idle_count--;
    HASH_DEL(l->by_name, c);
    free(c);
}

/* Returns whether forgetting the client would change no decision. */
static bool has_no_debt(const struct limiter *l, const struct limiter_client *c, int64_t now_ns)
{
    for (int i = 0; i < LIMITER_QUEUES; i++)
        if (l->queues[i].count && c->flows[i].tag > l->queues[i].now)
            return false;
    for (int i = 0; i < LIMITER_BUCKETS; i++)
        if (c->buckets[i].requests_full_ns > now_ns || c->buckets[i].bytes_full_ns > now_ns)
            return false;
    return c->paused_until_ns <= now_ns && c->forwarded_until_ns <= now_ns;
}

static void evict_idle(struct limiter *l, int64_t now_ns)
{
    while (l->idle_count > l->idle_max || (l->idle_count > IDLE_KEPT && has_no_debt(l, TAILQ_FIRST(&l->idle), now_ns)))
        client_free(l, TAILQ_FIRST(&l->idle));
}

/* Moves a client that holds nothing to the end of the idle list. */
static void client_settle(struct limiter *l, struct limiter_client *c, int64_t now_ns)
{
    if (c->items || c->is_served)
        return;
    if (c->is_idle)
        TAILQ_REMOVE(&l->idle, c, idle_link);
    else
        l->idle_count++;
    c->is_idle = true;
    TAILQ_INSERT_TAIL(&l->idle, c, idle_link);
    evict_idle(l, now_ns);
}

static struct limiter_client *client_find(const struct limiter *l, const struct principal *who)
{
    struct name name = name_of(who);
    struct limiter_client *c;

    HASH_FIND(hh, l->by_name, &name, sizeof name, c);
    return c;
}

static struct limiter_client *client_of(struct limiter *l, const struct principal *who)
{
    struct limiter_client *c = client_find(l, who);

    if (c)
        return c;
    c = mem_zero(sizeof *c);
    c->name = name_of(who);
    for (int i = 0; i < LIMITER_QUEUES; i++)
        TAILQ_INIT(&c->flows[i].items);
    HASH_ADD(hh, l->by_name, name, sizeof c->name, c);
    c->is_idle = true;
    TAILQ_INSERT_TAIL(&l->idle, c, idle_link);
    l->idle_count++;
    return c;
}

/* ---- memory ---- */

static bool fits(const struct share *r, size_t held, size_t amount)
{
    unsigned holders = r->holders + !held;

    /* With many clients, a share can be smaller than one request. */
    return held + amount <= r->max / holders || (!held && r->taken <= 2 * r->max);
}

/* Returns false if the client would exceed its share. */
static bool take_share(struct limiter *l, enum limiter_share share, struct limiter_client *c, size_t amount, int64_t now_ns)
{
    struct share *r = &l->shares[share];

    if (!fits(r, c->held[share], amount)) {
        client_settle(l, c, now_ns);
        return false;
    }
    if (c->is_idle) {
        TAILQ_REMOVE(&l->idle, c, idle_link);
        l->idle_count--;
        c->is_idle = false;
    }
    r->holders += !c->held[share];
    r->taken += amount;
    c->held[share] += amount;
    c->items++;
    return true;
}

static void release_share(struct limiter *l, enum limiter_share share, struct limiter_client *c, size_t amount, int64_t now_ns)
{
    struct share *r = &l->shares[share];

    c->items--;
    c->held[share] -= amount;
    r->taken -= amount;
    r->holders -= !c->held[share];
    client_settle(l, c, now_ns);
}

bool limiter_hold(struct limiter *l, const struct principal *who, size_t bytes, int64_t now_ns, struct limiter_item *item)
{
    struct limiter_client *c = client_of(l, who);

    INVARIANT(bytes && !item->client);
    if (!take_share(l, SHARE_BYTES, c, bytes, now_ns))
        return false;
    *item = (struct limiter_item){.client = c, .bytes = bytes};
    return true;
}

/* ---- shares ---- */

void limiter_set_share(struct limiter *l, enum limiter_share share, size_t max)
{
    l->shares[share].max = max;
}

struct limiter_client *limiter_add(struct limiter *l, enum limiter_share share, const struct principal *who, int64_t now_ns)
{
    struct limiter_client *c = client_of(l, who);

    return take_share(l, share, c, 1, now_ns) ? c : NULL;
}

void limiter_remove(struct limiter *l, enum limiter_share share, struct limiter_client *c, int64_t now_ns)
{
    release_share(l, share, c, 1, now_ns);
}

bool limiter_can_add(const struct limiter *l, enum limiter_share share, const struct principal *who)
{
    const struct limiter_client *c = client_find(l, who);

    return fits(&l->shares[share], c ? c->held[share] : 0, 1);
}

/* ---- the heap of a queue ---- */

static void heap_put(struct queues *t, enum limiter_queue queue, size_t slot, struct limiter_client *c)
{
    t->heap[slot] = c;
    c->flows[queue].slot = slot;
}

static void heap_up(struct queues *t, enum limiter_queue queue, struct limiter_client *c)
{
    size_t slot = c->flows[queue].slot;

    for (; slot > 1 && t->heap[slot / 2]->flows[queue].tag > c->flows[queue].tag; slot /= 2)
        heap_put(t, queue, slot, t->heap[slot / 2]);
    heap_put(t, queue, slot, c);
}

static void heap_down(struct queues *t, enum limiter_queue queue, struct limiter_client *c)
{
    size_t slot = c->flows[queue].slot, next;

    for (; (next = 2 * slot) <= t->count; slot = next) {
        if (next < t->count && t->heap[next + 1]->flows[queue].tag < t->heap[next]->flows[queue].tag)
            next++;
        if (t->heap[next]->flows[queue].tag >= c->flows[queue].tag)
            break;
        heap_put(t, queue, slot, t->heap[next]);
    }
    heap_put(t, queue, slot, c);
}

static void heap_add(struct queues *t, enum limiter_queue queue, struct limiter_client *c)
{
    t->heap = mem_grow(t->heap, &t->cap, t->count + 2, sizeof *t->heap);
    heap_put(t, queue, ++t->count, c);
    heap_up(t, queue, c);
}

static void heap_remove(struct queues *t, enum limiter_queue queue, struct limiter_client *c)
{
    size_t slot = c->flows[queue].slot;
    struct limiter_client *last = t->heap[t->count--];

    c->flows[queue].slot = 0;
    if (last == c)
        return;
    heap_put(t, queue, slot, last);
    heap_up(t, queue, last);
    heap_down(t, queue, last);
}

/* ---- fair queues ---- */

void limiter_enqueue(struct limiter *l, enum limiter_queue queue, struct limiter_item *item, int64_t now_ns)
{
    struct queues *t = &l->queues[queue];
    struct flow *f = &item->client->flows[queue];

    INVARIANT(!item->is_queued);
    if (!t->count)
        t->now = t->max_tag; /* the queue was empty, so past service no longer counts */
    if (f->tag < t->now)
        f->tag = t->now;
    item->queue = queue;
    item->is_queued = true;
    item->queued_ns = now_ns;
    TAILQ_INSERT_TAIL(&f->items, item, own_link);
    TAILQ_INSERT_TAIL(&t->all, item, all_link);
    if (!f->slot)
        heap_add(t, queue, item->client);
}

static void leave_queue(struct limiter *l, struct limiter_item *item)
{
    struct queues *t = &l->queues[item->queue];
    struct flow *f = &item->client->flows[item->queue];

    item->is_queued = false;
    TAILQ_REMOVE(&f->items, item, own_link);
    TAILQ_REMOVE(&t->all, item, all_link);
    if (TAILQ_EMPTY(&f->items))
        heap_remove(t, item->queue, item->client);
}

void limiter_drop(struct limiter *l, struct limiter_item *item, int64_t now_ns)
{
    struct limiter_client *c = item->client;

    if (!c)
        return;
    if (item->is_queued)
        leave_queue(l, item);
    item->client = NULL;
    release_share(l, SHARE_BYTES, c, item->bytes, now_ns);
}

static bool may_start_heavy(const struct limiter *l, const struct limiter_client *c, int64_t now_ns)
{
    bool is_last_writer = memcmp(&c->name, &l->last_writer, sizeof c->name) == 0;
    bool has_rivals = now_ns < (is_last_writer ? l->other_writer_until_ns : l->last_writer_until_ns);

    if (c->held[SHARE_HEAVY] || c->forwarded_until_ns > now_ns) /* one at a time */
        return false;
    return c->paused_until_ns <= now_ns || !has_rivals;
}

/* Searches the whole heap, which has one element for each client whose heavy writes wait. */
static struct limiter_client *next_heavy_client(const struct limiter *l, int64_t now_ns)
{
    const struct queues *t = &l->queues[QUEUE_HEAVY];
    struct limiter_client *next = NULL;

    for (size_t slot = 1; slot <= t->count; slot++) {
        struct limiter_client *c = t->heap[slot];
        if (may_start_heavy(l, c, now_ns) && (!next || c->flows[QUEUE_HEAVY].tag < next->flows[QUEUE_HEAVY].tag))
            next = c;
    }
    return next;
}

struct limiter_item *limiter_next(struct limiter *l, enum limiter_queue queue, int64_t now_ns)
{
    struct queues *t = &l->queues[queue];
    struct limiter_client *c;
    struct limiter_item *item;

    INVARIANT(!l->served);
    if (!t->count)
        return NULL;
    c = queue == QUEUE_HEAVY ? next_heavy_client(l, now_ns) : t->heap[1];
    if (!c)
        return NULL;
    t->now = c->flows[queue].tag;
    item = TAILQ_FIRST(&c->flows[queue].items);
    leave_queue(l, item);
    c->is_served = true;
    l->served = c;
    l->served_from = queue;
    return item;
}

void limiter_served(struct limiter *l, uint64_t cost, int64_t now_ns)
{
    struct limiter_client *c = l->served;
    struct queues *t = &l->queues[l->served_from];
    struct flow *f = &c->flows[l->served_from];

    l->served = NULL;
    c->is_served = false;
    f->tag += cost;
    if (t->max_tag < f->tag)
        t->max_tag = f->tag;
    if (f->slot)
        heap_down(t, l->served_from, c);
    client_settle(l, c, now_ns);
}

bool limiter_is_empty(const struct limiter *l, enum limiter_queue queue)
{
    return !l->queues[queue].count;
}

struct limiter_item *limiter_oldest(const struct limiter *l, enum limiter_queue queue)
{
    return TAILQ_FIRST(&l->queues[queue].all);
}

/* ---- rates ---- */

/* Returns how long the bucket takes to refill by this amount. */
static int64_t refill_ns(int64_t amount, int64_t per_second)
{
    return per_second ? (int64_t)((__int128)amount * NS_PER_S / per_second) : 0;
}

static bool has_tokens(int64_t full_ns, int64_t per_second, int64_t burst, int64_t now_ns)
{
    return !per_second || full_ns - now_ns < refill_ns(burst ? burst : per_second, per_second);
}

static void consume(int64_t *full_ns, int64_t amount, int64_t per_second, int64_t now_ns)
{
    *full_ns = (*full_ns > now_ns ? *full_ns : now_ns) + refill_ns(amount, per_second);
}

static bool has_rates(const struct limiter *l)
{
    return l->rates.requests || l->rates.bytes;
}

void limiter_set_rates(struct limiter *l, const struct limiter_rates *rates)
{
    struct limiter_client *c, *next;

    l->rates = *rates;
    HASH_ITER (hh, l->by_name, c, next)
        memset(c->buckets, 0, sizeof c->buckets);
}

static void take(struct limiter *l, enum limiter_bucket bucket, struct limiter_client *c, unsigned requests, size_t bytes, int64_t now_ns)
{
    consume(&c->buckets[bucket].requests_full_ns, requests, l->rates.requests, now_ns);
    consume(&c->buckets[bucket].bytes_full_ns, (int64_t)bytes, l->rates.bytes, now_ns);
    client_settle(l, c, now_ns);
}

bool limiter_take(struct limiter *l, enum limiter_bucket bucket, const struct principal *who, unsigned requests, size_t bytes,
                  int64_t now_ns)
{
    const struct limiter_rates *r = &l->rates;
    struct limiter_client *c;

    if (!has_rates(l))
        return true;
    c = client_of(l, who);
    if ((requests && !has_tokens(c->buckets[bucket].requests_full_ns, r->requests, r->requests_burst, now_ns)) ||
        !has_tokens(c->buckets[bucket].bytes_full_ns, r->bytes, r->bytes_burst, now_ns)) {
        client_settle(l, c, now_ns);
        return false;
    }
    take(l, bucket, c, requests, bytes, now_ns);
    return true;
}

void limiter_charge(struct limiter *l, enum limiter_bucket bucket, const struct principal *who, unsigned requests, size_t bytes,
                    int64_t now_ns)
{
    if (has_rates(l))
        take(l, bucket, client_of(l, who), requests, bytes, now_ns);
}

void limiter_charge_work(struct limiter *l, const struct principal *who, int64_t requests, int64_t now_ns)
{
    const struct limiter_rates *r = &l->rates;
    struct limiter_client *c;
    int64_t *full_ns, latest_ns;

    if (!r->requests || !requests)
        return;
    c = client_of(l, who);
    full_ns = &c->buckets[BUCKET_NORMAL].requests_full_ns;
    latest_ns = now_ns + refill_ns(r->requests_burst ? r->requests_burst : r->requests, r->requests) + DEBT_NS_MAX;
    if (*full_ns < latest_ns) {
        consume(full_ns, requests, r->requests, now_ns);
        *full_ns = MIN(*full_ns, latest_ns);
    }
    client_settle(l, c, now_ns);
}

/* ---- heavy writes ---- */

void limiter_on_write(struct limiter *l, const struct principal *who, int64_t pause_ns, int64_t now_ns)
{
    struct name name = name_of(who);
    struct limiter_client *c;

    if (memcmp(&name, &l->last_writer, sizeof name) != 0) {
        l->last_writer = name;
        l->other_writer_until_ns = l->last_writer_until_ns;
    }
    l->last_writer_until_ns = now_ns + WRITER_RECENT_NS;
    if (!pause_ns)
        return;
    c = client_of(l, who);
    if (c->paused_until_ns < now_ns + pause_ns)
        c->paused_until_ns = now_ns + pause_ns;
    client_settle(l, c, now_ns);
}

bool limiter_start_forwarded(struct limiter *l, const struct principal *who, uint64_t request, int64_t until_ns, int64_t now_ns)
{
    struct limiter_client *c = client_of(l, who);
    bool may_start = may_start_heavy(l, c, now_ns);

    if (may_start) {
        c->forwarded_until_ns = until_ns;
        c->forwarded_request = request;
    }
    client_settle(l, c, now_ns);
    return may_start;
}

void limiter_end_forwarded(struct limiter *l, const struct principal *who, uint64_t request)
{
    struct limiter_client *c = client_find(l, who);

    if (c && c->forwarded_request == request)
        c->forwarded_until_ns = 0;
}

/* ---- lifetime ---- */

struct limiter *limiter_new(size_t bytes_max, unsigned idle_max)
{
    struct limiter *l = mem_zero(sizeof *l);

    for (int i = 0; i < LIMITER_SHARES; i++)
        limiter_set_share(l, i, SIZE_MAX / 2);
    limiter_set_share(l, SHARE_BYTES, bytes_max);
    l->idle_max = idle_max;
    TAILQ_INIT(&l->idle);
    for (int i = 0; i < LIMITER_QUEUES; i++)
        TAILQ_INIT(&l->queues[i].all);
    return l;
}

void limiter_free(struct limiter *l)
{
    if (!l)
        return;
    for (int i = 0; i < LIMITER_SHARES; i++)
        INVARIANT(!l->shares[i].taken);
    INVARIANT(!l->served);
    while (!TAILQ_EMPTY(&l->idle))
        client_free(l, TAILQ_FIRST(&l->idle));
    for (int i = 0; i < LIMITER_QUEUES; i++)
        free(l->queues[i].heap);
    free(l);
}

unsigned limiter_clients(const struct limiter *l)
{
    return HASH_COUNT(l->by_name);
}

size_t limiter_bytes(const struct limiter *l)
{
    return l->shares[SHARE_BYTES].taken;
}
