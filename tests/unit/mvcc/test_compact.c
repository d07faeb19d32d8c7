/* SPDX-License-Identifier: Apache-2.0 */
/* Compaction removes old revisions from the index, from flushes and from rewritten segments, without changing any valid read. */
#include <glob.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/mem.h"
#include "mvcc/segment/dead_set.h"
#include "mvcc/segment/inspect.h"
#include "mvcc/store/internal.h"
#include "mvcc/transfer.h"
#include "tests/unit/mvcc_samples.h"

#define QUESTIONS 3 /* after each step */

/* A store that discards compacted revisions, and a reference store that only records the compact revision. */
struct pair {
    struct model m;
    struct rng rng;
    struct mvcc *store, *whole;
    struct mvcc_seal *seal;
    struct mvcc_rewrite *rewrite;
    unsigned rewritten;
};

static void write_state(const struct mvcc *s, char ret_text[32])
{
    snprintf(ret_text, 32, "%lld", (long long)mvcc_compact_revision(s));
}

static struct mvcc *reopen(struct mvcc *s)
{
    mvcc_close(s);
    return open_compacted();
}

static void step_flush(struct pair *p)
{
    struct error error = {0};
    uint64_t index, term;
    char state[32];

    if (!p->seal) {
        write_state(p->store, state);
        p->seal = mvcc_seal_begin(p->store, slice_of_text(state));
        return;
    }
    assert_int_equal(mvcc_seal_write(p->seal, &error), ST_OK);
    assert_int_equal(mvcc_seal_end(p->store, p->seal, &index, &term, &error), ST_OK);
    p->seal = NULL;
}

static void step_rewrite(struct pair *p)
{
    struct error error = {0};
    bool is_whole = false;

    if (!p->rewrite) {
        p->rewrite = mvcc_rewrite_begin(p->store);
        assert_null(mvcc_rewrite_begin(p->store));
        return;
    }
    for (uint64_t slices = rng_below(&p->rng, 50); slices && !is_whole; slices--)
        if (mvcc_rewrite_write(p->rewrite, &is_whole, &error) != ST_OK)
            fail_msg("%s", error.text);
    if (!is_whole && rng_below(&p->rng, 2)) /* abandon the rewrite halfway */
        return;
    if (rng_below(&p->rng, 4) == 0) { /* crash before the result is in use: old and new files both exist */
        if (p->seal)
            step_flush(p);
        p->store = reopen(p->store);
        p->rewrite = NULL;
        return;
    }
    mvcc_rewrite_end(p->store, p->rewrite);
    mvcc_rewrite_free(p->rewrite);
    p->rewrite = NULL;
    p->rewritten += is_whole;
}

static void step(struct pair *p)
{
    struct model *m = &p->m;

    switch (rng_below(&p->rng, 12)) {
    case 0:
        model_compact(m, m->revision - (mvcc_rev)rng_below(&p->rng, 30) + (mvcc_rev)rng_below(&p->rng, 3));
        break;
    case 1:
    case 2:
    case 3:
        mvcc_trim(p->store, 1 + (unsigned)rng_below(&p->rng, 40));
        break;
    case 4:
    case 5:
        step_flush(p);
        break;
    case 6:
    case 7:
        step_rewrite(p);
        break;
    case 8:
        if (!p->seal && !p->rewrite && rng_below(&p->rng, 4) == 0)
            p->store = reopen(p->store);
        break;
    default:
        model_draw(m, &p->rng);
    }
    model_feed(m, p->store);
    if (p->whole)
        model_feed(m, p->whole);
}

static void compare(struct pair *p)
{
    mvcc_rev lowest = p->m.compact ? p->m.compact : 1;
    mvcc_rev rev = lowest + (mvcc_rev)rng_below(&p->rng, (uint64_t)(p->m.revision - lowest) + 1);
    uint32_t hash = 0, expected = 1;

    model_compare(&p->m, p->store, &p->rng, QUESTIONS);
    assert_int_equal(mvcc_hash(p->whole, rev, &expected), ST_OK);
    assert_int_equal(mvcc_hash(p->store, rev, &hash), ST_OK);
    assert_int_equal(hash, expected);
}

