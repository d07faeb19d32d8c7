/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/limiter.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/invariant.h"
#include "common/mem.h"

#define NAME_BYTES 46u    /* of a client's name; a longer one is its beginning and a checksum */
#define IDLE_KEPT 64u     /* clients that are kept for their next request, even if there is nothing to remember */
#define IPV6_NET_BYTES 8u /* who has one such address has all that begin with it */

enum name_kind { NAME_USER = 1, NAME_CERTIFICATE, NAME_UID, NAME_ADDRESS };

struct name {
    uint8_t kind, len, bytes[NAME_BYTES];
};

TAILQ_HEAD(item_list, limiter_item);

/* A client in one queue. */
struct flow {
    uint64_t tag; /* what he has had, by the queue's count */
    size_t slot;  /* in the queue's heap, from 1; 0: nothing of his waits */
    struct item_list items;
};

/* When what was taken will have come in again. */
struct purse {
    int64_t requests_paid_ns, bytes_paid_ns;
};

struct limiter_client {
    struct name name;
    size_t items; /* and what is counted */
    bool is_served, is_idle;
    size_t has[LIMITER_ROOMS];
    struct flow flows[LIMITER_QUEUES];
    struct purse purses[LIMITER_PURSES];
    TAILQ_ENTRY(limiter_client) idle_link;
    UT_hash_handle hh;
};

/* Clients in a heap, the one with the least tag first. */
struct turns {
    struct limiter_client **heap; /* from 1 */
    size_t count, cap;
    uint64_t now;  /* the tag of the last turn */
    uint64_t most; /* the greatest of all */
    struct item_list all;
};

struct limiter {
    struct room {
        size_t max, taken;
        unsigned holders; /* clients who have any */
    } rooms[LIMITER_ROOMS];
    struct turns turns[LIMITER_QUEUES];
    struct limiter_client *served;
    enum limiter_queue served_from;
    struct limiter_rates rates;
    struct limiter_client *by_name;
    TAILQ_HEAD(, limiter_client) idle; /* the first longest */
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

/* As good as somebody new? */
static bool owes_nothing(const struct limiter *l, const struct limiter_client *c, int64_t now_ns)
{
    for (int i = 0; i < LIMITER_QUEUES; i++)
        if (l->turns[i].count && c->flows[i].tag > l->turns[i].now)
            return false;
    for (int i = 0; i < LIMITER_PURSES; i++)
        if (c->purses[i].requests_paid_ns > now_ns || c->purses[i].bytes_paid_ns > now_ns)
            return false;
    return true;
}

static void forget_some(struct limiter *l, int64_t now_ns)
{
    while (l->idle_count > l->idle_max || (l->idle_count > IDLE_KEPT && owes_nothing(l, TAILQ_FIRST(&l->idle), now_ns)))
        client_free(l, TAILQ_FIRST(&l->idle));
}

/* To the end of those that are idle, if it is. */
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
    forget_some(l, now_ns);
}

static struct limiter_client *client_of(struct limiter *l, const struct principal *who)
{
    struct name name = name_of(who);
    struct limiter_client *c;

    HASH_FIND(hh, l->by_name, &name, sizeof name, c);
    if (c)
        return c;
    c = mem_zero(sizeof *c);
    c->name = name;
    for (int i = 0; i < LIMITER_QUEUES; i++)
        TAILQ_INIT(&c->flows[i].items);
    HASH_ADD(hh, l->by_name, name, sizeof c->name, c);
    c->is_idle = true;
    TAILQ_INSERT_TAIL(&l->idle, c, idle_link);
    l->idle_count++;
    return c;
}

/* ---- memory ---- */

static bool fits(const struct room *r, size_t has, size_t amount)
{
    unsigned holders = r->holders + !has;

    /* Among many clients a share may be less than one request. */
    return has + amount <= r->max / holders || (!has && r->taken <= 2 * r->max);
}

/* False: it is more than his share. */
static bool take_room(struct limiter *l, enum limiter_room room, struct limiter_client *c, size_t amount, int64_t now_ns)
{
    struct room *r = &l->rooms[room];

    if (!fits(r, c->has[room], amount)) {
        client_settle(l, c, now_ns);
        return false;
    }
    if (c->is_idle) {
        TAILQ_REMOVE(&l->idle, c, idle_link);
        l->idle_count--;
        c->is_idle = false;
    }
    r->holders += !c->has[room];
    r->taken += amount;
    c->has[room] += amount;
    c->items++;
    return true;
}

