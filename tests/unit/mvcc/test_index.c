/* SPDX-License-Identifier: Apache-2.0 */
/* The key index against a table model, while keys and old versions are removed. */
#include <stdio.h>
#include <stdlib.h>

#include "common/rng.h"
#include "mvcc/index/index.h"
#include "tests/unit/check.h"

#define CACHE_BITS 8
#define KEYS 3000
#define REVISIONS 12000

struct change {
    int64_t main, create_rev, number;
    bool tombstone;
};

struct row {
    struct change list[64];
    unsigned count;
};

static struct slice key_of(unsigned i, char room[16])
{
    return slice_of(room, (size_t)snprintf(room, 16, "%u/%u", i % 7, i));
}

static const struct change *row_at(const struct row *r, int64_t rev)
{
    const struct change *found = NULL;

    for (unsigned i = 0; i < r->count; i++)
        if (r->list[i].main <= rev)
            found = &r->list[i];
    return found && !found->tombstone ? found : NULL;
}

/* Puts a key, or deletes it every third time, if the table has a free row. */
static void change(struct index *x, struct row *r, struct slice key, int64_t main, struct rng *rng)
{
    const struct change *old = row_at(r, main);
    bool tombstone = old && rng_below(rng, 3) == 0;
    struct change *c = &r->list[r->count];

    if (r->count == sizeof r->list / sizeof *r->list)
        return;
    *c = (struct change){main, old ? old->create_rev : main, old ? old->number + 1 : 1, tombstone};
    r->count++;
    index_add(x, key, main, 0, tombstone);
}

static void compare(const struct index *x, const struct row *rows, int64_t base, int64_t now, struct rng *rng)
{
    int64_t alive = 0;

    for (unsigned i = 0; i < KEYS; i++) {
        char room[16];
        const struct keyindex *k = index_find(x, key_of(i, room));
        for (unsigned n = 0; n < 3; n++) {
            int64_t rev = n ? base + 1 + (int64_t)rng_below(rng, (uint64_t)(now - base)) : now;
            const struct change *c = row_at(&rows[i], rev);
            struct version v = {0};
            struct generation g = {0};
            assert_true(!c == !(k && keyindex_at(k, rev, &v, &g)));
            assert_true(!c || (v.main == c->main && g.create_rev == c->create_rev && g.number == c->number));
            alive += !n && c;
        }
    }
    assert_int_equal(index_alive(x), alive);
}

/* Checks the order of the keys in both directions, and the rank of a key. */
static void check_order(const struct index *x)
{
    struct cursor c = index_seek(x, slice_of(NULL, 0));
    const struct keyindex *k, *last = NULL;
    int64_t alive = 0, count = 0;
    struct scan back;

    for (; (k = cursor_key(&c)); cursor_next(&c)) {
        assert_true(!last || slice_compare(keyindex_key(last), keyindex_key(k)) < 0);
        assert_int_equal(index_rank(x, keyindex_key(k)), alive);
        assert_ptr_equal(index_find(x, keyindex_key(k)), k);
        alive += keyindex_is_alive(k);
        count++;
        last = k;
    }
    for (k = scan_before(&back, x, 1, NULL); k; k = scan_previous(&back)) /* no key was deleted before revision 1 */
        count--;
    assert_int_equal(count, 0);
}

static void count_one(void *arg, int64_t main, int64_t sub)
{
    (void)main;
    (void)sub;
    ++*(int64_t *)arg;
}

static void trimming_changes_no_valid_lookup(void **state)
{
    struct row *rows = calloc(KEYS, sizeof *rows);
    struct buf next = {0};

    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct rng rng = {.state = seed};
        struct index *x = index_new(CACHE_BITS);
        int64_t base = 1, trimmed = 0, added = 0;
        index_on_forget(x, count_one, &trimmed);
        for (unsigned i = 0; i < KEYS; i++)
            rows[i].count = 0;
        for (int64_t main = 2; main < REVISIONS; main++) {
            unsigned i = (unsigned)rng_below(&rng, KEYS);
            char room[16];
            change(x, &rows[i], key_of(i, room), main, &rng);
            if (rng_below(&rng, 2000))
                continue;
            base = base + (int64_t)rng_below(&rng, (uint64_t)(main - base));
            buf_clear(&next);
            while (!index_trim(x, buf_slice(&next), base, base, 1 + (unsigned)rng_below(&rng, 700), &next))
                compare(x, rows, base, main, &rng);
            buf_clear(&next);
            while (!index_pack(x, &next, 700))
                check_order(x);
            compare(x, rows, base, main, &rng);
            check_order(x);
        }
        for (unsigned i = 0; i < KEYS; i++)
            added += rows[i].count;
        assert_int_equal(index_versions(x), added - trimmed);
        index_free(x);
    }
    buf_fini(&next);
    free(rows);
}

