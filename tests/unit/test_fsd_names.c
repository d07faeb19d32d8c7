/* SPDX-License-Identifier: Apache-2.0 */
/* Names and keys: total and one to one (the contract of the mount, "Keys and names"); and which listing stands for a directory. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/limits.h"
#include "fsd/inode/listing.h"
#include "fsd/inode/ino.h"
#include "fskeys/ns.h"
#include "fsd/views/watch_path.h"

static const char *name_of(struct buf *b, struct slice component, bool top)
{
    buf_clear(b);
    ns_name_of(component, top, b);
    return buf_text(b);
}

static void each_component_has_the_name_of_the_contract_and_back(void **state)
{
    static const struct {
        const char *component;
        size_t len;
        bool top;
        const char *name;
    } rows[] = {
        {"app", 3, true, "app"},
        {"caf\xc3\xa9 \n", 7, false, "caf\xc3\xa9 \n"},
        {"\xff\xfe", 2, false, "\xff\xfe"},
        {"a\0b", 3, false, "a%00b"},
        {"100%", 4, false, "100%"},
        {"my%20file", 9, false, "my%20file"},
        {"%2e", 3, false, "%2e"},
        {"%2Ehidden", 9, true, "%2Ehidden"},
        {"a%00b", 5, false, "a%2500b"},
        {"%2500", 5, false, "%252500"},
        {"%25", 3, false, "%25"},
        {"%\0", 2, false, "%%00"},
        {"%value", 6, false, "%25value"},
        {"%value2", 7, false, "%value2"},
        {"%empty", 6, false, "%25empty"},
        {"%25empty", 8, false, "%2525empty"},
        {"%2E", 3, false, "%252E"},
        {"%2E%2E", 6, false, "%252E%2E"},
        {"%2E%2E%2E", 9, false, "%2E%2E%2E"},
        {"%long-0123456789abcdef0123456789abcdef", 38, false, "%25long-0123456789abcdef0123456789abcdef"},
        {"%long-0123456789ABCDEF0123456789ABCDEF", 38, false, "%long-0123456789ABCDEF0123456789ABCDEF"},
        {"%long-1", 7, false, "%long-1"},
        {".", 1, false, "%2E"},
        {"..", 2, true, "%2E%2E"},
        {"...", 3, false, "..."},
        {".x", 2, true, ".x"},
        {"", 0, false, "%empty"},
        {".linearizable", 13, true, "%2Elinearizable"},
        {".linearizable", 13, false, ".linearizable"},
        {"%2Elinearizable", 15, true, "%252Elinearizable"},
        {"%2Elinearizable", 15, false, "%2Elinearizable"},
        {".leases", 7, true, "%2Eleases"},
        {".revisions", 10, true, "%2Erevisions"},
        {".watch", 6, true, "%2Ewatch"},
        {".status", 7, true, "%2Estatus"},
        {".statusx", 8, true, ".statusx"},
    };
    struct buf name = {0}, component = {0};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        enum ns_kind kind = NS_LONG;
        assert_string_equal(name_of(&name, slice_of(rows[i].component, rows[i].len), rows[i].top), rows[i].name);
        assert_int_equal(ns_parse(buf_slice(&name), rows[i].top, &kind, &component), ST_OK);
        assert_int_equal(kind, NS_COMPONENT);
        assert_true(slice_equal(buf_slice(&component), slice_of(rows[i].component, rows[i].len)));
    }
    buf_fini(&name);
    buf_fini(&component);
}

static void the_free_names_stand_for_what_no_component_can(void **state)
{
    struct buf component = {0};
    enum ns_kind kind;

    (void)state;
    assert_int_equal(ns_parse(slice_of_text("%value"), false, &kind, &component), ST_OK);
    assert_int_equal(kind, NS_VALUE);
    assert_int_equal(ns_parse(slice_of_text("%long-0123456789abcdef0123456789abcdef"), false, &kind, &component), ST_OK);
    assert_int_equal(kind, NS_LONG);
    assert_int_equal(ns_parse(slice_of_text(".linearizable"), true, &kind, &component), ST_OK);
    assert_int_equal(kind, NS_VIEW);
    assert_int_equal(ns_parse(slice_of_text(".linearizable"), false, &kind, &component), ST_OK);
    assert_int_equal(kind, NS_COMPONENT);
    buf_fini(&component);
}

static void the_path_of_a_key_is_made_of_its_components_names(void **state)
{
    static const struct {
        const char *key, *root, *path;
    } rows[] = {
        {"/app/limit", "/", "app/limit"},
        {"/prod/app/limit", "/prod/", "app/limit"},
        {"app", "", "app"},
        {"/", "/", "%empty"},
        {"/a//b/", "/", "a/%empty/b/%empty"},
        {"/.watch/.watch", "/", "%2Ewatch/.watch"},
    };
    struct buf path = {0};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        buf_clear(&path);
        ns_path_of(slice_of_text(rows[i].key), slice_of_text(rows[i].root), &path);
        assert_string_equal(buf_text(&path), rows[i].path);
    }
    buf_fini(&path);
}

static void a_component_that_is_too_long_for_a_name_has_a_digest(void **state)
{
    char bytes[400];
    struct buf a = {0}, b = {0}, component = {0};
    enum ns_kind kind;

    (void)state;
    memset(bytes, 'x', sizeof bytes);
    assert_int_equal(strlen(name_of(&a, slice_of(bytes, 255), false)), 255);
    assert_memory_equal(name_of(&a, slice_of(bytes, 256), false), NS_LONG_PREFIX, strlen(NS_LONG_PREFIX));
    assert_true(buf_len(&a) <= NAME_BYTES_MAX);
    assert_string_not_equal(name_of(&b, slice_of(bytes, 257), false), buf_text(&a));
    assert_int_equal(ns_parse(buf_slice(&a), false, &kind, &component), ST_OK);
    assert_int_equal(kind, NS_LONG);
    /* It is the name's length that counts. */
    memset(bytes, 0, 86);
    assert_memory_equal(name_of(&a, slice_of(bytes, 86), false), NS_LONG_PREFIX, strlen(NS_LONG_PREFIX));
    memset(bytes, 'x', sizeof bytes);
    assert_int_equal(ns_parse(slice_of(bytes, 256), false, &kind, &component), ST_NAME_TOO_LONG);
    buf_fini(&a);
    buf_fini(&b);
    buf_fini(&component);
}

