/* SPDX-License-Identifier: Apache-2.0 */
/* Byte-range locks and their wait queue. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <string.h>

#include "common/mem.h"
#include "common/rng.h"
#include "fskeys/wait_queue.h"

/* ---- ranges ---- */

#define BYTES 24u

static void set(struct ranges *r, uint64_t from, uint64_t to, enum range_kind kind)
{
    ranges_set(r, &(struct range){.from = from, .to = to, .kind = kind});
}

static void check_text(const struct ranges *r, const char *expected)
{
    struct buf text = {0};

    ranges_write(r, &text);
    assert_string_equal(buf_text(&text), expected);
    buf_fini(&text);
}

static void a_new_lock_replaces_overlapped_ones(void **state)
{
    struct ranges r = {0};

    (void)state;
    set(&r, 0, LAST_BYTE, RANGE_EXCLUSIVE);
    set(&r, 10, 19, RANGE_FREE);
    check_text(&r, "x0-9 x20-9223372036854775807");
    set(&r, 10, 14, RANGE_SHARED);
    set(&r, 15, 19, RANGE_SHARED);
    check_text(&r, "x0-9 s10-19 x20-9223372036854775807");
    set(&r, 5, 30, RANGE_EXCLUSIVE);
    check_text(&r, "x0-9223372036854775807");
    set(&r, 0, LAST_BYTE, RANGE_FREE);
    assert_int_equal(r.count, 0);
    ranges_fini(&r);
}

static void assert_cover_matches(const struct ranges *r, const enum range_kind *bytes, struct rng *rng)
{
    struct ranges other = {0};
    bool is_covered = true;

    for (int n = 0; n < 2; n++) {
        struct range wanted = {.from = rng_below(rng, BYTES), .kind = rng_below(rng, 2) ? RANGE_SHARED : RANGE_EXCLUSIVE};
        wanted.to = wanted.from + rng_below(rng, BYTES - wanted.from);
        ranges_set(&other, &wanted);
    }
    for (size_t n = 0; n < other.count; n++)
        for (uint64_t i = other.list[n].from; i <= other.list[n].to; i++)
            is_covered = is_covered && bytes[i] >= other.list[n].kind;
    assert_int_equal(ranges_cover(r, &other), is_covered);
    assert_true(ranges_cover(r, r));
    ranges_fini(&other);
}

/* Compares with an array of bytes, and round-trips each state through its text. */
static void ranges_split_and_merge_like_bytes(void **state)
{
    struct rng rng = {.state = 1};
    enum range_kind bytes[BYTES] = {RANGE_FREE};
    struct ranges r = {0}, again = {0};
    struct buf text = {0};

    (void)state;
    for (int round = 0; round < 20000; round++) {
        struct range n = {.from = rng_below(&rng, BYTES), .kind = (enum range_kind)rng_below(&rng, 3)}, probe;
        n.to = n.from + rng_below(&rng, BYTES - n.from);
        for (uint64_t i = n.from; i <= n.to; i++)
            bytes[i] = n.kind;
        ranges_set(&r, &n);
        if (r.count) {
            buf_clear(&text);
            ranges_write(&r, &text);
            ranges_read(&again, buf_slice(&text));
            assert_int_equal(again.count, r.count);
        }
        for (uint64_t i = 0; i < BYTES; i++) {
            probe = (struct range){.from = i, .to = i, .kind = RANGE_SHARED};
            assert_int_equal(ranges_overlap(&r, &probe), bytes[i] != RANGE_FREE);
            assert_int_equal(ranges_find_conflict(r.count ? &again : &r, &probe) != NULL, bytes[i] == RANGE_EXCLUSIVE);
        }
        assert_cover_matches(&r, bytes, &rng);
        for (size_t i = 1; i < r.count; i++)
            assert_true(r.list[i - 1].to < r.list[i].from &&
                        (r.list[i - 1].to + 1 < r.list[i].from || r.list[i - 1].kind != r.list[i].kind));
    }
    ranges_fini(&r);
    ranges_fini(&again);
    buf_fini(&text);
}

static void two_owners_conflict_exactly_if_a_byte_does(void **state)
{
    struct rng rng = {.state = 1};
    unsigned compatible = 0;

    (void)state;
    for (int round = 0; round < 20000; round++) {
        static const enum range_kind kinds[] = {RANGE_FREE, RANGE_FREE, RANGE_FREE, RANGE_SHARED, RANGE_SHARED, RANGE_EXCLUSIVE};
        struct ranges a = {0}, b = {0};
        bool conflicts = false;

        for (uint64_t i = 0; i < BYTES / 2; i++) {
            enum range_kind of_a = kinds[rng_below(&rng, 6)], of_b = kinds[rng_below(&rng, 6)];
            set(&a, i, i, of_a);
            set(&b, i, i, of_b);
            conflicts |= of_a != RANGE_FREE && of_b != RANGE_FREE && (of_a == RANGE_EXCLUSIVE || of_b == RANGE_EXCLUSIVE);
        }
        assert_int_equal(ranges_are_compatible(&a, &b), !conflicts);
        compatible += !conflicts;
        ranges_fini(&a);
        ranges_fini(&b);
    }
    assert_in_range(compatible, 1000, 19000);
}