static void pair_open(struct pair *p, uint64_t seed)
{
    empty_dir(dir);
    empty_dir(copy);
    *p = (struct pair){.rng = {.state = seed}};
    model_init(&p->m);
    p->store = open_store(dir);
    p->whole = open_store(copy);
}

/* In the group of the old formats, the store starts from recorded segments, which its rewrites then convert. */
static void pair_open_for_steps(struct pair *p, uint64_t seed)
{
    pair_open(p, seed);
    if (uses_old_formats) {
        model_fini(&p->m);
        sample_unpack(seed % 2 ? "deltas" : "compacted-deltas", &p->m);
        p->store = reopen(p->store);
        model_feed(&p->m, p->whole);
    }
    p->m.has_hot_keys = seed % 3;
}

static void pair_close(struct pair *p)
{
    mvcc_close(p->store);
    mvcc_close(p->whole);
    model_fini(&p->m);
}

static void on_found(void *arg, bool is_harmless, const char *text)
{
    (void)arg;
    (void)is_harmless;
    fail_msg("%s", text);
}

static void on_read(void *arg, uint64_t done, uint64_t whole)
{
    (void)arg;
    assert_true(done <= whole);
}

static void compact_all(struct mvcc *s)
{
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_int_equal(mvcc_compact(s, mvcc_revision(s)), ST_OK);
    mvcc_end(s);
}

/* Checks that all compacted data is eventually removed, and that intermediate states do not count as corruption. */
static void check_all_reclaimed(struct pair *p)
{
    const struct mvcc_inspector inspector = {.found_fn = on_found, .read_fn = on_read};
    struct mvcc *s;

    if (p->seal)
        step_flush(p);
    s = p->store = p->rewrite ? reopen(p->store) : p->store;
    p->rewrite = NULL;
    for (size_t i = 0; i < s->segments.count; i++)
        segment_rest(s->segments.list[i]); /* libtdb opens a file only once per process */
    assert_int_equal(mvcc_inspect(dir, &inspector, NULL), ST_OK);
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_int_equal(mvcc_put(s, slice_of_text("one"), slice_of_text("more"), 0), ST_OK);
    mvcc_delete(s, &(struct mvcc_span){.open = true});
    mvcc_end(s);
    compact_all(s);
    while (mvcc_trim(s, 2) || mvcc_has_to_trim(s))
        continue;
    assert_null(LIST_FIRST(&s->chains.keys));
}

/*
 * Each step is a write, a compaction, a flush, a restart or the like, followed by the reads of compare(). For a long run, set
 * RAFTFS_OPERATIONS to the total number of steps and reads, and RAFTFS_SEED to the first seed.
 */
static void compaction_changes_no_valid_read(void **state)
{
    const char *asked = getenv("RAFTFS_OPERATIONS"), *first = getenv("RAFTFS_SEED");
    uint64_t steps = asked ? strtoull(asked, NULL, 10) / (1 + QUESTIONS) : 4200, done = 0;
    uint64_t seed = first ? strtoull(first, NULL, 10) : 1;
    unsigned rewritten = 0;

    (void)state;
    for (; done < steps; seed++) {
        struct pair p;
        pair_open_for_steps(&p, seed);
        for (unsigned i = 0; i < 700; i++, done++) {
            step(&p);
            compare(&p);
        }
        rewritten += p.rewritten;
        check_all_reclaimed(&p);
        pair_close(&p);
    }
    print_message("%" PRIu64 " operations and %u rewrites, up to seed %" PRIu64 "\n", done * (1 + QUESTIONS), rewritten, seed - 1);
    assert_true(rewritten > done / 200); /* about half of the average */
}

