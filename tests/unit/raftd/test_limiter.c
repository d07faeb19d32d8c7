/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the guarantees of limiter.h: service is fair, and a client within its share is never rejected. */
#include "tests/unit/check.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/rng.h"
#include "raftd/api/core/limiter.h"

#define IDLE_MAX 1000u
#define NOW NS_PER_S

static struct principal user(const char *name)
{
    return (struct principal){.place = PLACE_IPV4, .user = slice_of_text(name)};
}

/* Returns a client with the address of this number. */
static struct principal address(unsigned number)
{
    struct principal who = {.place = PLACE_IPV4};

    memcpy(who.address, &number, sizeof number);
    return who;
}

static void enqueue(struct limiter *l, struct principal who, struct limiter_item *item)
{
    assert_true(limiter_hold(l, &who, 100, NOW, item));
    limiter_enqueue(l, QUEUE_LOOP, item, NOW);
}

static struct limiter_item *serve(struct limiter *l, uint64_t cost)
{
    struct limiter_item *item = limiter_next(l, QUEUE_LOOP, NOW);

    if (item) {
        limiter_drop(l, item, NOW);
        limiter_served(l, cost, NOW);
    }
    return item;
}

static void light_client_does_not_wait_for_heavy_client(void **state)
{
    struct limiter *l = limiter_new(1 << 20, IDLE_MAX);
    struct limiter_item much[100] = {0}, one = {0};

    (void)state;
    for (int i = 0; i < 100; i++)
        enqueue(l, user("much"), &much[i]);
    assert_ptr_equal(serve(l, 10), &much[0]);
    assert_ptr_equal(serve(l, 10), &much[1]);
    enqueue(l, user("seldom"), &one);
    assert_ptr_equal(serve(l, 10), &one);
    for (int i = 2; i < 100; i++)
        assert_ptr_equal(serve(l, 10), &much[i]);
    assert_null(serve(l, 10));
    assert_int_equal(limiter_bytes(l), 0);
    limiter_free(l);
}

static void dropped_item_is_skipped(void **state)
{
    struct limiter *l = limiter_new(1 << 20, IDLE_MAX);
    struct limiter_item a[3] = {0}, b = {0};

    (void)state;
    for (int i = 0; i < 3; i++)
        enqueue(l, user("a"), &a[i]);
    enqueue(l, user("b"), &b);
    assert_ptr_equal(limiter_oldest(l, QUEUE_LOOP), &a[0]);
    limiter_drop(l, &a[0], NOW);
    limiter_drop(l, &b, NOW);
    limiter_drop(l, &b, NOW); /* dropping twice is harmless */
    assert_ptr_equal(limiter_oldest(l, QUEUE_LOOP), &a[1]);
    assert_ptr_equal(serve(l, 1), &a[1]);
    assert_ptr_equal(serve(l, 1), &a[2]);
    assert_true(limiter_is_empty(l, QUEUE_LOOP));
    limiter_free(l);
}

/* ---- properties ---- */

#define CLIENTS 6u
#define COST_MAX 1000u
#define ITEMS 64u

struct world {
    struct limiter *l;
    struct rng rng;
    struct limiter_item items[CLIENTS][ITEMS];
    uint64_t had[CLIENTS];
    int64_t ahead[CLIENTS][CLIENTS]; /* the difference in service when both clients began to wait */
};

static bool waits(const struct world *w, unsigned client)
{
    for (unsigned i = 0; i < ITEMS; i++)
        if (w->items[client][i].is_queued)
            return true;
    return false;
}

static void begin_to_wait(struct world *w, unsigned client)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        w->ahead[client][i] = (int64_t)(w->had[client] - w->had[i]);
        w->ahead[i][client] = -w->ahead[client][i];
    }
}

/* Queues an item for a random client. The first client is chosen most often, the last rarely. */
static void enqueue_random(struct world *w)
{
    unsigned client = (unsigned)rng_below(&w->rng, 1 + rng_below(&w->rng, CLIENTS));
    struct limiter_item *item = &w->items[client][rng_below(&w->rng, ITEMS)];

    if (item->client)
        return;
    if (!waits(w, client))
        begin_to_wait(w, client);
    enqueue(w->l, address(client), item);
}