/* ---- one to one: whatever can be put together from what the rules are about ---- */

#define PARTS_MAX 9

/* A handful of parts, in an order that repeats from the seed. first: 0 with those that no name can hold. */
static void draw(struct buf *out, size_t first, unsigned *seed)
{
    static const struct slice parts[] = {
        {(const uint8_t *)"", 1},       {(const uint8_t *)"%", 1},     {(const uint8_t *)"%", 1},     {(const uint8_t *)"25", 2},
        {(const uint8_t *)"25", 2},     {(const uint8_t *)"00", 2},    {(const uint8_t *)"2E", 2},    {(const uint8_t *)"2e", 2},
        {(const uint8_t *)".", 1},      {(const uint8_t *)"0", 1},     {(const uint8_t *)"2", 1},     {(const uint8_t *)"5", 1},
        {(const uint8_t *)"empty", 5},  {(const uint8_t *)"value", 5}, {(const uint8_t *)"long-", 5}, {(const uint8_t *)"leases", 6},
        {(const uint8_t *)"status", 6}, {(const uint8_t *)"\xff", 1},  {(const uint8_t *)"a", 1},
        {(const uint8_t *)"0123456789abcdef0123456789abcdef", 32},
    };

    buf_clear(out);
    for (int n = rand_r(seed) % PARTS_MAX; n > 0; n--)
        buf_append_slice(out, parts[first + (size_t)rand_r(seed) % (sizeof parts / sizeof *parts - first)]);
}

static bool is_special(struct slice name, bool top)
{
    enum ns_kind kind;
    struct buf component = {0};
    bool special = ns_parse(name, top, &kind, &component) != ST_OK || kind != NS_COMPONENT;

    buf_fini(&component);
    return special;
}

static void every_component_has_a_name_that_leads_back(void **state)
{
    unsigned seed = 1;
    struct buf drawn = {0}, name = {0}, back = {0};

    (void)state;
    for (int n = 0; n < 400000; n++) {
        enum ns_kind kind;
        const char *text;
        draw(&drawn, 0, &seed);
        text = name_of(&name, buf_slice(&drawn), n % 2);
        if (!*text || strlen(text) != buf_len(&name) || strchr(text, '/') || strcmp(text, ".") == 0 || strcmp(text, "..") == 0)
            fail_msg("no name: %s (component %d of seed 1)", text, n);
        if (buf_len(&drawn) > NAME_BYTES_MAX / 3)
            continue; /* perhaps a digest: what that stands for, only the directory knows */
        if (ns_parse(buf_slice(&name), n % 2, &kind, &back) != ST_OK || kind != NS_COMPONENT ||
            !slice_equal(buf_slice(&back), buf_slice(&drawn)))
            fail_msg("%s leads elsewhere (component %d of seed 1)", text, n);
    }
    buf_fini(&drawn);
    buf_fini(&name);
    buf_fini(&back);
}

