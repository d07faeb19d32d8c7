/* SPDX-License-Identifier: Apache-2.0 */
/* The table of the names that a mount has shown or won after its offline cache's revision. */
#include "tests/unit/check.h"

#include "common/cleanup.h"
#include "fsd/offline/shown_names.h"

#define GROUP 100
#define OTHER_GROUP 101
#define LONG_KEY_BYTES (1u << 20)

static void table_fini(struct shown_names *t)
{
    shown_names_drop(t, INT64_MAX);
    assert_null(t->dirs);
    assert_int_equal(t->bytes, 0);
}

static void note(struct shown_names *t, const char *key, struct shown s)
{
    shown_names_note(t, slice_of_text(key), s);
}

static struct shown find(struct shown_names *t, const char *key)
{
    return shown_names_find(t, slice_of_text(key));
}

/* Lists /d/ with these children, which end with NULL. */
static void note_listing(struct shown_names *t, int64_t rev, const char *const *keys)
{
    CLEANUP(listing_fini) struct listing l = {.rev = rev};

    for (; *keys; keys++) {
        Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;

        kv.key = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)*keys, .len = strlen(*keys)};
        listing_add_key(&l, false, slice_of_text("/d/"), &kv);
    }
    shown_names_note_listing(t, slice_of_text("/d/"), &l);
}

static void append_key(void *arg, struct slice key)
{
    buf_append_slice(arg, key);
    buf_append_byte(arg, ' ');
}

static void the_newest_revision_decides_in_any_order(void **state)
{
    CLEANUP(table_fini) struct shown_names t = {0};

    (void)state;
    assert_false(shown_exists(find(&t, "/f")));
    note(&t, "/f", (struct shown){.existed_rev = 7, .changed_rev = 6});
    note(&t, "/f", (struct shown){.absent_rev = 5});
    note(&t, "/f", (struct shown){.existed_rev = 4, .changed_rev = 4});
    assert_true(shown_exists(find(&t, "/f")));
    assert_int_equal(find(&t, "/f").changed_rev, 6);
    assert_false(shown_exists(find(&t, "/f/")));
    note(&t, "/f", (struct shown){.absent_rev = 8});
    assert_false(shown_exists(find(&t, "/f")));
}

static void a_name_is_absent_with_a_directory_above_it(void **state)
{
    CLEANUP(table_fini) struct shown_names t = {0};

    (void)state;
    note(&t, "/d/e/old", (struct shown){.existed_rev = 4});
    note(&t, "/d/", (struct shown){.absent_rev = 5});
    note(&t, "/d/e/new", (struct shown){.existed_rev = 6});
    assert_false(shown_exists(find(&t, "/d/e/old")));
    assert_true(shown_exists(find(&t, "/d/e/new")));
    assert_int_equal(find(&t, "/d/other").absent_rev, 5);
    assert_int_equal(find(&t, "/d").absent_rev, 0);
}

static void a_listing_shows_its_names_and_no_others(void **state)
{
    CLEANUP(table_fini) struct shown_names t = {0};
    CLEANUP(buf_fini) struct buf keys = {0};

    (void)state;
    note_listing(&t, 5, (const char *[]){"/d/f", "/d/sub/g", NULL});
    note_listing(&t, 4, (const char *[]){"/d/old", NULL});
    assert_int_equal(find(&t, "/d/f").existed_rev, 5);
    assert_int_equal(find(&t, "/d/sub/").existed_rev, 5);
    assert_int_equal(find(&t, "/d/old").absent_rev, 5);
    assert_int_equal(find(&t, "/d/sub").absent_rev, 0); /* the directory would hide that file */
    shown_names_visit(&t, slice_of_text("/d/"), append_key, &keys);
    assert_string_equal(buf_text(&keys), "/d/f /d/sub/ ");
    note_listing(&t, 6, (const char *[]){NULL});
    assert_false(shown_exists(find(&t, "/d/f")));
}

