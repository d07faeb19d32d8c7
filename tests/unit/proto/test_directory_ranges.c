/* SPDX-License-Identifier: Apache-2.0 */
/* The ranges of a directory hold each of its keys once, and no other key. All short paths of a small alphabet are tried. */
#include "proto/directory_ranges.h"

#include "common/cleanup.h"
#include "proto/attributes.h"
#include "tests/unit/check.h"

#define PATH_COUNT 1365u /* all paths of up to 5 bytes after the first slash */

static struct slice make_path(unsigned number, struct buf *path)
{
    static const uint8_t alphabet[] = {'/', 'x', 0, 1};

    buf_clear(path);
    buf_append_byte(path, '/');
    for (; number; number = (number - 1) / sizeof alphabet)
        buf_append_byte(path, alphabet[(number - 1) % sizeof alphabet]);
    return buf_slice(path);
}

static bool contains(const struct directory_range *range, struct slice key)
{
    struct slice from = buf_slice(&range->from), end = buf_slice(&range->end);

    if (!end.len)
        return slice_equal(key, from);
    return slice_compare(key, from) >= 0 && (slice_equal(end, slice_of("", 1)) || slice_compare(key, end) < 0);
}

static unsigned count_ranges_with(const struct directory_ranges *r, struct slice key)
{
    unsigned count = 0;

    for (unsigned i = 0; i < r->count; i++)
        count += contains(&r->list[i], key);
    return count;
}

static void check_directory(struct slice prefix)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_of(prefix);
    CLEANUP(directory_ranges_fini) struct directory_ranges sorted = directory_ranges_in_key_order(prefix);
    CLEANUP(buf_fini) struct buf text = {0}, key = {0};

    assert_int_equal(sorted.count, ranges.count);
    for (unsigned i = 1; i < sorted.count; i++)
        assert_true(slice_compare(buf_slice(&sorted.list[i - 1].from), buf_slice(&sorted.list[i].from)) < 0);
    for (unsigned i = 0; i < PATH_COUNT; i++) {
        struct slice path = make_path(i, &text);
        unsigned expected = slice_has_prefix(path, prefix);

        assert_int_equal(count_ranges_with(&ranges, path), expected);
        attributes_key(slice_ends_with_slash(path), path, &key);
        assert_int_equal(count_ranges_with(&ranges, buf_slice(&key)), expected);
        if (slice_ends_with_slash(path)) {
            attributes_stamp_key(path, &key);
            assert_int_equal(count_ranges_with(&ranges, buf_slice(&key)), expected);
        }
    }
    assert_int_equal(count_ranges_with(&ranges, slice_of(LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES)), 0);
}

static void ranges_hold_exactly_the_keys_of_the_directory(void **state)
{
    CLEANUP(buf_fini) struct buf path = {0};

    (void)state;
    check_directory(slice_of(NULL, 0));
    for (unsigned i = 0; i < PATH_COUNT; i++)
        if (slice_ends_with_slash(make_path(i, &path)))
            check_directory(buf_slice(&path));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(ranges_hold_exactly_the_keys_of_the_directory)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
