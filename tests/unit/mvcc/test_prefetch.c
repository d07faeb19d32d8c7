/* SPDX-License-Identifier: Apache-2.0 */
/* Prefetch predicts exactly the records that a range request reads, and loads them into memory. */
#include "mvcc/store/prefetch.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/mem.h"
#include "mvcc/transfer.h"
#include "tests/unit/mvcc_fixture.h"
#include "tests/unit/mvcc_model.h"

struct read {
    mvcc_rev revs[MODEL_KEYS]; /* of the records, in order */
    size_t count;
};

static bool note_kv(const struct mvcc_kv *kv, void *arg)
{
    struct read *r = arg;

    r->revs[r->count++] = kv->mod_rev;
    return true;
}

static void note_place(void *arg, struct slice key, struct mvcc_position at)
{
    struct read *r = arg;

    (void)key;
    assert_true(r->count < MODEL_KEYS);
    r->revs[r->count++] = at.main;
}

static struct mvcc_query draw_query(const struct model *m, struct rng *rng)
{
    struct mvcc_query q = {.span = model_draw_span(rng), .values = rng_below(rng, 2)};
    struct slice key = model_key((unsigned)rng_below(rng, MODEL_KEYS));

    if (rng_below(rng, 2))
        q.rev = m->revision - (mvcc_rev)rng_below(rng, 20);
    if (rng_below(rng, 2))
        q.limit = 1 + (int64_t)rng_below(rng, 10);
    q.count_only = rng_below(rng, 8) == 0;
    q.grouped = !q.span.point && key.len && rng_below(rng, 3) == 0;
    q.delimiter = q.grouped ? key.data[rng_below(rng, key.len)] : 0;
    q.descending = !q.grouped && rng_below(rng, 2);
    return q;
}

static void prefetch_predicts_the_reads_of_a_range(void **state)
{
    struct rng rng = {.state = 5};
    size_t fetched = 0;
    struct model m;
    struct mvcc *s;

    (void)state;
    empty_dir(dir);
    model_init(&m);
    s = open_store(dir);
    for (int i = 0; i < 300; i++) {
        model_draw(&m, &rng);
        if (i == 150 || i == 290) {
            model_feed(&m, s);
            seal_all(s, "");
        }
    }
    model_feed(&m, s);
    for (int i = 0; i < 5000; i++) {
        struct mvcc_query q = draw_query(&m, &rng);
        struct read foreseen = {0}, read = {0};
        struct mvcc_range_result result;
        struct mvcc_prefetch *f;
        mvcc_foresee(s, &q, note_place, &foreseen);
        assert_int_equal(mvcc_range(s, &q, note_kv, &read, &result), ST_OK);
        assert_int_equal(foreseen.count, read.count);
        assert_true(foreseen.count || !result.bytes); /* even a single key is counted without reading its record */
        assert_memory_equal(foreseen.revs, read.revs, read.count * sizeof *read.revs);
        f = mvcc_prefetch_add(NULL, s, &q);
        if (!f)
            continue;
        mvcc_prefetch_run(f);
        fetched += mvcc_prefetch_result(f)->hits;
        assert_false(mvcc_prefetch_result(f)->waited); /* just written, so still cached */
        mvcc_prefetch_free(f);
    }
    assert_true(fetched > 1000);
    mvcc_close(s);
    model_fini(&m);
}

/* The records in a prefetch list may have moved or been removed before the prefetch runs. */
static void prefetch_of_removed_records_is_harmless(void **state)
{
    struct mvcc_query all = {.span = {.open = true}, .values = true};
    struct rng rng = {.state = 6};
    struct mvcc_prefetch *f;
    struct model m;
    struct mvcc *s;

    (void)state;
    empty_dir(dir);
    model_init(&m);
    s = open_store(dir);
    for (int i = 0; i < 50; i++)
        model_draw(&m, &rng);
    model_feed(&m, s);
    assert_null(mvcc_prefetch_add(NULL, s, &all)); /* still in the memtable */
    seal_all(s, "");
    f = mvcc_prefetch_add(NULL, s, &all);
    assert_non_null(f);
    mvcc_close(s);
    empty_dir(dir);
    mvcc_prefetch_run(f); /* reads only from files that were already open */
    assert_false(mvcc_prefetch_result(f)->waited);
    mvcc_prefetch_free(f);
    model_fini(&m);
}

/* Evicts all files of the closed store from the page cache. This has no effect on an in-memory file system. */
static void drop_pages(void)
{
    DIR *d = opendir(dir);
    struct dirent *e;

    assert_non_null(d);
    while ((e = readdir(d))) {
        int fd = openat(dirfd(d), e->d_name, O_RDONLY);
        if (fd < 0)
            continue;
        assert_int_equal(fsync(fd), 0);
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        close(fd);
    }
    closedir(d);
}