/* Copies the store in batches, with writes and compactions between them. Some streams are interrupted and resumed. */
static void copy_store(struct pair *p, struct mvcc_import_end *end)
{
    struct mvcc_options o = {.dir = copy, .memtable_bytes = 1000, .seal_entries = 20, .step_bytes = 1, .no_sync = true};
    struct mvcc_hold hold = {0};
    struct mvcc_position at = {0};
    struct mvcc_import *import;
    struct error error = {0};
    struct buf b = {0};

    assert_int_equal(mvcc_import_open(&o, &import, &error), ST_OK);
    do {
        if (!hold.is_held || rng_below(&p->rng, 10) == 0) {
            at = mvcc_export_begin(p->store, mvcc_import_rewind(import));
            mvcc_hold(p->store, &hold, mvcc_base(p->store));
        }
        end->revision = mvcc_revision(p->store);
        buf_clear(&b);
        assert_int_equal(mvcc_export(p->store, &at, end->revision, 1 + rng_below(&p->rng, 3000), 1 + (unsigned)rng_below(&p->rng, 20), &b),
                         ST_OK);
        if (mvcc_import_add(import, buf_slice(&b), &error) != ST_OK)
            fail_msg("%s", error.text);
        if (at.main <= end->revision) {
            step(p);
            if (rng_below(&p->rng, 20) == 0) { /* a reconnect, which releases the holds */
                mvcc_import_free(import);
                assert_int_equal(mvcc_import_open(&o, &import, &error), ST_OK);
                mvcc_release(&hold);
                for (unsigned i = 0; i < 50; i++) /* may compact the next revisions to copy */
                    step(p);
            }
        }
    } while (!hold.is_held || at.main <= end->revision);
    mvcc_release(&hold);
    assert_int_equal(mvcc_import_finish(import, end, &error), ST_OK);
    mvcc_import_free(import);
    buf_fini(&b);
}

static void a_copy_of_a_compacted_store_is_the_same(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct pair p;
        struct mvcc_import_end end = {.applied_term = 1, .state = slice_of_text("")};
        uint32_t hash, expected;
        struct mvcc *got;
        pair_open_for_steps(&p, seed);
        for (unsigned i = 0; i < 300; i++)
            step(&p);
        mvcc_close(p.whole);
        empty_dir(copy);
        p.whole = NULL;
        copy_store(&p, &end);
        got = open_store(copy);
        mvcc_set_compacted(got, mvcc_compact_revision(p.store));
        assert_int_equal(mvcc_hash(p.store, end.revision, &expected), ST_OK);
        assert_int_equal(mvcc_hash(got, 0, &hash), ST_OK);
        assert_int_equal(hash, expected);
        while (mvcc_trim(got, 3))
            ;
        assert_int_equal(mvcc_hash(got, 0, &hash), ST_OK);
        assert_int_equal(hash, expected);
        model_compare(&p.m, got, &p.rng, 100);
        mvcc_close(got);
        pair_close(&p);
    }
}

/* The first part of the copy comes from a compacted store, and the rest from a store that is not compacted yet. */
static void an_incomplete_copy_is_not_resumed(void **state)
{
    struct mvcc_options o = {.dir = copy, .memtable_bytes = 1000, .seal_entries = 20, .step_bytes = 1, .no_sync = true};
    struct mvcc_import_end end = {.applied_term = 1, .state = slice_of_text("")};
    struct mvcc_position at;
    struct mvcc_import *import;
    struct error error = {0};
    uint32_t hash, expected;
    struct buf b = {0};
    struct pair p;

    (void)state;
    pair_open(&p, 5);
    for (unsigned i = 0; i < 200; i++)
        model_draw(&p.m, &p.rng);
    model_feed(&p.m, p.whole);
    model_compact(&p.m, p.m.revision);
    model_feed(&p.m, p.store);
    while (mvcc_trim(p.store, 100))
        ;
    end.revision = p.m.revision;
    assert_int_equal(mvcc_hash(p.whole, 0, &expected), ST_OK);
    empty_dir(copy); /* the other copy is in memory */
    assert_int_equal(mvcc_import_open(&o, &import, &error), ST_OK);
    at = mvcc_export_begin(p.store, mvcc_import_rewind(import));
    assert_int_equal(mvcc_export(p.store, &at, end.revision, 500, UINT32_MAX, &b), ST_OK);
    assert_int_equal(mvcc_import_add(import, buf_slice(&b), &error), ST_OK);
    buf_clear(&b);
    at = mvcc_export_begin(p.whole, mvcc_import_rewind(import));
    assert_int_equal(mvcc_export(p.whole, &at, end.revision, SIZE_MAX, UINT32_MAX, &b), ST_OK);
    assert_int_equal(mvcc_import_add(import, buf_slice(&b), &error), ST_OK);
    assert_int_equal(mvcc_import_finish(import, &end, &error), ST_OK);
    mvcc_import_free(import);
    buf_fini(&b);
    mvcc_close(p.whole);
    p.whole = open_store(copy);
    assert_int_equal(mvcc_hash(p.whole, 0, &hash), ST_OK);
    assert_int_equal(hash, expected);
    pair_close(&p);
}