static void an_emptied_index_equals_a_new_one(void **state)
{
    struct index *x = index_new(CACHE_BITS), *fresh = index_new(CACHE_BITS);
    struct buf next = {0};
    int64_t trimmed = 0;
    char room[16];

    (void)state;
    index_on_forget(x, count_one, &trimmed);
    for (unsigned round = 0; round < 3; round++) {
        int64_t main = 1 + 3 * round;
        for (unsigned i = 0; i < 100000; i++)
            index_add(x, key_of(i, room), main, i, false);
        for (unsigned i = 0; i < 100000; i++)
            index_add(x, key_of(i, room), main + 1, i, true);
        assert_true(index_trim(x, slice_of(NULL, 0), main + 1, main + 1, UINT32_MAX, &next));
        assert_int_equal(index_bytes(x), index_bytes(fresh));
        assert_int_equal(index_versions(x), 0);
    }
    assert_int_equal(trimmed, 600000);
    index_free(x);
    index_free(fresh);
    buf_fini(&next);
}

static void a_key_can_be_set_to_its_remaining_versions(void **state)
{
    struct index *x = index_new(CACHE_BITS);
    struct slice key = slice_of_text("k");
    struct generation g;
    struct version v;

    (void)state;
    index_restore(x, key, 50, 1, 7, 9);
    index_add(x, key, 51, 0, false);
    assert_true(keyindex_at(index_find(x, key), 0, &v, &g));
    assert_int_equal(g.create_rev, 7);
    assert_int_equal(g.number, 10);
    assert_true(keyindex_at(index_find(x, key), 50, &v, &g));
    assert_int_equal(v.sub, 1);
    assert_int_equal(g.number, 9);
    index_restore(x, key, 60, 0, 60, 1);
    assert_int_equal(index_alive(x), 1);
    assert_int_equal(index_versions(x), 1);
    index_remove(x, key);
    assert_int_equal(index_alive(x), 0);
    index_free(x);
}

#define MANY 200000u

static unsigned ascending(unsigned i)
{
    return i;
}

static unsigned descending(unsigned i)
{
    return MANY - i;
}

static unsigned in_a_hundred_queues(unsigned i)
{
    return i % 100 * MANY + i;
}

static unsigned scattered(unsigned i)
{
    struct rng rng = {.state = i};

    return (unsigned)rng_below(&rng, UINT32_MAX);
}

static void overhead_is_48_bytes_per_key_in_any_order(void **state)
{
    static unsigned (*const orders[])(unsigned) = {ascending, descending, in_a_hundred_queues, scattered};

    (void)state;
    for (size_t order = 0; order < sizeof orders / sizeof *orders; order++) {
        struct index *x = index_new(CACHE_BITS);
        char key[31];
        for (unsigned i = 0; i < MANY; i++)
            index_add(x, slice_of(key, (size_t)snprintf(key, sizeof key, "/registry/pods/%015u", orders[order](i))), 2 + i, 0, false);
        assert_in_range(index_bytes(x), (30 + 24) * MANY, (30 + 48) * MANY);
        check_order(x);
        index_free(x);
    }
}

/* Covers every key length, including keys too long to be stored in pages. */
static void memory_of_removed_keys_is_reused(void **state)
{
    struct index *x = index_new(CACHE_BITS);
    char key[2 * POOL_SLOT_BYTES_MAX] = {0};
    uint64_t bytes = 0;

    (void)state;
    for (unsigned round = 0; round < 3; round++) {
        for (size_t len = 1; len <= sizeof key; len++)
            for (key[0] = 0; key[0] < 100; key[0]++) {
                if (round && key[0] % 2)
                    continue;
                index_remove(x, slice_of(key, len));
                index_add(x, slice_of(key, len), 2 + round, 0, false);
            }
        bytes = round ? bytes : index_bytes(x);
        assert_in_range(index_bytes(x), 1, bytes + bytes / 100);
        assert_int_equal(index_alive(x), 100 * sizeof key);
        check_order(x);
    }
    index_free(x);
}

#define NAMES 4000