static void every_name_is_that_of_one_component(void **state)
{
    unsigned seed = 2;
    int special = 0;
    struct buf drawn = {0}, component = {0}, again = {0};

    (void)state;
    for (int n = 0; n < 400000; n++) {
        struct slice name;
        enum ns_kind kind;
        draw(&drawn, 1, &seed);
        name = buf_slice(&drawn);
        if (!name.len || slice_equal(name, slice_of_text(".")) || slice_equal(name, slice_of_text("..")))
            continue;
        if (is_special(name, n % 2)) {
            special++;
            continue;
        }
        assert_int_equal(ns_parse(name, n % 2, &kind, &component), ST_OK);
        if (strcmp(name_of(&again, buf_slice(&component), n % 2), buf_text(&drawn)) != 0)
            fail_msg("%s is called %s, too (name %d of seed 2)", buf_text(&drawn), buf_text(&again), n);
    }
    assert_in_range(special, 100, 40000); /* %value, digests and views */
    buf_fini(&drawn);
    buf_fini(&component);
    buf_fini(&again);
}

static void the_end_of_a_prefix_is_the_first_key_behind_it(void **state)
{
    struct buf end = {0};

    (void)state;
    ns_prefix_end(slice_of_text("/app/"), &end);
    assert_true(slice_equal(buf_slice(&end), slice_of_text("/app0")));
    ns_prefix_end(slice_of("a\xff\xff", 3), &end);
    assert_true(slice_equal(buf_slice(&end), slice_of_text("b")));
    ns_prefix_end(slice_of("\xff", 1), &end);
    assert_true(slice_equal(buf_slice(&end), slice_of("", 1)));
    ns_prefix_end(slice_of(NULL, 0), &end);
    assert_true(slice_equal(buf_slice(&end), slice_of("", 1)));
    buf_fini(&end);
}

static void a_key_stands_in_the_directory_before_its_last_component(void **state)
{
    static const struct {
        const char *key, *root, *parent;
    } rows[] = {
        {"/app/db", "/", "/app/"}, {"/app/db/", "/", "/app/"}, {"/app", "/", "/"},   {"/app/", "/app/", "/app/"},
        {"/a//b", "/", "/a//"},    {"/a//", "/", "/a/"},       {"k", "", ""},        {"/k", "", "/"},
        {"/app/x", "/app/", "/app/"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct slice parent = ns_parent(slice_of_text(rows[i].key), slice_of_text(rows[i].root));
        if (!slice_equal(parent, slice_of_text(rows[i].parent)))
            fail_msg("%s stands in %.*s", rows[i].key, (int)parent.len, parent.data);
    }
}

static void a_listing_stands_for_its_directory_until_a_name_comes_or_goes(void **state)
{
    struct ino_table t;
    struct listing_cache *k = &t.kept;
    struct ino *root;
    struct listing *first, *second;

    (void)state;
    ino_table_init(&t, slice_of_text("/"), 1000);
    root = ino_by_id(&t, INO_ROOT);
    first = listing_cache_new_listing(k);
    second = listing_cache_new_listing(k);
    assert_int_not_equal(first->number, second->number);
    assert_null(listing_cache_find(k, root));
    listing_cache_insert(k, root, first);
    assert_ptr_equal(listing_cache_find(k, root), first);
    listing_cache_drop(k, root);
    listing_cache_account(k, first); /* overtaken on its way: its reader's alone */
    assert_null(listing_cache_find(k, root));
    listing_cache_insert(k, root, second);
    listing_cache_account(k, second);
    assert_ptr_equal(listing_cache_find(k, root), second);
    assert_int_equal(first->refs, 1);
    listing_unref(first);
    listing_unref(second);
    ino_table_fini(&t);
}

static void the_longest_unused_listings_make_room(void **state)
{
    struct ino_table t;
    struct ino *dirs[3];

    (void)state;
    ino_table_init(&t, slice_of_text("/"), 1000);
    for (int i = 0; i < 3; i++) {
        char key[] = {'/', (char)('a' + i), '/'};
        struct listing *l = listing_cache_new_listing(&t.kept);
        dirs[i] = ino_get(&t, VIEW_PLAIN, INO_DIR, slice_of(key, sizeof key));
        listing_cache_insert(&t.kept, dirs[i], l);
        buf_reserve(&l->bytes, LISTING_CACHE_BYTES_MAX / 5 * 2);
        if (i == 2)
            listing_cache_find(&t.kept, dirs[0]);
        listing_cache_account(&t.kept, l);
        listing_unref(l);
    }
    assert_ptr_equal(listing_cache_next_victim(&t.kept), dirs[1]);
    listing_cache_drop(&t.kept, dirs[1]);
    assert_null(listing_cache_next_victim(&t.kept));
    ino_table_fini(&t);
}

static void names_below_watch_are_those_of_the_tree_but_for_two(void **state)
{
    static const struct {
        const char *tree, *watched;
    } rows[] = {{"f", "f"},
                {"%empty", "%empty"},
                {"%25value", "%25value"},
                {"%eventsx", "%eventsx"},
                {"%events", "%25events"},
                {"%25events", "%2525events"},
                {"%since", "%25since"},
                {"25since", "25since"}};
    struct buf name = {0};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        buf_clear(&name);
        watch_path_escape_name(slice_of_text(rows[i].tree), &name);
        assert_string_equal(buf_text(&name), rows[i].watched);
        assert_int_equal(watch_path_parse_name(slice_of_text(rows[i].watched), &name), WATCH_PATH_NAME);
        assert_string_equal(buf_text(&name), rows[i].tree);
    }
    assert_int_equal(watch_path_parse_name(slice_of_text("%events"), &name), WATCH_PATH_EVENTS);
    assert_int_equal(watch_path_parse_name(slice_of_text("%since"), &name), WATCH_PATH_SINCE);
    buf_fini(&name);
}