static void invalid_text_locks_all_bytes(void **state)
{
    static const char *const texts[] = {"",          "x",          "x1",
                                        "x1-",       "y1-2",       "x5-4",
                                        "x1-2 x2-3", "x1-2  x3-4", "x99999999999999999999-2",
                                        "x-1-2",     "x1-2 ",      "x1-2\n",
                                        "held",      "xx1-2",      "x1-9223372036854775808"};
    struct range byte = {.from = 1000, .to = 1000, .kind = RANGE_SHARED};
    struct ranges r = {0};

    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        ranges_read(&r, slice_of_text(texts[i]));
        if (strcmp(texts[i], "x1-2 ") != 0)
            assert_non_null(ranges_find_conflict(&r, &byte));
    }
    ranges_fini(&r);
}

/* ---- a wait queue in a simulated store, read by mounts that lag ---- */

#define OWNERS 6u
#define PLACES 4u /* bytes in the file; few, so that locks conflict */

struct key {
    bool is_there;
    int64_t create_rev, mod_rev;
    uint64_t number;
    char value[120];
};

struct store {
    int64_t rev;
    struct key keys[OWNERS]; /* each owner has one at a time */
};

struct owner {
    struct ranges wanted, held; /* held: what the owner believes that it holds */
    bool waits;
    struct range more;
    struct store seen; /* the queue as the owner last read it */
};

struct world {
    struct rng rng;
    struct store store;
    struct owner owners[OWNERS];
    uint64_t numbers, grants, overtaken;
};

static struct buf prefix;

static void key_of(const struct store *s, unsigned owner, struct buf *ret_key)
{
    wait_queue_entry_key(buf_slice(&prefix), 7, owner, s->keys[owner].number, ret_key);
}

struct read_queue {
    Mvccpb__KeyValue kvs[OWNERS], *list[OWNERS];
    struct buf keys[OWNERS];
    struct wait_queue line;
};

static void read_queue(const struct store *s, struct read_queue *ret)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Etcdserverpb__RangeResponse r = ETCDSERVERPB__RANGE_RESPONSE__INIT;

    *ret = (struct read_queue){0};
    header.revision = s->rev;
    r.header = &header;
    r.kvs = ret->list;
    for (unsigned i = 0; i < OWNERS; i++) {
        const struct key *k = &s->keys[i];
        Mvccpb__KeyValue *kv = &ret->kvs[i];
        if (!k->is_there)
            continue;
        mvccpb__key_value__init(kv);
        key_of(s, i, &ret->keys[i]);
        kv->key = (ProtobufCBinaryData){.len = buf_len(&ret->keys[i]), .data = ret->keys[i].data};
        kv->value = (ProtobufCBinaryData){.len = strlen(k->value), .data = (uint8_t *)(uintptr_t)k->value};
        kv->create_revision = k->create_rev;
        kv->mod_revision = k->mod_rev;
        ret->list[r.n_kvs++] = kv;
    }
    wait_queue_read(&ret->line, &r, buf_slice(&prefix));
    assert_int_equal(ret->line.count, r.n_kvs);
}

static void free_queue(struct read_queue *l)
{
    wait_queue_fini(&l->line);
    for (unsigned i = 0; i < OWNERS; i++)
        buf_fini(&l->keys[i]);
}

static void put(struct store *s, unsigned owner, const struct ranges *r, bool is_held)
{
    struct key *k = &s->keys[owner];
    struct buf text = {0};

    wait_queue_entry_value(r, is_held, &text);
    assert_true(buf_len(&text) < sizeof k->value);
    memcpy(k->value, buf_text(&text), buf_len(&text) + 1);
    buf_fini(&text);
    k->mod_rev = ++s->rev;
    if (!k->is_there)
        k->create_rev = k->mod_rev;
    k->is_there = true;
}

/* Checks that no two owners believe that they hold the same byte if either lock is exclusive. */
static void check_all(struct world *w)
{
    w->grants++;
    for (unsigned a = 0; a < OWNERS; a++)
        for (unsigned b = 0; b < a; b++)
            assert_true(ranges_are_compatible(&w->owners[a].held, &w->owners[b].held));
}

static bool is_newer_than_seen(const struct world *w, unsigned owner)
{
    for (unsigned i = 0; i < OWNERS; i++)
        if (i != owner && w->store.keys[i].is_there && w->store.keys[i].mod_rev > w->owners[owner].seen.rev)
            return true;
    return false;
}

/* Lets a waiter check whether it holds its lock, using a read made after it was queued. */
static void poll_waiter(struct world *w, unsigned n)
{
    struct owner *o = &w->owners[n];
    struct buf key = {0};
    struct read_queue l;

    read_queue(&o->seen, &l);
    key_of(&w->store, n, &key);
    if (!wait_queue_blocker(&l.line, wait_queue_find(&l.line, buf_slice(&key)))) {
        o->waits = false;
        ranges_copy(&o->held, &o->wanted);
        check_all(w);
    }
    free_queue(&l);
    buf_fini(&key);
}