static void fetch_key(struct mvcc *s, char name)
{
    struct mvcc_query q = {.span = {.from = slice_of(&name, 1), .point = true}, .values = true};
    struct mvcc_prefetch *f = mvcc_prefetch_add(NULL, s, &q);
    const struct mvcc_prefetch_stats *result;

    assert_non_null(f);
    mvcc_prefetch_run(f);
    result = mvcc_prefetch_result(f);
    assert_int_equal(result->hits, !result->waited);
    mvcc_prefetch_free(f);
}

static void a_record_is_a_hit_unless_it_was_waited_for(void **state)
{
    static const char names[] = "0123456789";
    static uint8_t value[16384];
    struct mvcc *s;

    (void)state;
    empty_dir(dir);
    s = open_store(dir);
    mvcc_begin(s, 1, 1, 1);
    for (const char *name = names; *name; name++)
        assert_int_equal(mvcc_put(s, slice_of(name, 1), slice_of(value, sizeof value), 0), ST_OK);
    mvcc_end(s);
    seal_all(s, "");
    mvcc_close(s);
    drop_pages();
    s = open_store(dir);
    fetch_key(s, names[9]);
    fetch_key(s, names[4]);
    fetch_key(s, names[4]);
    mvcc_close(s);
}

/* Returns whether that offset of the file is in the page cache, even if the file system cannot report it. */
static bool is_in_memory(int fd, size_t at)
{
    uint8_t byte;
    struct iovec part = {.iov_base = &byte, .iov_len = 1};

    return preadv2(fd, &part, 1, (off_t)at, RWF_NOWAIT) == 1 || errno != EAGAIN;
}

/* The structures that locate a record span pages too. */
static void a_partly_cached_record_is_read(void **state)
{
    enum { KEY_BYTES = 900, PAGE = 4096, LONG = 20000, FAR = 1 << 20 };
    uint8_t *far =
        mem_zero(FAR); /* readahead loads nearby pages, so keep the value far from the file's start and from its end, where lookups read */
    char key[KEY_BYTES] = "key", byte;
    struct slice value = slice_of_text("what is wanted");
    struct mvcc_position first = {.main = 2};
    size_t len, place;
    uint8_t *data;
    struct mvcc *s;
    int fd;

    (void)state;
    empty_dir(dir);
    s = open_store(dir);
    mvcc_begin(s, 1, 1, 1);
    for (char i = 'a'; i != 'f'; i++) {
        key[0] = i;
        assert_int_equal(mvcc_put(s, slice_of(key, sizeof key), i == 'd' ? value : slice_of(far, i == 'e' ? FAR : LONG), 0), ST_OK);
    }
    mvcc_end(s);
    seal_all(s, "");
    data = file_read(name_of(dir, 1, ".tdb"), &len);
    place = (size_t)((uint8_t *)memmem(data, len, value.data, value.len) - data);
    fd = open(name_of(dir, 1, ".tdb"), O_RDONLY);
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM), 0);
    key[0] = 'd';
    for (size_t at = FAR; at < len; at += PAGE) {
        struct mvcc_query q = {.span = {.from = slice_of(key, sizeof key), .point = true}, .values = true};
        struct mvcc_prefetch *f = mvcc_prefetch_add(NULL, s, &q);
        mvcc_export_unmap(s, &first);
        drop_pages();
        assert_int_equal(pread(fd, &byte, 1, (off_t)at), 1);
        mvcc_prefetch_run(f);
        assert_true(is_in_memory(fd, place));
        mvcc_prefetch_free(f);
    }
    close(fd);
    free(data);
    free(far);
    mvcc_close(s);
}

/* The older segments are read even if the newest one is in memory. */
static void all_segments_of_a_delta_chain_are_read(void **state)
{
    static const uint8_t value[1000];
    struct mvcc_query q = {.span = {.from = slice_of_text("k"), .point = true}, .values = true};
    struct mvcc_prefetch *f;
    struct mvcc *s;

    (void)state;
    empty_dir(dir);
    s = open_store(dir);
    for (unsigned i = 1; i <= 10; i++) {
        struct patch p = {.offset = i, .replaced = 1, .bytes = slice_of_text("x")};
        mvcc_begin(s, i, 1, 1);
        assert_int_equal(i == 1 ? mvcc_put(s, q.span.from, slice_of(value, sizeof value), 0) : mvcc_patch(s, q.span.from, &p, 0), ST_OK);
        mvcc_end(s);
        if (i % 3 == 0)
            seal_all(s, "");
    }
    f = mvcc_prefetch_add(NULL, s, &q);
    assert_int_equal(mvcc_prefetch_records(f), 3);
    mvcc_prefetch_free(f);
    q.values = false;
    assert_null(mvcc_prefetch_add(NULL, s, &q));
    mvcc_close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(prefetch_predicts_the_reads_of_a_range),
        cmocka_unit_test(prefetch_of_removed_records_is_harmless),
        cmocka_unit_test(a_record_is_a_hit_unless_it_was_waited_for),
        cmocka_unit_test(all_segments_of_a_delta_chain_are_read),
        cmocka_unit_test(a_partly_cached_record_is_read),
    };

    assert_int_equal(setenv("TMPDIR", ".", 0), 0); /* data that exists only in memory is never read */
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