static void a_revision_below_since_has_one_name(void **state)
{
    static const char *const others[] = {"", "07", "00", "-1", "+1", " 1", "1x", "9999999999999999999", "99999999999999999999"};
    int64_t rev = 7;

    (void)state;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_false(watch_path_parse_revision(slice_of_text(others[i]), &rev));
    assert_int_equal(rev, 7);
    assert_true(watch_path_parse_revision(slice_of_text("0"), &rev));
    assert_int_equal(rev, 0);
    assert_true(watch_path_parse_revision(slice_of_text("1234567890123"), &rev));
    assert_int_equal(rev, 1234567890123);
}

static void an_inode_below_watch_tells_what_it_follows(void **state)
{
    static const struct watch_path all[] = {{WATCH_PATH_NAME, SINCE_NOW, {(const uint8_t *)"/a", 2}},
                                         {WATCH_PATH_NAME, 0, {(const uint8_t *)"/a", 2}},
                                         {WATCH_PATH_EVENTS, SINCE_NOW, {(const uint8_t *)"/a/", 3}},
                                         {WATCH_PATH_EVENTS, 1LL << 40, {NULL, 0}},
                                         {WATCH_PATH_SINCE, SINCE_NOW, {(const uint8_t *)"/", 1}}};
    struct buf key = {0};

    (void)state;
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        struct watch_path w;
        watch_path_encode(&all[i], &key);
        w = watch_path_decode(buf_slice(&key));
        assert_int_equal(w.kind, all[i].kind);
        assert_int_equal(w.since, all[i].since);
        assert_true(slice_equal(w.key, all[i].key));
    }
    watch_path_encode(&all[0], &key);
    assert_string_equal(buf_text(&key), "/a");
    buf_fini(&key);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_component_has_the_name_of_the_contract_and_back),
        cmocka_unit_test(the_free_names_stand_for_what_no_component_can),
        cmocka_unit_test(the_path_of_a_key_is_made_of_its_components_names),
        cmocka_unit_test(a_component_that_is_too_long_for_a_name_has_a_digest),
        cmocka_unit_test(every_component_has_a_name_that_leads_back),
        cmocka_unit_test(every_name_is_that_of_one_component),
        cmocka_unit_test(the_end_of_a_prefix_is_the_first_key_behind_it),
        cmocka_unit_test(a_key_stands_in_the_directory_before_its_last_component),
        cmocka_unit_test(a_listing_stands_for_its_directory_until_a_name_comes_or_goes),
        cmocka_unit_test(the_longest_unused_listings_make_room),
        cmocka_unit_test(names_below_watch_are_those_of_the_tree_but_for_two),
        cmocka_unit_test(a_revision_below_since_has_one_name),
        cmocka_unit_test(an_inode_below_watch_tells_what_it_follows),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