static void only_what_the_cache_has_reached_is_dropped(void **state)
{
    CLEANUP(table_fini) struct shown_names t = {0};

    (void)state;
    note(&t, "/old", (struct shown){.existed_rev = 5});
    note(&t, "/gone", (struct shown){.absent_rev = 6});
    note_listing(&t, 6, (const char *[]){"/d/f", NULL});
    shown_names_drop(&t, 5);
    assert_int_equal(find(&t, "/old").existed_rev, 0);
    assert_int_equal(find(&t, "/gone").absent_rev, 6);
    assert_int_equal(find(&t, "/d/f").existed_rev, 6);
    shown_names_drop(&t, 6);
    assert_int_equal(t.bytes, 0);
}

static void a_directory_has_its_newest_attributes_until_the_cache_has_them(void **state)
{
    CLEANUP(table_fini) struct shown_names t = {0};
    struct slice prefix = slice_of_text("/d/");

    (void)state;
    note(&t, "/d/f", (struct shown){.existed_rev = 3});
    assert_null(shown_names_find_attributes(&t, prefix));
    shown_names_note_attributes(&t, prefix, &(struct attributes){.mode = 0700}, 6);
    shown_names_note_attributes(&t, prefix, &(struct attributes){.mode = 0755}, 5);
    shown_names_drop(&t, 5);
    assert_int_equal(shown_names_find_attributes(&t, prefix)->mode, 0700);
    note(&t, "/d/f", (struct shown){.existed_rev = 7});
    shown_names_drop(&t, 6);
    assert_null(shown_names_find_attributes(&t, prefix));
}

static void a_claim_ends_with_its_name_or_when_the_cache_has_reached_it(void **state)
{
    CLEANUP(table_fini) struct shown_names t = {0};

    (void)state;
    note(&t, "/outer/", (struct shown){.absent_rev = 4});
    shown_names_note_claim(&t, slice_of_text("/outer/"), GROUP, 5);
    shown_names_note_claim(&t, slice_of_text("/inner/"), GROUP, 6);
    assert_int_equal(shown_names_claim_rev(&t, GROUP), 6);
    assert_int_equal(shown_names_claim_rev(&t, OTHER_GROUP), 0);
    note(&t, "/inner/", (struct shown){.absent_rev = 7});
    shown_names_drop(&t, 4);
    assert_int_equal(shown_names_claim_rev(&t, GROUP), 5);
    shown_names_drop(&t, 7);
    assert_int_equal(shown_names_claim_rev(&t, GROUP), 0);
    assert_int_equal(t.claim_rev, 0);
}

static void a_full_table_stops_growing_and_still_knows_every_winner(void **state)
{
    CLEANUP(table_fini) struct shown_names t = {0};
    static const uint8_t key[LONG_KEY_BYTES];
    int64_t rev = 0;
    size_t bytes;

    (void)state;
    while (t.bytes <= SHOWN_NAMES_BYTES_MAX)
        shown_names_note_claim(&t, slice_of(key, sizeof key), 1, ++rev);
    bytes = t.bytes;
    shown_names_note_claim(&t, slice_of_text("/lock/"), GROUP, rev + 2);
    shown_names_note_claim(&t, slice_of_text("/earlier/"), GROUP + SHOWN_CLAIM_SLOTS, rev + 1);
    note(&t, "/f", (struct shown){.existed_rev = rev});
    note_listing(&t, rev, (const char *[]){"/d/f", NULL});
    assert_int_equal(t.bytes, bytes);
    shown_names_drop(&t, rev);
    assert_int_equal(t.claim_rev, rev + 2);
    assert_int_equal(shown_names_claim_rev(&t, GROUP), rev + 2);
    assert_true(shown_names_claim_rev(&t, GROUP + SHOWN_CLAIM_SLOTS) > rev);
    assert_int_equal(shown_names_claim_rev(&t, OTHER_GROUP), 0);
    shown_names_drop(&t, rev + 2);
    assert_int_equal(shown_names_claim_rev(&t, GROUP), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_newest_revision_decides_in_any_order),
        cmocka_unit_test(a_name_is_absent_with_a_directory_above_it),
        cmocka_unit_test(a_listing_shows_its_names_and_no_others),
        cmocka_unit_test(only_what_the_cache_has_reached_is_dropped),
        cmocka_unit_test(a_directory_has_its_newest_attributes_until_the_cache_has_them),
        cmocka_unit_test(a_claim_ends_with_its_name_or_when_the_cache_has_reached_it),
        cmocka_unit_test(a_full_table_stops_growing_and_still_knows_every_winner),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