static void serve_next(struct world *w)
{
    struct limiter_item *item = limiter_next(w->l, QUEUE_LOOP, NOW);
    uint64_t cost = 1 + rng_below(&w->rng, COST_MAX);
    unsigned client;

    if (!item)
        return;
    client = (unsigned)((size_t)(item - w->items[0]) / ITEMS);
    w->had[client] += cost;
    for (unsigned i = 0; i < CLIENTS; i++)
        if (i != client && waits(w, i))
            assert_in_range((int64_t)(w->had[client] - w->had[i]) - w->ahead[client][i] + 2 * COST_MAX, 0, 4 * COST_MAX);
    limiter_drop(w->l, item, NOW);
    limiter_served(w->l, cost, NOW);
}

static void service_differs_by_at_most_one_item_each(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct world *w = mem_zero(sizeof *w);
        w->l = limiter_new(1 << 30, 2);
        w->rng.state = seed;
        for (int step = 0; step < 2000; step++) {
            if (rng_below(&w->rng, 3))
                enqueue_random(w);
            else
                serve_next(w);
        }
        while (!limiter_is_empty(w->l, QUEUE_LOOP))
            serve_next(w);
        limiter_free(w->l);
        free(w);
    }
}

#define SHARED_BYTES 100000u
#define HELD 2000u

/* All clients take as much as they can, in random sizes and order. The total must stay bounded. */
static void client_within_its_share_is_never_rejected(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct limiter *l = limiter_new(SHARED_BYTES, IDLE_MAX);
        static struct limiter_item held[HELD];
        static unsigned owner[HELD];
        size_t bytes_of[CLIENTS] = {0};
        struct rng rng = {seed};
        for (int step = 0; step < 5000; step++) {
            unsigned i = (unsigned)rng_below(&rng, HELD), client = (unsigned)rng_below(&rng, CLIENTS), holders = 0;
            size_t bytes = 1 + rng_below(&rng, 2000);
            struct principal who = address(client);
            if (held[i].client) {
                bytes_of[owner[i]] -= held[i].bytes;
                limiter_drop(l, &held[i], NOW);
                continue;
            }
            for (unsigned c = 0; c < CLIENTS; c++)
                holders += c == client || bytes_of[c];
            if (limiter_hold(l, &who, bytes, NOW, &held[i])) {
                owner[i] = client;
                bytes_of[client] += bytes;
            } else {
                assert_true(bytes_of[client] + bytes > SHARED_BYTES / holders);
            }
            assert_true(limiter_bytes(l) < SHARED_BYTES * 5); /* 3 + ln 6 */
        }
        for (unsigned i = 0; i < HELD; i++)
            limiter_drop(l, &held[i], NOW);
        limiter_free(l);
    }
}

/* ---- memory ---- */

static void single_client_may_hold_all_memory(void **state)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct principal a = user("a"), b = user("b");
    struct limiter_item first = {0}, second = {0}, third = {0};

    (void)state;
    assert_true(limiter_hold(l, &a, 1000, NOW, &first));
    assert_false(limiter_hold(l, &a, 1, NOW, &second));
    assert_true(limiter_hold(l, &b, 500, NOW, &second));
    assert_false(limiter_hold(l, &b, 1, NOW, &third));
    limiter_drop(l, &first, NOW);
    assert_true(limiter_hold(l, &b, 500, NOW, &third));
    limiter_drop(l, &second, NOW);
    limiter_drop(l, &third, NOW);
    limiter_free(l);
}