/* The store was compacted after its snapshot was announced. The snapshot's state lacks the compaction, and the log entry arrives later. */
static void compacted_revisions_are_rejected_before_the_log_entry_arrives(void **state)
{
    struct mvcc_query q = {.span = mvcc_span_of(slice_of_text("a"), slice_of("", 1)), .rev = 2, .count_only = true};
    struct mvcc_import_end end = {.applied_term = 1, .state = slice_of_text("")};
    struct mvcc_range_result result;
    struct mvcc_kv kv;
    struct mvcc *got;
    struct pair p;

    (void)state;
    pair_open(&p, 4);
    for (unsigned i = 0; i < 100; i++)
        model_draw(&p.m, &p.rng);
    model_compact(&p.m, p.m.revision);
    model_feed(&p.m, p.store);
    while (mvcc_trim(p.store, 100))
        ;
    mvcc_close(p.whole);
    p.whole = NULL;
    empty_dir(copy);
    copy_store(&p, &end);
    got = open_store(copy);
    assert_int_equal(mvcc_compact_revision(got), -1);
    assert_int_equal(mvcc_range(got, &q, NULL, NULL, &result), ST_COMPACTED);
    assert_int_equal(mvcc_get(got, slice_of_text("a"), 2, false, &kv), ST_COMPACTED);
    mvcc_close(got);
    pair_close(&p);
}

/* Opens a store with many segments that contain mostly dead records. */
static void open_with_waste(struct pair *p, uint64_t seed)
{
    pair_open(p, seed);
    for (unsigned round = 0; round < 40; round++) {
        for (unsigned i = 0; i < 30; i++)
            model_draw(&p->m, &p->rng);
        model_feed(&p->m, p->store);
        seal_all(p->store, "");
    }
    model_compact(&p->m, p->m.revision);
    model_feed(&p->m, p->store);
    while (mvcc_trim(p->store, 7))
        ;
    seal_all(p->store, "");
}

/* Checks that all uncompacted revisions are readable, also after a restart, and closes the store. */
static void verify_and_close(struct pair *p)
{
    model_compare(&p->m, p->store, &p->rng, 100);
    p->store = reopen(p->store);
    mvcc_set_compacted(p->store, p->m.compact);
    model_compare(&p->m, p->store, &p->rng, 100);
    pair_close(p);
}

static void dead_records_are_removed_from_disk(void **state)
{
    struct mvcc_stats stats;
    struct pair p;
    struct mvcc_rewrite *r;
    struct error error = {0};

    (void)state;
    open_with_waste(&p, 3);
    while ((r = mvcc_rewrite_begin(p.store))) {
        for (bool is_whole = false; !is_whole;)
            assert_int_equal(mvcc_rewrite_write(r, &is_whole, &error), ST_OK);
        mvcc_rewrite_end(p.store, r);
        mvcc_rewrite_free(r);
    }
    mvcc_get_stats(p.store, &stats);
    assert_in_range(stats.segments, 1, 3);
    assert_in_range(stats.revisions, stats.keys, stats.keys + MODEL_OPS_MAX);
    verify_and_close(&p);
}

/* The owner retries a failed rewrite, so the files of its attempts would add up. */
static void a_failed_rewrite_leaves_no_file(void **state)
{
    char pattern[sizeof dir + 8];
    struct mvcc_rewrite *r;
    bool is_whole = false;
    enum status st = ST_OK;
    struct rlimit usual;
    struct pair p;
    glob_t found;

    (void)state;
    open_with_waste(&p, 3);
    r = mvcc_rewrite_begin(p.store);
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){1, usual.rlim_max}), 0);
    while (st == ST_OK && !is_whole)
        st = mvcc_rewrite_write(r, &is_whole, NULL);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_int_equal(st, ST_IO);
    mvcc_rewrite_end(p.store, r);
    mvcc_rewrite_free(r);
    snprintf(pattern, sizeof pattern, "%s/*.tmp", dir);
    assert_int_equal(glob(pattern, 0, NULL, &found), GLOB_NOMATCH);
    verify_and_close(&p);
}

