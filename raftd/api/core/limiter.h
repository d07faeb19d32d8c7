/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who gets how much of a member that cannot do everything at once. Decides only: time and costs are arguments.
 *
 * A client is whoever proved to be one user, else has one certificate, else is one local user (uid), else comes from one address.
 *
 * **Turns.** What cannot go on now stands in a queue, an item each, and the client goes on who has had the least (start-time fair queueing, Goyal
 * 1996). So while two clients have something in a queue, what they get of it differs by one item of each at most, and who asks seldom waits for
 * one item of each other client at most. Nothing is remembered of times when nobody waited.
 *
 * **Memory.** What waits takes bytes. A client may hold bytes_max / n, where n clients hold any: whoever holds no more is never refused,
 * whatever others do. Who came first keeps what he has, so that all of n together hold less than bytes_max * (3 + ln n).
 *
 * **Shares.** Of what is counted, such as watches, a client may have as many in the same way.
 *
 * **Rates.** Requests and bytes a second that a client may have for long, and how many at once, of each purse. None unless somebody sets them.
 */
#ifndef RAFTD_API_CORE_LIMITER_H
#define RAFTD_API_CORE_LIMITER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/principal.h"

struct limiter;
struct limiter_client;

enum limiter_queue { QUEUE_SPACE, QUEUE_NODE, QUEUE_LOOP, QUEUE_ANSWERS, QUEUE_TXNS, LIMITER_QUEUES };

enum limiter_room { ROOM_BYTES, ROOM_WATCHES, ROOM_LEASE_QUESTIONS, ROOM_FIRST, LIMITER_ROOMS };

/* What is paid for by itself: who has used up the one still has the other. */
enum limiter_purse { PURSE_USUAL, PURSE_FIRST, LIMITER_PURSES };

/* A second, 0: any number; and at once, 0: those of a second. */
struct limiter_rates {
    int64_t requests, requests_burst;
    int64_t bytes, bytes_burst;
};

/* Embedded in what waits. All zero: nobody's. */
struct limiter_item {
    struct limiter_client *client; /* NULL: nobody's */
    size_t bytes;
    bool is_queued;
    enum limiter_queue queue;
    int64_t queued_ns;
    TAILQ_ENTRY(limiter_item) own_link, all_link;
};

/* idle_max: clients that have nothing here and are remembered for what they had. */
struct limiter *limiter_new(size_t bytes_max, unsigned idle_max);
void limiter_free(struct limiter *l); /* all items were dropped */

/* ---- memory ---- */

/* The item is that client's from now on and takes so many bytes. False: he would hold more than his share; the item is nobody's. */
bool limiter_hold(struct limiter *l, const struct principal *who, size_t bytes, int64_t now_ns, struct limiter_item *item);
/* Takes it out of its queue, too. Nobody's is fine. */
void limiter_drop(struct limiter *l, struct limiter_item *item, int64_t now_ns);

/* ---- shares ---- */

/* First. How many a client alone may have. */
void limiter_set_room(struct limiter *l, enum limiter_room room, size_t max);
/* One more is that client's. NULL: he would have more than his share. */
struct limiter_client *limiter_add(struct limiter *l, enum limiter_room room, const struct principal *who, int64_t now_ns);
void limiter_remove(struct limiter *l, enum limiter_room room, struct limiter_client *c, int64_t now_ns);
/* Would he get one? */
bool limiter_has_room(const struct limiter *l, enum limiter_room room, const struct principal *who);

/* ---- turns ---- */

/* An item that is held, and in no queue. */
void limiter_enqueue(struct limiter *l, enum limiter_queue queue, struct limiter_item *item, int64_t now_ns);
/* Whose turn it is: out of the queue, and held as before. NULL: nobody waits. limiter_served comes next, whatever became of the item. */
struct limiter_item *limiter_next(struct limiter *l, enum limiter_queue queue);
/* What the turn did cost, in any unit. */
void limiter_served(struct limiter *l, uint64_t cost, int64_t now_ns);
bool limiter_is_empty(const struct limiter *l, enum limiter_queue queue);
/* The one that stands there longest; NULL: none does. */
struct limiter_item *limiter_oldest(const struct limiter *l, enum limiter_queue queue);

/* ---- rates ---- */

void limiter_set_rates(struct limiter *l, const struct limiter_rates *rates);
bool limiter_has_rates(const struct limiter *l); /* else what follows lets all pass */
/* Takes a request of so many bytes from what the client may have. False: nothing was left, and nothing is taken. */
bool limiter_take(struct limiter *l, enum limiter_purse purse, const struct principal *who, size_t bytes, int64_t now_ns);
/* Takes that in any case: what follows may be refused. */
void limiter_charge(struct limiter *l, enum limiter_purse purse, const struct principal *who, unsigned requests, size_t bytes,
                    int64_t now_ns);
/* A request that was another client's. */
void limiter_give_back(struct limiter *l, enum limiter_purse purse, const struct principal *who, size_t bytes, int64_t now_ns);

/* ---- what is the case ---- */

unsigned limiter_clients(const struct limiter *l); /* that are remembered */
size_t limiter_bytes(const struct limiter *l);     /* that are held */

#endif