static void give_room(struct limiter *l, enum limiter_room room, struct limiter_client *c, size_t amount, int64_t now_ns)
{
    struct room *r = &l->rooms[room];

    c->items--;
    c->has[room] -= amount;
    r->taken -= amount;
    r->holders -= !c->has[room];
    client_settle(l, c, now_ns);
}

bool limiter_hold(struct limiter *l, const struct principal *who, size_t bytes, int64_t now_ns, struct limiter_item *item)
{
    struct limiter_client *c = client_of(l, who);

    INVARIANT(bytes && !item->client);
    if (!take_room(l, ROOM_BYTES, c, bytes, now_ns))
        return false;
    *item = (struct limiter_item){.client = c, .bytes = bytes};
    return true;
}

/* ---- shares ---- */

void limiter_set_room(struct limiter *l, enum limiter_room room, size_t max)
{
    l->rooms[room].max = max;
}

struct limiter_client *limiter_add(struct limiter *l, enum limiter_room room, const struct principal *who, int64_t now_ns)
{
    struct limiter_client *c = client_of(l, who);

    return take_room(l, room, c, 1, now_ns) ? c : NULL;
}

void limiter_remove(struct limiter *l, enum limiter_room room, struct limiter_client *c, int64_t now_ns)
{
    give_room(l, room, c, 1, now_ns);
}

bool limiter_has_room(const struct limiter *l, enum limiter_room room, const struct principal *who)
{
    struct name name = name_of(who);
    const struct limiter_client *c;

    HASH_FIND(hh, l->by_name, &name, sizeof name, c);
    return fits(&l->rooms[room], c ? c->has[room] : 0, 1);
}

/* ---- the heap of a queue ---- */

static void heap_put(struct turns *t, enum limiter_queue queue, size_t slot, struct limiter_client *c)
{
    t->heap[slot] = c;
    c->flows[queue].slot = slot;
}

static void heap_up(struct turns *t, enum limiter_queue queue, struct limiter_client *c)
{
    size_t slot = c->flows[queue].slot;

    for (; slot > 1 && t->heap[slot / 2]->flows[queue].tag > c->flows[queue].tag; slot /= 2)
        heap_put(t, queue, slot, t->heap[slot / 2]);
    heap_put(t, queue, slot, c);
}

static void heap_down(struct turns *t, enum limiter_queue queue, struct limiter_client *c)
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

static void heap_add(struct turns *t, enum limiter_queue queue, struct limiter_client *c)
{
    t->heap = mem_grow(t->heap, &t->cap, t->count + 2, sizeof *t->heap);
    heap_put(t, queue, ++t->count, c);
    heap_up(t, queue, c);
}

static void heap_remove(struct turns *t, enum limiter_queue queue, struct limiter_client *c)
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

/* ---- turns ---- */

void limiter_enqueue(struct limiter *l, enum limiter_queue queue, struct limiter_item *item, int64_t now_ns)
{
    struct turns *t = &l->turns[queue];
    struct flow *f = &item->client->flows[queue];

    INVARIANT(!item->is_queued);
    if (!t->count)
        t->now = t->most; /* nobody waited: all are equal */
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
    struct turns *t = &l->turns[item->queue];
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
    give_room(l, ROOM_BYTES, c, item->bytes, now_ns);
}

struct limiter_item *limiter_next(struct limiter *l, enum limiter_queue queue)
{
    struct turns *t = &l->turns[queue];
    struct limiter_client *c;
    struct limiter_item *item;

    INVARIANT(!l->served);
    if (!t->count)
        return NULL;
    c = t->heap[1];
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
    struct turns *t = &l->turns[l->served_from];
    struct flow *f = &c->flows[l->served_from];

    l->served = NULL;
    c->is_served = false;
    f->tag += cost;
    if (t->most < f->tag)
        t->most = f->tag;
    if (f->slot)
        heap_down(t, l->served_from, c);
    client_settle(l, c, now_ns);
}

bool limiter_is_empty(const struct limiter *l, enum limiter_queue queue)
{
    return !l->turns[queue].count;
}