/* However large a rewrite is, a flush or a prefetch waits for only one batch of it. */
static void flushes_proceed_during_a_rewrite(void **state)
{
    struct error error = {0};
    struct mvcc_rewrite *r;
    bool is_whole = false;
    unsigned sealed = 0;
    struct pair p;

    (void)state;
    open_with_waste(&p, 6);
    r = mvcc_rewrite_begin(p.store);
    assert_non_null(r);
    for (;;) {
        assert_int_equal(mvcc_rewrite_write(r, &is_whole, &error), ST_OK);
        if (is_whole)
            break;
        model_draw(&p.m, &p.rng);
        model_feed(&p.m, p.store);
        seal_all(p.store, "");
        sealed++;
    }
    assert_true(sealed > 20);
    mvcc_rewrite_end(p.store, r);
    mvcc_rewrite_free(r);
    verify_and_close(&p);
}

/* The few live records of these segments may hold nearly all of their bytes, which together would exceed the file size limit. */
static void an_oversized_rewrite_produces_several_segments(void **state)
{
    struct mvcc_stats before, after;
    struct error error = {0};
    struct mvcc_rewrite *r;
    bool is_whole = false;
    struct pair p;

    (void)state;
    open_with_waste(&p, 4);
    mvcc_get_stats(p.store, &before);
    for (unsigned i = 1; i <= 8; i++)
        assert_int_equal(truncate(name_of(dir, i, ".tdb"), 1 << 30), 0); /* a sparse file */
    p.store = reopen(p.store);
    mvcc_set_compacted(p.store, p.m.compact);
    while (mvcc_trim(p.store, UINT32_MAX))
        continue;
    r = mvcc_rewrite_begin(p.store);
    assert_non_null(r);
    while (!is_whole)
        assert_int_equal(mvcc_rewrite_write(r, &is_whole, &error), ST_OK);
    mvcc_rewrite_end(p.store, r);
    mvcc_rewrite_free(r);
    mvcc_get_stats(p.store, &after);
    assert_int_equal(after.segments, before.segments - 1);
    verify_and_close(&p);
}

/* A third of a segment is dead. The segment is not rewritten if there is no free space for the result. */
static void rewrite_threshold_depends_on_free_space(struct mvcc *s)
{
    struct mvcc_rewrite *r;

    assert_null(mvcc_rewrite_begin(s));
    mvcc_set_room(s, 1, true);
    assert_null(mvcc_rewrite_begin(s));
    mvcc_set_room(s, UINT64_MAX, true);
    r = mvcc_rewrite_begin(s);
    assert_non_null(r);
    mvcc_rewrite_end(s, r);
    mvcc_rewrite_free(r);
    mvcc_set_room(s, UINT64_MAX, false);
}

/* Two thirds of the records are live, but nearly all bytes are dead. */
static void dead_records_are_weighed_by_size(void **state)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .no_sync = true};
    struct mvcc_weighing *w;
    struct mvcc_rewrite *r;
    struct mvcc_stats stats;
    bool is_whole = false;
    struct mvcc *s;

    (void)state;
    sample_load("overwritten", NULL);
    assert_int_equal(mvcc_open(&o, &s, NULL), ST_OK);
    compact_all(s);
    while (mvcc_trim(s, UINT32_MAX))
        continue;
    for (unsigned i = 2; i < 4; i++) { /* until a checkpoint contains the compaction and none contains the first segment */
        mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
        assert_int_equal(mvcc_put(s, slice_of_text("last"), slice_of_text("v"), 0), ST_OK);
        mvcc_end(s);
        seal_all(s, "");
    }
    rewrite_threshold_depends_on_free_space(s);
    assert_null(mvcc_rewrite_begin(s)); /* by record count the rewrite can wait, but the dead records may be the large ones */
    w = mvcc_weigh_begin(s);
    assert_non_null(w);
    while (!mvcc_weigh(w))
        continue;
    mvcc_weigh_end(s, w);
    assert_null(mvcc_weigh_begin(s));
    r = mvcc_rewrite_begin(s);
    assert_non_null(r);
    while (!is_whole)
        assert_int_equal(mvcc_rewrite_write(r, &is_whole, NULL), ST_OK);
    mvcc_rewrite_end(s, r);
    mvcc_rewrite_free(r);
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.disk_bytes, LONG_VALUE_BYTES, 3 * LONG_VALUE_BYTES);
    mvcc_close(s);
}