static void counted_resources_are_shared_like_memory(void **state)
{
    struct limiter *l = limiter_new(1000, 0);
    struct principal a = user("a"), b = user("b");
    struct limiter_client *greedy = NULL, *other;

    (void)state;
    limiter_set_share(l, SHARE_WATCHES, 10);
    for (int i = 0; i < 10; i++) {
        greedy = limiter_add(l, SHARE_WATCHES, &a, NOW);
        assert_non_null(greedy);
    }
    assert_null(limiter_add(l, SHARE_WATCHES, &a, NOW));
    assert_false(limiter_can_add(l, SHARE_WATCHES, &a));
    assert_true(limiter_can_add(l, SHARE_WATCHES, &b));
    other = limiter_add(l, SHARE_WATCHES, &b, NOW);
    assert_non_null(other);
    for (int i = 0; i < 4; i++)
        assert_ptr_equal(limiter_add(l, SHARE_WATCHES, &b, NOW), other);
    assert_null(limiter_add(l, SHARE_WATCHES, &b, NOW)); /* half of them */
    for (int i = 0; i < 10; i++)
        limiter_remove(l, SHARE_WATCHES, greedy, NOW);
    assert_int_equal(limiter_clients(l), 1); /* only the client that holds nothing is evicted */
    assert_ptr_equal(limiter_add(l, SHARE_WATCHES, &b, NOW), other);
    for (int i = 0; i < 6; i++)
        limiter_remove(l, SHARE_WATCHES, other, NOW);
    assert_int_equal(limiter_bytes(l), 0);
    limiter_free(l);
}

static void idle_clients_are_evicted(void **state)
{
    struct limiter *l = limiter_new(1 << 20, IDLE_MAX);
    struct limiter_rates one = {.requests = 1, .requests_burst = 1};

    (void)state;
    limiter_set_rates(l, &one);
    for (unsigned i = 0; i < 100000; i++) {
        struct principal who = address(i);
        assert_true(limiter_take(l, BUCKET_NORMAL, &who, 1, 1, NOW));
        assert_false(limiter_take(l, BUCKET_NORMAL, &who, 1, 1, NOW));
        assert_true(limiter_clients(l) <= IDLE_MAX);
    }
    /* Clients without debt are evicted sooner. */
    for (unsigned i = 0; i < 1000; i++) {
        struct principal who = address(i);
        assert_true(limiter_take(l, BUCKET_NORMAL, &who, 1, 1, NOW + (i + 2) * 2 * NS_PER_S));
    }
    assert_true(limiter_clients(l) < 100);
    limiter_free(l);
}

/* ---- rates ---- */

static unsigned take_all(struct limiter *l, struct principal who, size_t bytes, int64_t now_ns)
{
    unsigned count = 0;

    while (count < 10000 && limiter_take(l, BUCKET_NORMAL, &who, 1, bytes, now_ns))
        count++;
    return count;
}

static void bucket_allows_burst_then_rate(void **state)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct limiter_rates rates = {.requests = 100, .requests_burst = 20};

    (void)state;
    assert_int_equal(take_all(l, user("a"), 1, NOW), 10000); /* no rates are set */
    limiter_set_rates(l, &rates);
    assert_int_equal(take_all(l, user("a"), 1, NOW), 20);
    assert_int_equal(take_all(l, user("b"), 1, NOW), 20);
    assert_int_equal(take_all(l, user("a"), 1, NOW + 50 * NS_PER_MS), 5);
    assert_int_equal(take_all(l, user("a"), 1, NOW + 3600 * NS_PER_S), 20);
    rates.requests = 0;
    limiter_set_rates(l, &rates);
    assert_int_equal(take_all(l, user("a"), 1, NOW), 10000);
    limiter_free(l);
}

static void buckets_are_independent(void **state)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct limiter_rates rates = {.requests = 100, .requests_burst = 1, .bytes = 100, .bytes_burst = 1};
    struct principal a = user("a");

    (void)state;
    limiter_set_rates(l, &rates);
    assert_true(limiter_take(l, BUCKET_PRIORITY, &a, 1, 1, NOW));
    assert_false(limiter_take(l, BUCKET_PRIORITY, &a, 1, 1, NOW));
    assert_true(limiter_take(l, BUCKET_NORMAL, &a, 1, 1, NOW));
    assert_false(limiter_take(l, BUCKET_NORMAL, &a, 1, 1, NOW));
    limiter_free(l);
}