struct limiter_item *limiter_oldest(const struct limiter *l, enum limiter_queue queue)
{
    return TAILQ_FIRST(&l->turns[queue].all);
}

/* ---- rates ---- */

/* How long so many take to come in. */
static int64_t time_of(int64_t amount, int64_t per_second)
{
    return per_second ? (int64_t)((__int128)amount * NS_PER_S / per_second) : 0;
}

static bool has_left(int64_t paid_ns, int64_t per_second, int64_t burst, int64_t now_ns)
{
    return !per_second || paid_ns - now_ns < time_of(burst ? burst : per_second, per_second);
}

static void pay(int64_t *paid_ns, int64_t amount, int64_t per_second, int64_t now_ns)
{
    *paid_ns = (*paid_ns > now_ns ? *paid_ns : now_ns) + time_of(amount, per_second);
}

bool limiter_has_rates(const struct limiter *l)
{
    return l->rates.requests || l->rates.bytes;
}

void limiter_set_rates(struct limiter *l, const struct limiter_rates *rates)
{
    struct limiter_client *c, *next;

    l->rates = *rates;
    HASH_ITER (hh, l->by_name, c, next)
        memset(c->purses, 0, sizeof c->purses);
}

static void take(struct limiter *l, enum limiter_purse purse, struct limiter_client *c, unsigned requests, size_t bytes, int64_t now_ns)
{
    pay(&c->purses[purse].requests_paid_ns, requests, l->rates.requests, now_ns);
    pay(&c->purses[purse].bytes_paid_ns, (int64_t)bytes, l->rates.bytes, now_ns);
    client_settle(l, c, now_ns);
}

bool limiter_take(struct limiter *l, enum limiter_purse purse, const struct principal *who, size_t bytes, int64_t now_ns)
{
    const struct limiter_rates *r = &l->rates;
    struct limiter_client *c;

    if (!limiter_has_rates(l))
        return true;
    c = client_of(l, who);
    if (!has_left(c->purses[purse].requests_paid_ns, r->requests, r->requests_burst, now_ns) ||
        !has_left(c->purses[purse].bytes_paid_ns, r->bytes, r->bytes_burst, now_ns)) {
        client_settle(l, c, now_ns);
        return false;
    }
    take(l, purse, c, 1, bytes, now_ns);
    return true;
}

void limiter_charge(struct limiter *l, enum limiter_purse purse, const struct principal *who, unsigned requests, size_t bytes,
                    int64_t now_ns)
{
    if (limiter_has_rates(l))
        take(l, purse, client_of(l, who), requests, bytes, now_ns);
}

void limiter_give_back(struct limiter *l, enum limiter_purse purse, const struct principal *who, size_t bytes, int64_t now_ns)
{
    struct limiter_client *c;

    if (!limiter_has_rates(l))
        return;
    c = client_of(l, who);
    c->purses[purse].requests_paid_ns -= time_of(1, l->rates.requests);
    c->purses[purse].bytes_paid_ns -= time_of((int64_t)bytes, l->rates.bytes);
    client_settle(l, c, now_ns);
}

/* ---- life ---- */

struct limiter *limiter_new(size_t bytes_max, unsigned idle_max)
{
    struct limiter *l = mem_zero(sizeof *l);

    limiter_set_room(l, ROOM_BYTES, bytes_max);
    l->idle_max = idle_max;
    TAILQ_INIT(&l->idle);
    for (int i = 0; i < LIMITER_QUEUES; i++)
        TAILQ_INIT(&l->turns[i].all);
    return l;
}

void limiter_free(struct limiter *l)
{
    if (!l)
        return;
    for (int i = 0; i < LIMITER_ROOMS; i++)
        INVARIANT(!l->rooms[i].taken);
    INVARIANT(!l->served);
    while (!TAILQ_EMPTY(&l->idle))
        client_free(l, TAILQ_FIRST(&l->idle));
    for (int i = 0; i < LIMITER_QUEUES; i++)
        free(l->turns[i].heap);
    free(l);
}

unsigned limiter_clients(const struct limiter *l)
{
    return HASH_COUNT(l->by_name);
}

size_t limiter_bytes(const struct limiter *l)
{
    return l->rooms[ROOM_BYTES].taken;
}