static void a_sample_has_no_duplicates_and_covers_all_parts(void **state)
{
    enum { ALL = 12345, SOME = 1000 };
    struct mvcc_position *out = mem_alloc(ALL * sizeof *out);
    uint8_t *met = mem_zero(ALL);
    struct dead_set d = {0};

    (void)state;
    assert_int_equal(dead_set_sample(&d, SOME, out), 0);
    for (int64_t i = 0; i < ALL; i++)
        dead_set_add(&d, i, 0);
    for (unsigned is_sorted = 0; is_sorted < 2; is_sorted++) {
        size_t low = 0;
        memset(met, 0, ALL);
        assert_int_equal(dead_set_sample(&d, SOME, out), SOME);
        for (size_t i = 0; i < SOME; i++) {
            assert_int_equal(met[out[i].main]++, 0);
            low += out[i].main < ALL / 4;
        }
        assert_in_range(low, SOME / 5, SOME / 3);
        assert_int_equal(dead_set_sample(&d, SIZE_MAX, out), ALL);
        dead_set_sort(&d);
    }
    dead_set_fini(&d);
    free(met);
    free(out);
}

/* Position i is in the set unless i is a multiple of 3. The last ones share one revision. */
static struct mvcc_position dead_position(int64_t i)
{
    return i < 50000 ? (struct mvcc_position){2 + i / 7 * (i / 7), i % 7} : (struct mvcc_position){INT64_MAX - 1, i};
}

static void a_large_dead_set_survives_splitting_joining_and_sorting(void **state)
{
    enum { ALL = 90000, STRIDE = 7919 };
    struct dead_set d = {0}, lower = {0};

    (void)state;
    for (int64_t k = 0; k < ALL; k++) {
        int64_t i = k * STRIDE % ALL;
        if (i % 3)
            dead_set_add(&d, dead_position(i).main, dead_position(i).sub);
    }
    dead_set_split(&d, dead_position(21000).main, &lower);
    assert_int_equal(lower.count, 14000);
    dead_set_move(&lower, &d);
    dead_set_sort(&d);
    assert_int_equal(d.count, ALL / 3 * 2);
    for (int64_t i = 0; i < ALL + 3; i++)
        assert_int_equal(dead_set_has(&d, dead_position(i).main, dead_position(i).sub), i < ALL && i % 3);
    dead_set_fini(&d);
}

static bool count_event(const struct mvcc_event *e, void *arg)
{
    (void)e;
    ++*(unsigned *)arg;
    return true;
}