static void request_above_burst_passes_and_leaves_debt(void **state)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct limiter_rates rates = {.bytes = 1000, .bytes_burst = 100};
    struct principal a = user("a");

    (void)state;
    limiter_set_rates(l, &rates);
    assert_true(limiter_take(l, BUCKET_NORMAL, &a, 1, 5000, NOW));
    assert_false(limiter_take(l, BUCKET_NORMAL, &a, 1, 1, NOW + 4900 * NS_PER_MS));
    assert_true(limiter_take(l, BUCKET_NORMAL, &a, 1, 1, NOW + 4901 * NS_PER_MS));
    limiter_charge(l, BUCKET_NORMAL, &a, 0, 1000, NOW + 10 * NS_PER_S); /* a response */
    assert_false(limiter_take(l, BUCKET_NORMAL, &a, 1, 1, NOW + 10900 * NS_PER_MS));
    assert_true(limiter_take(l, BUCKET_NORMAL, &a, 1, 1, NOW + 10901 * NS_PER_MS));
    limiter_free(l);
}

/* ---- the work of writes ---- */

/* Returns whether the client could start a heavy write at that time. */
static bool may_start_heavy(struct limiter *l, struct principal who, int64_t now_ns)
{
    struct limiter_item item = {0};
    bool is_next;

    assert_true(limiter_hold(l, &who, 1, now_ns, &item));
    limiter_enqueue(l, QUEUE_HEAVY, &item, now_ns);
    is_next = limiter_next(l, QUEUE_HEAVY, now_ns) == &item;
    limiter_drop(l, &item, now_ns);
    if (is_next)
        limiter_served(l, 1, now_ns);
    return is_next;
}

static void assert_pause(struct limiter *l, struct principal who, int64_t from_ns, int64_t pause_ns)
{
    assert_false(may_start_heavy(l, who, from_ns + pause_ns - 1));
    assert_true(may_start_heavy(l, who, from_ns + pause_ns));
}

static void client_has_one_heavy_write_at_a_time(void **state)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct principal a = user("a");
    struct limiter_client *c = limiter_add(l, SHARE_HEAVY, &a, NOW);
    struct limiter_item waiting = {0};

    (void)state;
    assert_true(limiter_hold(l, &a, 1, NOW, &waiting));
    limiter_enqueue(l, QUEUE_HEAVY, &waiting, NOW);
    assert_null(limiter_next(l, QUEUE_HEAVY, NOW));
    assert_true(may_start_heavy(l, user("b"), NOW));
    limiter_drop(l, &waiting, NOW);
    assert_false(may_start_heavy(l, a, NOW + 100 * NS_PER_S));
    limiter_remove(l, SHARE_HEAVY, c, NOW);
    assert_true(may_start_heavy(l, a, NOW));
    limiter_free(l);
}

static void forwarded_write_blocks_its_client_until_it_ends_or_is_lost(void **state)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct principal a = user("a"), b = user("b");
    int64_t lost_ns = NOW + NS_PER_S;

    (void)state;
    assert_true(limiter_start_forwarded(l, &a, 1, lost_ns, NOW));
    assert_true(limiter_start_forwarded(l, &b, 2, lost_ns, NOW));
    limiter_end_forwarded(l, &a, 2);
    assert_false(limiter_start_forwarded(l, &a, 3, lost_ns, NOW));
    limiter_end_forwarded(l, &a, 1);
    assert_true(limiter_start_forwarded(l, &a, 3, lost_ns, NOW));
    assert_false(limiter_start_forwarded(l, &a, 4, INT64_MAX, lost_ns - 1));
    assert_true(limiter_start_forwarded(l, &a, 4, INT64_MAX, lost_ns));
    limiter_free(l);
}