struct name {
    char bytes[64];
    size_t len;
    bool is_there;
};

static struct slice name_slice(const struct name *n)
{
    return slice_of(n->bytes, n->len);
}

static int compare_names(const void *a, const void *b)
{
    return slice_compare(name_slice(a), name_slice(b));
}

/* Draws a name as in a file tree: many share a prefix, some are a prefix of others, and any byte may follow. */
static void draw_name(struct name *n, struct rng *rng)
{
    static const char *const parts[] = {"/registry/services/", "/registry/services/endpoints/", "/r", ""};
    const char *part = parts[rng_below(rng, 4)];
    size_t tail = rng_below(rng, 12);

    n->len = strlen(part);
    memcpy(n->bytes, part, n->len);
    while (tail--)
        n->bytes[n->len++] = "\0/0\xff"[rng_below(rng, 4)];
}

static unsigned draw_names(struct name *names, struct rng *rng)
{
    unsigned count = 0;

    for (unsigned i = 0; i < NAMES; i++)
        draw_name(&names[i], rng);
    qsort(names, NAMES, sizeof *names, compare_names);
    for (unsigned i = 0; i < NAMES; i++)
        if (!count || compare_names(&names[count - 1], &names[i]))
            names[count++] = names[i];
    return count;
}

/* Checks the key at a name's position and the number of keys before it, whether or not the name exists. */
static void check_name(const struct index *x, const struct name *names, unsigned count, unsigned at)
{
    struct cursor c = index_seek(x, name_slice(&names[at]));
    unsigned next = at;
    int64_t before = 0;

    while (next < count && !names[next].is_there)
        next++;
    for (unsigned i = 0; i < at; i++)
        before += names[i].is_there;
    assert_true(!cursor_key(&c) == (next == count));
    assert_true(next == count || slice_equal(keyindex_key(cursor_key(&c)), name_slice(&names[next])));
    assert_true(!index_find(x, name_slice(&names[at])) == !names[at].is_there);
    assert_int_equal(index_rank(x, name_slice(&names[at])), before);
}

/* Checks that prefetching keys, whether or not they exist, does not change the result of a lookup. */
static void expect_names(const struct index *x, const struct name *names, unsigned count, struct rng *rng)
{
    const struct name *asked[INDEX_EXPECT_MAX];
    const struct keyindex *found[INDEX_EXPECT_MAX];
    struct slice keys[INDEX_EXPECT_MAX];

    for (unsigned i = 0; i < INDEX_EXPECT_MAX; i++) {
        asked[i] = &names[rng_below(rng, count)];
        keys[i] = name_slice(asked[i]);
    }
    index_expect(x, keys, INDEX_EXPECT_MAX, found);
    for (unsigned i = 0; i < INDEX_EXPECT_MAX; i++) {
        const struct keyindex *k = index_find(x, keys[i]);
        assert_true(!k == !asked[i]->is_there && (!k || slice_equal(keyindex_key(k), keys[i])));
    }
}

static void keys_with_a_common_prefix_are_distinguished(void **state)
{
    struct name *names = calloc(NAMES, sizeof *names);
    struct rng rng = {.state = 3};
    struct index *x = index_new(CACHE_BITS);
    unsigned count = draw_names(names, &rng);
    int64_t main = 2;

    (void)state;
    for (unsigned round = 0; round < 12; round++) { /* the index grows and shrinks */
        for (unsigned i = 0; i < count; i++) {
            unsigned at = (unsigned)rng_below(&rng, count);
            if (names[at].is_there != (round % 2 == 0)) {
                names[at].is_there = round % 2 == 0;
                if (names[at].is_there)
                    index_add(x, name_slice(&names[at]), main++, 0, false);
                else
                    index_remove(x, name_slice(&names[at]));
            }
            if (i % 8 == 0)
                check_name(x, names, count, (unsigned)rng_below(&rng, count));
            if (i % 64 == 0)
                expect_names(x, names, count, &rng);
        }
        check_order(x);
    }
    index_free(x);
    free(names);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(trimming_changes_no_valid_lookup),           cmocka_unit_test(an_emptied_index_equals_a_new_one),
        cmocka_unit_test(a_key_can_be_set_to_its_remaining_versions), cmocka_unit_test(overhead_is_48_bytes_per_key_in_any_order),
        cmocka_unit_test(memory_of_removed_keys_is_reused),           cmocka_unit_test(keys_with_a_common_prefix_are_distinguished),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