/* A watch from the compact revision receives all changes of that revision, also after a restart and after a rewrite. */
static void all_changes_of_the_compact_revision_stay(void **state)
{
    const struct slice key = slice_of_text("k"), value = slice_of_text("v");
    struct error error = {0};
    struct mvcc_rewrite *r;
    enum { TIMES = 20 };
    struct mvcc *s;
    mvcc_rev last;
    unsigned told = 0, rewrites = 0;
    bool is_whole;

    (void)state;
    empty_dir(dir);
    s = open_store(dir);
    for (uint64_t i = 1; i <= TIMES; i++) {
        mvcc_begin(s, i, 1, 1);
        assert_int_equal(mvcc_put(s, key, value, 0), ST_OK);
        if (i == TIMES) {
            assert_int_equal(mvcc_delete(s, &(struct mvcc_span){.from = key, .point = true}), 1);
            assert_int_equal(mvcc_put(s, key, value, 0), ST_OK);
        }
        mvcc_end(s);
    }
    last = mvcc_revision(s);
    compact_all(s);
    seal_all(s, "");
    for (uint64_t i = TIMES + 2; i < TIMES + 4; i++) {
        while (mvcc_trim(s, UINT32_MAX))
            continue;
        mvcc_begin(s, i, 1, 1);
        assert_int_equal(mvcc_put(s, slice_of_text("last"), value, 0), ST_OK);
        mvcc_end(s);
        seal_all(s, "");
    }
    for (int times = 0; times < 2; times++) {
        for (; (r = mvcc_rewrite_begin(s)); rewrites++) {
            for (is_whole = false; !is_whole;)
                assert_int_equal(mvcc_rewrite_write(r, &is_whole, &error), ST_OK);
            mvcc_rewrite_end(s, r);
            mvcc_rewrite_free(r);
        }
        mvcc_close(s);
        s = open_store(dir);
        mvcc_set_compacted(s, last);
        while (mvcc_trim(s, UINT32_MAX))
            continue;
    }
    assert_int_equal(mvcc_history_from(s, last, 0, last, count_event, &told), ST_OK);
    assert_int_equal(told, 3);
    assert_true(rewrites);
    mvcc_close(s);
}

static void put_one(struct mvcc *s)
{
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_int_equal(mvcc_put(s, slice_of_text("k"), slice_of_text("v"), 0), ST_OK);
    mvcc_end(s);
}

/* A reader holds the checkpoint's compact revision, so a second compaction trims up to it. A crash then undoes only the second one. */
static void a_crash_keeps_the_changes_of_the_checkpointed_compact_revision(void **state)
{
    struct mvcc_hold hold = {0};
    struct mvcc_rewrite *r;
    uint32_t hash, expected;
    unsigned events = 0;
    char text[32];
    struct mvcc *s;
    mvcc_rev first;

    (void)state;
    empty_dir(dir);
    s = open_store(dir);
    for (unsigned i = 0; i < 20; i++)
        put_one(s);
    seal_all(s, "");
    compact_all(s);
    first = mvcc_compact_revision(s);
    put_one(s);
    write_state(s, text);
    seal_all(s, text);
    assert_int_equal(mvcc_hash(s, 0, &expected), ST_OK);

    mvcc_hold(s, &hold, first);
    compact_all(s);
    while (mvcc_trim(s, UINT32_MAX))
        continue;
    while ((r = mvcc_rewrite_begin(s))) {
        for (bool is_whole = false; !is_whole;)
            assert_int_equal(mvcc_rewrite_write(r, &is_whole, NULL), ST_OK);
        mvcc_rewrite_end(s, r);
        mvcc_rewrite_free(r);
    }
    s = reopen(s);
    assert_int_equal(mvcc_compact_revision(s), first);
    assert_int_equal(mvcc_history_from(s, first, 0, first, count_event, &events), ST_OK);
    assert_int_equal(events, 1);
    assert_int_equal(mvcc_hash(s, 0, &hash), ST_OK);
    assert_int_equal(hash, expected);
    mvcc_close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_changes_of_the_compact_revision_stay),
        cmocka_unit_test(a_crash_keeps_the_changes_of_the_checkpointed_compact_revision),
        cmocka_unit_test(an_incomplete_copy_is_not_resumed),
        cmocka_unit_test(compacted_revisions_are_rejected_before_the_log_entry_arrives),
        cmocka_unit_test(dead_records_are_removed_from_disk),
        cmocka_unit_test(a_failed_rewrite_leaves_no_file),
        cmocka_unit_test(flushes_proceed_during_a_rewrite),
        cmocka_unit_test(a_sample_has_no_duplicates_and_covers_all_parts),
        cmocka_unit_test(a_large_dead_set_survives_splitting_joining_and_sorting),
        cmocka_unit_test(an_oversized_rewrite_produces_several_segments),
    };
    const struct CMUnitTest readers[] = {
        cmocka_unit_test(compaction_changes_no_valid_read),
        cmocka_unit_test(a_copy_of_a_compacted_store_is_the_same),
        cmocka_unit_test(dead_records_are_weighed_by_size),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down) + RUN_IN_EACH_FORMAT(readers);
}