static void costly_write_causes_a_pause_only_while_others_write(void **state)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct principal a = user("a"), b = user("b");
    int64_t pause_ns = NS_PER_S, alone_ns = NOW + WRITER_RECENT_NS;

    (void)state;
    limiter_on_write(l, &a, pause_ns, NOW);
    assert_true(may_start_heavy(l, a, NOW));
    limiter_on_write(l, &b, 0, NOW);
    assert_true(may_start_heavy(l, b, NOW));
    assert_pause(l, a, NOW, pause_ns);
    limiter_on_write(l, &a, 1, NOW);
    assert_pause(l, a, NOW, pause_ns);
    limiter_on_write(l, &a, pause_ns, alone_ns);
    assert_true(may_start_heavy(l, a, alone_ns));
    limiter_free(l);
}

static void work_of_a_write_takes_request_tokens(void **state)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct limiter_rates rates = {.requests = 100};
    struct principal a = user("a"), b = user("b");

    (void)state;
    limiter_set_rates(l, &rates);
    limiter_charge_work(l, &a, 30, NOW);
    assert_int_equal(take_all(l, a, 1, NOW), 70);
    limiter_charge_work(l, &b, 100000, NOW);
    assert_false(limiter_take(l, BUCKET_NORMAL, &b, 1, 1, NOW + DEBT_NS_MAX));
    assert_true(limiter_take(l, BUCKET_NORMAL, &b, 1, 1, NOW + DEBT_NS_MAX + 1));
    limiter_free(l);
}

/* ---- names ---- */

static bool is_same(struct principal a, struct principal b)
{
    struct limiter *l = limiter_new(1000, IDLE_MAX);
    struct limiter_item first = {0}, second = {0};
    bool refused;

    assert_true(limiter_hold(l, &a, 600, NOW, &first));
    refused = !limiter_hold(l, &b, 500, NOW, &second);
    limiter_drop(l, &first, NOW);
    limiter_drop(l, &second, NOW);
    limiter_free(l);
    return refused;
}

static void client_is_identified_by_strongest_credential(void **state)
{
    struct principal here = {.place = PLACE_IPV6, .address = {1, 2}, .port = 1}, next = here, far = here,
                     local = {.place = PLACE_UNIX, .uid = 0}, other = {.place = PLACE_UNIX, .uid = 1}, alice = here, alice_far = far;
    char name[201];

    (void)state;
    next.address[15] = 7;
    next.port = 2;
    far.address[7] = 7;
    assert_true(is_same(here, next));
    assert_false(is_same(here, far));
    assert_false(is_same(local, other));
    alice.certificate = alice_far.user = slice_of_text("alice");
    assert_false(is_same(alice, alice_far)); /* a certificate name is not a user name */
    alice.user = alice_far.user;
    assert_true(is_same(alice, alice_far));
    assert_false(is_same(alice, here));
    /* Every byte of a long name counts. */
    memset(name, 'n', 200);
    name[200] = 0;
    alice.user = slice_of_text(name);
    name[199] = 'm';
    alice_far.user = slice_of(mem_text(name), 200);
    name[199] = 'n';
    assert_false(is_same(alice, alice_far));
    assert_true(is_same(alice, alice));
    free((void *)(uintptr_t)alice_far.user.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(light_client_does_not_wait_for_heavy_client),
        cmocka_unit_test(dropped_item_is_skipped),
        cmocka_unit_test(service_differs_by_at_most_one_item_each),
        cmocka_unit_test(client_within_its_share_is_never_rejected),
        cmocka_unit_test(single_client_may_hold_all_memory),
        cmocka_unit_test(counted_resources_are_shared_like_memory),
        cmocka_unit_test(idle_clients_are_evicted),
        cmocka_unit_test(bucket_allows_burst_then_rate),
        cmocka_unit_test(buckets_are_independent),
        cmocka_unit_test(request_above_burst_passes_and_leaves_debt),
        cmocka_unit_test(client_has_one_heavy_write_at_a_time),
        cmocka_unit_test(forwarded_write_blocks_its_client_until_it_ends_or_is_lost),
        cmocka_unit_test(costly_write_causes_a_pause_only_while_others_write),
        cmocka_unit_test(work_of_a_write_takes_request_tokens),
        cmocka_unit_test(client_is_identified_by_strongest_credential),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
