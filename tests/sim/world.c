/* SPDX-License-Identifier: Apache-2.0 */
/* Time, events and the network. */
#include "tests/sim/world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/crc32c.h"
#include "common/mem.h"

struct message {
    unsigned to, from;
    uint64_t generation;
    size_t len;
    uint8_t bytes[];
};

struct world_event {
    int64_t at_ns;
    uint64_t sequence;
    const struct actor *owner;
    uint64_t epoch;
    world_event_fn fn; /* NULL: arg is a message, which any epoch of its owner receives */
    void *arg;
    uint64_t number;
};

void world_init(struct world *w, uint64_t seed)
{
    *w = (struct world){.rng = {seed}, .audit_rng = {seed * 0x2545f4914f6cdd1du + sim_audit_salt}};
    w->tick_ns = world_between(w, 20, 100) * NS_PER_MS;
    world_end_faults(w);
}

void world_fini(struct world *w)
{
    sim_totals.simulated_ms += (uint64_t)(w->now_ns / NS_PER_MS);
    sim_totals.digest += w->digest;
    for (size_t i = 0; i < w->count; i++)
        if (!w->heap[i].fn)
            free(w->heap[i].arg);
    free(w->heap);
}

void world_print(const struct world *w, const char *format, ...)
{
    va_list args;

    printf("%10.3f ms  ", (double)w->now_ns / NS_PER_MS);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    putchar('\n');
}

bool world_audits(struct world *w, unsigned of_thousand)
{
    return rng_below(&w->audit_rng, 1000) < of_thousand;
}

bool world_chance(struct world *w, unsigned of_thousand)
{
    return rng_below(&w->rng, 1000) < of_thousand;
}

const void *world_draw_row(struct world *w, const void *rows, size_t count, size_t row_bytes)
{
    const char *row = rows;
    unsigned sum = 0, at;

    for (size_t i = 0; i < count; i++)
        sum += *(const unsigned *)(const void *)(row + i * row_bytes);
    for (at = (unsigned)rng_below(&w->rng, sum); at >= *(const unsigned *)(const void *)row; row += row_bytes)
        at -= *(const unsigned *)(const void *)row;
    return row;
}

int64_t world_between(struct world *w, int64_t low, int64_t high)
{
    return low + (int64_t)rng_below(&w->rng, (uint64_t)(high - low) + 1);
}

/* ---- events: a binary heap ---- */

static bool is_before(const struct world_event *a, const struct world_event *b)
{
    return a->at_ns != b->at_ns ? a->at_ns < b->at_ns : a->sequence < b->sequence;
}

static void push(struct world *w, struct world_event e)
{
    size_t i = w->count++;

    w->heap = mem_grow(w->heap, &w->cap, w->count, sizeof *w->heap);
    e.sequence = w->sequence++;
    for (; i && is_before(&e, &w->heap[(i - 1) / 2]); i = (i - 1) / 2)
        w->heap[i] = w->heap[(i - 1) / 2];
    w->heap[i] = e;
}

static struct world_event pop(struct world *w)
{
    struct world_event first = w->heap[0], last = w->heap[--w->count];
    size_t i = 0;

    for (size_t child; (child = 2 * i + 1) < w->count; i = child) {
        child += child + 1 < w->count && is_before(&w->heap[child + 1], &w->heap[child]);
        if (!is_before(&w->heap[child], &last))
            break;
        w->heap[i] = w->heap[child];
    }
    w->heap[i] = last;
    return first;
}

void world_after(struct world *w, int64_t delay_ns, const struct actor *owner, world_event_fn fn, void *arg, uint64_t number)
{
    push(w, (struct world_event){w->now_ns + (delay_ns > 0 ? delay_ns : 0), 0, owner, owner->epoch, fn, arg, number});
}

void world_within(struct world *w, int64_t limit_ns, const struct actor *owner, world_event_fn fn, void *arg, uint64_t number)
{
    world_after(w, world_between(w, 0, limit_ns), owner, fn, arg, number);
}

static void deliver(struct world *w, struct message *m)
{
    w->digest += crc32c(m->to, m->bytes, m->len);
    if (w->nodes[m->to].is_up && m->generation == w->generation)
        w->deliver_fn(w->deliver_arg, m->to, m->from, slice_of(m->bytes, m->len));
    free(m);
}

