/* SPDX-License-Identifier: Apache-2.0 */
/* A watcher that skips the revisions of other keys receives the same events as a plain read of the history. */
#include <stdio.h>

#include "common/rng.h"
#include "mvcc/counters.h"
#include "mvcc/store/lookahead.h"
#include "mvcc/watch/watch.h"
#include "tests/unit/mvcc_fixture.h"

#define LISTENERS 3

struct listener {
    struct watcher *watcher;
    struct mvcc_span span;
    mvcc_rev first_rev;
    uint64_t count, digest; /* of the events */
    bool pauses;
};

static struct {
    struct mvcc *store;
    struct watch_hub *hub;
    struct rng rng;
} t;

static unsigned draw(unsigned limit)
{
    return (unsigned)rng_below(&t.rng, limit);
}

static bool on_event(void *arg, const struct mvcc_event *e)
{
    struct listener *l = arg;

    l->count++;
    l->digest = (l->digest * 31 + (uint64_t)e->kv.mod_rev) * 31 + (uint64_t)e->sub;
    return !l->pauses || draw(50);
}

static bool on_history(const struct mvcc_event *e, void *arg)
{
    if (mvcc_span_contains(&((struct listener *)arg)->span, e->kv.key))
        on_event(arg, e);
    return true;
}

static void open_all(void)
{
    t.store = open_store(dir);
    t.hub = watch_hub_new(t.store, on_event);
}

static void close_all(void)
{
    watch_hub_free(t.hub);
    mvcc_close(t.store);
}

static void create_all(uint64_t seed)
{
    t.rng.state = seed;
    empty_dir(dir);
    open_all();
}

static void change(const char *key, bool deletes)
{
    const struct mvcc_span span = {.from = slice_of_text(key), .point = true};

    if (deletes)
        mvcc_delete(t.store, &span);
    else
        assert_int_equal(mvcc_put(t.store, span.from, slice_of_text("v"), 0), ST_OK);
}

static void write_repeatedly(const char *key, bool deletes, unsigned count)
{
    bool more;

    while (count--) {
        mvcc_begin(t.store, mvcc_applied_index(t.store) + 1, 1, 1);
        change(key, deletes);
        mvcc_end(t.store);
        assert_int_equal(watch_publish(t.hub, 10, &more), ST_OK);
    }
}

/* The key "a" gets a long version list, and the keys "b..." are many. */
static void write_random(void)
{
    char key[16];

    snprintf(key, sizeof key, "b%u", draw(200));
    mvcc_begin(t.store, mvcc_applied_index(t.store) + 1, 1, 1);
    if (!draw(5))
        change("a", !draw(4));
    change("other", false);
    if (!draw(8))
        change(key, !draw(3));
    mvcc_end(t.store);
}

static void listen_to(struct listener *l, const char *from, const char *end, mvcc_rev first_rev)
{
    *l = (struct listener){.span = mvcc_span_of(slice_of_text(from), slice_of_text(end)), .first_rev = first_rev};
    assert_int_equal(watch_add(t.hub, &l->span, first_rev, l, &l->watcher), ST_OK);
}

static bool step(unsigned max_events)
{
    bool is_unpublished, is_behind;

    assert_int_equal(watch_publish(t.hub, max_events, &is_unpublished), ST_OK);
    watch_look_ahead(t.hub, max_events);
    assert_int_equal(watch_catch_up(t.hub, max_events, &is_behind), ST_OK);
    return is_unpublished || is_behind;
}

static void assert_complete(struct listener *l)
{
    struct listener expected = {.span = l->span};

    l->pauses = false;
    watch_resume(t.hub, l->watcher);
    while (step(100))
        continue;
    assert_true(watch_is_synced(l->watcher));
    assert_int_equal(mvcc_history(t.store, l->first_rev, mvcc_revision(t.store), on_history, &expected), ST_OK);
    assert_int_equal(l->count, expected.count);
    assert_int_equal(l->digest, expected.digest);
}

static void run_listeners(mvcc_rev oldest_rev)
{
    static const char *const spans[][2] = {{"a", ""}, {"a", "c"}, {"b", "c"}, {"b1", "b2"}, {"b7", ""}, {"x", "y"}, {"a", "z"}};
    struct listener all[LISTENERS];
    unsigned count = 1 + draw(LISTENERS);

    for (unsigned i = 0; i < count; i++) {
        const char *const *span = spans[draw(sizeof spans / sizeof *spans)];
        listen_to(&all[i], span[0], span[1], oldest_rev + draw(1u << draw(12)));
        all[i].pauses = draw(2);
        if (draw(2))
            watch_split(all[i].watcher);
    }
    for (unsigned i = 0; i < 100; i++) {
        write_random();
        watch_resume(t.hub, all[draw(count)].watcher);
        step(1 + draw(30));
    }
    for (unsigned i = 0; i < count; i++) {
        assert_complete(&all[i]);
        watch_remove(t.hub, all[i].watcher);
    }
}

static void no_event_is_skipped(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        mvcc_rev oldest_rev = seed & 1 ? 1 : 1500;

        create_all(seed);
        for (unsigned i = 0; i < 20 * LOOKAHEAD_REVS_MAX; i++)
            write_random();
        while (step(1000))
            continue;
        if (oldest_rev > 1)
            compact_to(t.store, oldest_rev);
        if (seed & 2) {
            seal_all(t.store, "");
            close_all();
            open_all();
        }
        for (unsigned i = 0; i < 10; i++)
            run_listeners(oldest_rev);
        close_all();
    }
}

static void only_the_revisions_of_the_span_are_read_and_prefetched(void **state)
{
    struct mvcc_prefetch *f;
    struct listener l;

    (void)state;
    create_all(1);
    for (unsigned i = 0; i < 4; i++) {
        write_repeatedly("a", i & 1, 1);
        write_repeatedly("other", false, 500);
    }
    seal_all(t.store, "");
    listen_to(&l, "a", "b", 1);
    watch_look_ahead(t.hub, 100);
    f = watch_foresee(t.hub, 100);
    assert_int_equal(mvcc_prefetch_records(f), 4);
    mvcc_prefetch_free(f);
    mvcc_counters(t.store)->record_reads = 0;
    assert_false(step(100));
    assert_int_equal(mvcc_counters(t.store)->record_reads, 4);
    assert_complete(&l);
    close_all();
}

static void a_compaction_is_not_skipped(void **state)
{
    struct listener l;

    (void)state;
    create_all(1);
    write_repeatedly("a", false, 1);
    write_repeatedly("a", true, 1);
    write_repeatedly("other", false, 100);
    listen_to(&l, "a", "b", 1);
    compact_to(t.store, 50);
    step(100);
    assert_ptr_equal(watch_gone(t.hub), &l);
    close_all();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_event_is_skipped),
        cmocka_unit_test(only_the_revisions_of_the_span_are_read_and_prefetched),
        cmocka_unit_test(a_compaction_is_not_skipped),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