static void lock_first(struct world *w, unsigned n, const struct range *r)
{
    struct owner *o = &w->owners[n];
    bool is_patient = rng_below(&w->rng, 2), is_free;
    struct read_queue l;

    ranges_fini(&o->wanted);
    ranges_set(&o->wanted, r);
    read_queue(&o->seen, &l);
    is_free = !wait_queue_find_conflict(&l.line, slice_of(NULL, 0), r) && !is_newer_than_seen(w, n);
    free_queue(&l);
    if (!is_patient && !is_free)
        return;
    w->store.keys[n].number = ++w->numbers;
    put(&w->store, n, &o->wanted, false);
    o->seen = w->store;
    o->waits = is_patient;
    if (!is_patient) {
        ranges_copy(&o->held, &o->wanted);
        check_all(w);
    }
}

static void lock_more(struct world *w, unsigned n, const struct range *r)
{
    struct owner *o = &w->owners[n];
    struct buf key = {0};
    struct read_queue l;
    bool is_done;

    read_queue(&o->seen, &l);
    key_of(&w->store, n, &key);
    is_done = !wait_queue_find_holder(&l.line, buf_slice(&key), r) && !is_newer_than_seen(w, n) && w->store.keys[n].mod_rev <= o->seen.rev;
    for (size_t i = 0; is_done && i < l.line.count; i++) {
        bool is_there = false;
        struct buf other = {0};
        for (unsigned k = 0; k < OWNERS; k++) {
            key_of(&w->store, k, &other);
            is_there = is_there || (w->store.keys[k].is_there && slice_equal(buf_slice(&other), l.line.list[i].key));
        }
        buf_fini(&other);
        w->overtaken += l.line.list[i].blocks_waiter;
        is_done = is_there || !l.line.list[i].blocks_waiter;
    }
    if (is_done) {
        ranges_set(&o->held, r);
        put(&w->store, n, &o->held, true);
        o->seen = w->store;
        check_all(w);
    }
    free_queue(&l);
    buf_fini(&key);
}

static void unlock(struct world *w, unsigned n, struct range r)
{
    struct owner *o = &w->owners[n];

    r.kind = RANGE_FREE;
    ranges_set(&o->held, &r);
    if (o->held.count)
        put(&w->store, n, &o->held, true);
    else
        w->store.keys[n].is_there = false;
}

static void step(struct world *w, unsigned n)
{
    struct owner *o = &w->owners[n];
    struct range r = {.from = rng_below(&w->rng, PLACES), .kind = rng_below(&w->rng, 2) ? RANGE_EXCLUSIVE : RANGE_SHARED};
    struct range all = ALL_BYTES(RANGE_FREE);

    r.to = r.from + rng_below(&w->rng, PLACES - r.from);
    if (rng_below(&w->rng, 3) == 0)
        o->seen = w->store;
    if (o->waits)
        poll_waiter(w, n);
    else if (!o->held.count)
        lock_first(w, n, &r);
    else if (rng_below(&w->rng, 3))
        lock_more(w, n, &r);
    else
        unlock(w, n, rng_below(&w->rng, 2) ? r : all);
}

/* Releases the locks one by one; every waiter must then get its lock. */
static void end(struct world *w)
{
    struct range all = ALL_BYTES(RANGE_FREE);

    for (unsigned round = 0; round < 2 * OWNERS; round++)
        for (unsigned n = 0; n < OWNERS; n++) {
            w->owners[n].seen = w->store;
            if (w->owners[n].waits)
                poll_waiter(w, n);
            if (w->owners[n].held.count)
                unlock(w, n, all);
        }
    for (unsigned n = 0; n < OWNERS; n++) {
        assert_false(w->owners[n].waits || w->store.keys[n].is_there);
        ranges_fini(&w->owners[n].wanted);
        ranges_fini(&w->owners[n].held);
    }
}

static void conflicting_locks_are_never_both_held(void **state)
{
    uint64_t grants = 0, overtaken = 0;

    (void)state;
    wait_queue_prefix(slice_of_text("/f"), true, &prefix);
    for (uint64_t seed = 0; seed < 300; seed++) {
        struct world w = {.rng = {.state = seed}, .store = {.rev = 1}};
        for (int i = 0; i < 400; i++)
            step(&w, (unsigned)rng_below(&w.rng, OWNERS));
        end(&w);
        grants += w.grants;
        overtaken += w.overtaken;
    }
    assert_true(grants > 10000);
    assert_true(overtaken > 100); /* otherwise overtaking was not exercised */
    buf_fini(&prefix);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_lock_replaces_overlapped_ones),        cmocka_unit_test(ranges_split_and_merge_like_bytes),
        cmocka_unit_test(two_owners_conflict_exactly_if_a_byte_does), cmocka_unit_test(invalid_text_locks_all_bytes),
        cmocka_unit_test(conflicting_locks_are_never_both_held),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