void world_run(struct world *w, int64_t period_ns)
{
    int64_t until_ns = w->now_ns + period_ns;

    while (w->count && w->heap[0].at_ns <= until_ns) {
        struct world_event e = pop(w);
        w->now_ns = e.at_ns;
        w->digest = rng_next(&(struct rng){w->digest ^ (uint64_t)e.at_ns});
        if (e.owner->paused_until_ns > w->now_ns) {
            e.at_ns = e.owner->paused_until_ns;
            push(w, e);
        } else if (!e.fn) {
            deliver(w, e.arg);
        } else if (e.epoch == e.owner->epoch) {
            e.fn(e.arg, e.number);
        }
    }
    w->now_ns = until_ns;
}

void world_set_up(struct world *w, unsigned node, bool is_up)
{
    w->nodes[node] = (struct actor){.epoch = w->nodes[node].epoch + 1, .is_up = is_up};
}

bool world_is_awake(const struct world *w, unsigned node)
{
    return w->nodes[node].is_up && w->nodes[node].paused_until_ns <= w->now_ns;
}

/* ---- the network ---- */

void world_post(struct world *w, int64_t delay_ns, unsigned from, unsigned to, struct slice frame)
{
    struct message *m = mem_alloc(sizeof *m + frame.len);

    *m = (struct message){to, from, w->generation, frame.len};
    if (frame.len)
        memcpy(m->bytes, frame.data, frame.len);
    world_after(w, delay_ns, &w->nodes[to], NULL, m, 0);
}

void world_send(struct world *w, unsigned from, unsigned to, struct slice frame)
{
    if (w->cut[from][to] && world_chance(w, 500)) /* the sender notices */
        world_post(w, 0, to, from, slice_of(NULL, 0));
    if (w->cut[from][to] || world_chance(w, w->loss))
        return;
    if (world_chance(w, w->late))
        world_post(w, world_between(w, 0, w->late_ns), from, to, frame);
    for (unsigned copies = 1 + world_chance(w, w->repeat); copies; copies--) {
        int64_t most = world_chance(w, 50) ? w->delay_tail_ns : w->delay_ns;
        world_post(w, world_between(w, most / 10, most), from, to, frame);
    }
}

void world_drop_messages(struct world *w)
{
    w->generation++;
}

bool world_connects(const struct world *w, unsigned a, unsigned b)
{
    return !w->cut[a][b] && !w->cut[b][a];
}

void world_refuse(struct world *w, unsigned node, unsigned nodes)
{
    for (unsigned i = 0; i < nodes; i++)
        if (i != node && world_connects(w, i, node))
            world_post(w, world_between(w, w->delay_ns, 3 * w->delay_ns), node, i, slice_of(NULL, 0));
}

void world_end_faults(struct world *w)
{
    world_heal(w);
    w->loss = w->repeat = w->late = 0;
    w->delay_ns = w->delay_tail_ns = w->tick_ns / 20;
}

void world_heal(struct world *w)
{
    memset(w->cut, 0, sizeof w->cut);
}

void world_separate(struct world *w, unsigned a, unsigned nodes)
{
    unsigned b = (unsigned)rng_below(&w->rng, nodes);

    world_heal(w);
    switch (rng_below(&w->rng, 7)) {
    case 0: /* one alone */
        for (unsigned i = 0; i < nodes; i++)
            if (i != a)
                w->cut[a][i] = w->cut[i][a] = true;
        break;
    case 1: /* one that speaks and does not hear */
        for (unsigned i = 0; i < nodes; i++)
            w->cut[i][a] = i != a;
        break;
    case 2: /* one that hears and does not speak */
        for (unsigned i = 0; i < nodes; i++)
            w->cut[a][i] = i != a;
        break;
    case 3: /* one pair */
        w->cut[a][b] = w->cut[b][a] = a != b;
        break;
    case 4: /* nobody reaches anybody but one, and that one all of them */
        for (unsigned i = 0; i < nodes; i++)
            for (unsigned k = 0; k < nodes; k++)
                w->cut[i][k] = i != k && i != b && k != b;
        break;
    case 5: /* a chain that begins with one */
        for (unsigned i = 0; i < nodes; i++)
            for (unsigned k = 0; k < nodes; k++)
                w->cut[i][k] = labs((long)((i + nodes - a) % nodes) - (long)((k + nodes - a) % nodes)) > 1;
        break;
    default: /* any set of directions */
        for (unsigned i = 0; i < nodes; i++)
            for (unsigned k = 0; k < nodes; k++)
                w->cut[i][k] = i != k && world_chance(w, 300);
        break;
    }
}
