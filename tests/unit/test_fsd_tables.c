/* SPDX-License-Identifier: Apache-2.0 */
/* What the mount knows: inodes, the newest revision heard by name, when a revision was, the children of a directory. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "fsd/inode/listing.h"
#include "fsd/inode/heard_changes.h"
#include "fsd/inode/ino.h"
#include "fsd/client/recent_revisions.h"
#include "fsd/client/revclock.h"

/* ---- inodes ---- */

static struct slice key(const char *text)
{
    return slice_of_text(text);
}

static void an_inode_lives_as_long_as_somebody_counts_on_it(void **state)
{
    struct ino_table t;
    struct ino *i;
    uint64_t id;

    (void)state;
    ino_table_init(&t, key("/"), 1000);
    assert_int_equal(ino_find(&t, VIEW_PLAIN, INO_DIR, key("/"))->id, INO_ROOT);
    i = ino_get(&t, VIEW_PLAIN, INO_FILE, key("/k"));
    id = i->id;
    ino_hold(i);
    i->lookups = 2;
    assert_ptr_equal(ino_get(&t, VIEW_PLAIN, INO_FILE, key("/k")), i);
    assert_ptr_not_equal(ino_get(&t, VIEW_LINEARIZABLE, INO_FILE, key("/k")), i);
    assert_ptr_not_equal(ino_get(&t, VIEW_PLAIN, INO_DIR, key("/k")), i);
    ino_forget(&t, i, 1);
    ino_release(&t, i);
    assert_ptr_equal(ino_by_id(&t, id), i);
    ino_forget(&t, i, 5); /* more than the kernel ever counted */
    assert_null(ino_by_id(&t, id));
    assert_null(ino_find(&t, VIEW_PLAIN, INO_FILE, key("/k")));
    ino_table_fini(&t);
}

static void a_name_that_leads_elsewhere_leaves_the_old_inode_to_its_handles(void **state)
{
    struct ino_table t;
    struct ino *old, *now, *moved;

    (void)state;
    ino_table_init(&t, key("/"), 1000);
    old = ino_get(&t, VIEW_PLAIN, INO_FILE, key("/k"));
    ino_hold(old);
    ino_unlink(&t, old);
    assert_false(old->linked);
    now = ino_get(&t, VIEW_PLAIN, INO_FILE, key("/k"));
    assert_ptr_not_equal(now, old);
    assert_true(slice_equal(ino_key(old), key("/k")));
    moved = ino_get(&t, VIEW_PLAIN, INO_FILE, key("/m"));
    ino_unlink(&t, now);
    ino_set_key(&t, moved, key("/k"));
    assert_ptr_equal(ino_find(&t, VIEW_PLAIN, INO_FILE, key("/k")), moved);
    assert_null(ino_find(&t, VIEW_PLAIN, INO_FILE, key("/m")));
    ino_release(&t, old);
    ino_table_fini(&t);
}

static void values_beyond_the_bound_are_let_go_least_recently_used_first(void **state)
{
    struct ino_table t;
    struct ino *i[3];
    uint8_t bytes[400] = {0};

    (void)state;
    ino_table_init(&t, key("/"), 1000);
    for (int n = 0; n < 3; n++) {
        char name[3] = {'/', (char)('a' + n), 0};
        struct blob *b = blob_new(slice_of(bytes, sizeof bytes));
        i[n] = ino_get(&t, VIEW_PLAIN, INO_FILE, key(name));
        if (n == 2)
            ino_touch(&t, i[0]);
        ino_set_value(&t, i[n], b);
        blob_unref(b);
    }
    assert_non_null(i[0]->value);
    assert_null(i[1]->value);
    assert_non_null(i[2]->value);
    assert_int_equal(t.value_bytes, 800);
    ino_set_value(&t, i[0], NULL);
    assert_int_equal(t.value_bytes, 400);
    ino_table_fini(&t);
}

static void a_number_is_the_same_on_every_mount_and_another_for_what_is_made_anew(void **state)
{
    uint64_t n = ino_number(VIEW_PLAIN, INO_FILE, key("/k"), 7, 0);

    (void)state;
    assert_int_equal(n, ino_number(VIEW_PLAIN, INO_FILE, key("/k"), 7, 0));
    assert_int_not_equal(n, ino_number(VIEW_PLAIN, INO_FILE, key("/k"), 8, 0));
    assert_int_not_equal(n, ino_number(VIEW_PLAIN, INO_FILE, key("/k"), 7, 2));
    assert_int_not_equal(n, ino_number(VIEW_PLAIN, INO_FILE, key("/l"), 7, 0));
    assert_int_not_equal(n, ino_number(VIEW_LINEARIZABLE, INO_FILE, key("/k"), 7, 0));
    assert_int_not_equal(ino_number(VIEW_LINEARIZABLE, INO_DIR, key("/k"), 0, 0), ino_number(VIEW_WATCH, INO_DIR, key("/k"), 0, 0));
    assert_int_equal(ino_number(VIEW_WATCH, INO_FILE, key("/k"), 0, 0), ino_number(VIEW_WATCH, INO_FILE, key("/k"), 7, 0));
    assert_int_not_equal(ino_number(VIEW_PLAIN, INO_DIR, key("/k"), 0, 0), ino_number(VIEW_PLAIN, INO_FILE, key("/k"), 0, 0));
}

/* ---- what was heard ---- */

static void an_answer_from_before_what_was_heard_is_not_kept(void **state)
{
    static struct heard h;

    (void)state;
    heard_reset(&h, 10);
    assert_false(heard_allows(&h, key("/k"), 9)); /* nothing is known of what happened up to then */
    assert_true(heard_allows(&h, key("/k"), 10));
    heard_note(&h, key("/k"), 15);
    assert_false(heard_allows(&h, key("/k"), 14));
    assert_true(heard_allows(&h, key("/k"), 15));
    heard_note(&h, key("/k"), 12); /* out of order: the newest counts */
    assert_false(heard_allows(&h, key("/k"), 14));
    heard_reset(&h, 20);
    assert_true(heard_allows(&h, key("/k"), 20));
}

static void a_path_is_noted_with_its_directories_up_to_the_root(void **state)
{
    static const char *const noted[] = {"/r/", "/r/a/", "/r/a//", "/r/a//f"}, *const others[] = {"/", "/r/a", "/r/a//f/"};
    static struct heard h;

    (void)state;
    heard_note_path(&h, key("/r/a//f"), strlen("/r/"), 15);
    for (size_t i = 0; i < sizeof noted / sizeof *noted; i++)
        assert_false(heard_allows(&h, key(noted[i]), 14));
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_true(heard_allows(&h, key(others[i]), 14));
}

static void names_that_share_a_slot_never_hide_an_event(void **state)
{
    static struct heard h;
    char name[16];

    (void)state;
    heard_reset(&h, 1);
    for (int n = 0; n < 20000; n++) {
        snprintf(name, sizeof name, "/k%d", n);
        heard_note(&h, key(name), 2 + n);
    }
    for (int n = 0; n < 20000; n++) {
        snprintf(name, sizeof name, "/k%d", n);
        assert_false(heard_allows(&h, key(name), 1 + n));
    }
}

static void a_revision_was_when_it_or_a_later_one_was_first_heard_of(void **state)
{
    static struct revclock c;

    (void)state;
    assert_int_equal(revclock_when(&c, 5), 0);
    revclock_note(&c, 10, 1000);
    revclock_note(&c, 10, 2000); /* heard of already */
    revclock_note(&c, 8, 3000);
    revclock_note(&c, 20, 4000);
    assert_int_equal(revclock_when(&c, 1), 1000);
    assert_int_equal(revclock_when(&c, 10), 1000);
    assert_int_equal(revclock_when(&c, 11), 4000);
    assert_int_equal(revclock_when(&c, 99), 4000);
    revclock_note(&c, 30, 3500); /* the wall clock was set back */
    assert_int_equal(revclock_when(&c, 30), 4000);
}

static void times_never_go_back_however_many_revisions_there_were(void **state)
{
    static struct revclock c;
    int64_t last = 0;

    (void)state;
    for (int64_t rev = 1; rev <= 10000; rev++)
        revclock_note(&c, rev, rev * 10);
    assert_true(c.count <= REVCLOCK_SAMPLES);
    for (int64_t rev = 1; rev <= 10000; rev++) {
        int64_t ns = revclock_when(&c, rev);
        assert_true(ns >= last && ns >= rev * 10);
        last = ns;
    }
    assert_int_equal(last, 100000);
}

static void a_revision_is_recent_for_a_minute_however_many_follow(void **state)
{
    enum { PER_SECOND = 100, FIRST = 10 };
    struct recent_revisions r = {0};

    (void)state;
    for (int64_t rev = FIRST; rev < 200 * PER_SECOND; rev++) {
        int64_t now_ns = rev * NS_PER_S / PER_SECOND, youngest_old = rev - (RECENT_SECONDS + 1) * PER_SECOND;
        int64_t oldest_recent = rev - RECENT_SECONDS * PER_SECOND + 1;
        recent_revisions_note(&r, rev, true, now_ns);
        assert_int_equal(recent_revisions_has(&r, oldest_recent, now_ns), oldest_recent > FIRST);
        assert_false(recent_revisions_has(&r, youngest_old, now_ns));
    }
}

static void no_revision_of_a_long_gap_is_recent(void **state)
{
    struct recent_revisions r = {0};

    (void)state;
    recent_revisions_note(&r, 10, false, 0);
    recent_revisions_note(&r, 10, false, 50 * NS_PER_S);
    recent_revisions_note(&r, 20, false, 100 * NS_PER_S);
    assert_true(recent_revisions_has(&r, 11, 100 * NS_PER_S));
    recent_revisions_note(&r, 30, false, 200 * NS_PER_S);
    assert_false(recent_revisions_has(&r, 30, 200 * NS_PER_S));
    recent_revisions_note(&r, 40, true, 300 * NS_PER_S);
    assert_false(recent_revisions_has(&r, 30, 300 * NS_PER_S));
    assert_true(recent_revisions_has(&r, 31, 300 * NS_PER_S));
}

/* ---- one read ---- */

enum { LISTER = 7, OTHER = 8, AT = 1000 };

static void a_listing_and_the_first_stat_of_its_reader_are_one_read(void **state)
{
    struct read_reuse r = {.by_listing = {AT, LISTER}};

    (void)state;
    assert_false(read_reuse_for_lookup(&r, OTHER, AT + 1));
    assert_true(read_reuse_for_lookup(&r, LISTER, AT + 1));
    assert_false(read_reuse_for_lookup(&r, LISTER, AT + 1)); /* the second one is another read */
    r.by_listing = (struct reusable_read){AT, LISTER};
    assert_false(read_reuse_for_lookup(&r, LISTER, AT + READ_REUSE_NS));
    r.by_listing = (struct reusable_read){AT, 0};
    assert_false(read_reuse_for_lookup(&r, 0, AT + 1)); /* whoever that is */
}

static void a_look_up_and_the_stat_that_follows_are_one_read(void **state)
{
    struct read_reuse r = {.by_lookup = {AT, LISTER}};

    (void)state;
    assert_true(read_reuse_for_getattr(&r, LISTER, AT + 1));
    assert_false(read_reuse_for_getattr(&r, LISTER, AT + 1));
    r.by_lookup = (struct reusable_read){AT, LISTER};
    assert_false(read_reuse_for_getattr(&r, OTHER, AT + 1));
    assert_false(read_reuse_for_getattr(&r, LISTER, AT + 1)); /* somebody else has looked at it meanwhile */
}

static void who_goes_through_the_names_of_a_listing_need_not_ask_for_the_directory(void **state)
{
    struct read_reuse r = {.listed = {AT, LISTER}};

    (void)state;
    for (unsigned i = 0; i < READ_REUSE_STREAK; i++) {
        assert_false(read_reuse_for_lookup(&r, LISTER, AT + 1));
        read_reuse_count_lookup(&r, true);
    }
    assert_true(read_reuse_for_lookup(&r, LISTER, AT + 1));
    assert_true(read_reuse_for_lookup(&r, LISTER, AT + 2)); /* for each name in it */
    assert_false(read_reuse_for_lookup(&r, OTHER, AT + 2));
    assert_false(read_reuse_was_unchecked(&r, OTHER));
    assert_true(read_reuse_was_unchecked(&r, LISTER));
    assert_false(read_reuse_for_lookup(&r, LISTER, AT + 3));
    assert_false(read_reuse_was_unchecked(&r, LISTER));
}

/* ---- children ---- */

static struct slice take(struct listing *l, const char *prefix, const char *text, const char *value)
{
    Mvccpb__KeyValue kv = {.create_revision = 3};

    kv.key.data = (uint8_t *)(uintptr_t)text;
    kv.key.len = strlen(text);
    kv.value.data = (uint8_t *)(uintptr_t)value;
    kv.value.len = strlen(value);
    return listing_add_key(l, strcmp(prefix, "/") == 0, key(prefix), &kv);
}

static void assert_names(const struct listing *l, const char *names)
{
    struct buf text = {0};

    for (size_t i = 0; i < l->count; i++)
        buf_printf(&text, "%s%s ", child_name(l, &l->children[i]), l->children[i].dir ? "/" : "");
    assert_string_equal(buf_text(&text), names);
    buf_fini(&text);
}

static void a_directory_lists_each_name_once_in_order(void **state)
{
    struct listing l = {0};
    struct slice dir;

    (void)state;
    assert_int_equal(take(&l, "/d/", "/d/", "").len, 0); /* its marker is no child */
    dir = take(&l, "/d/", "/d/b/x", "1");
    assert_true(slice_equal(dir, key("/d/b")));
    take(&l, "/d/", "/d/b", "2"); /* a key that is a directory, too */
    take(&l, "/d/", "/d/a", "3");
    take(&l, "/d/", "/d//y", "4");
    take(&l, "/d/", "/d/50%", "5");
    take(&l, "/d/", "/elsewhere", "6"); /* what nobody asked for */
    listing_add_pending(&l, false, key("a"));
    listing_add_pending(&l, false, key("new"));
    listing_add_value(&l, &(Mvccpb__KeyValue){.mod_revision = 9});
    listing_finish(&l);
    assert_names(&l, "%empty/ %value 50% a b/ new ");
    assert_false(l.children[3].pending); /* the store knows it by now */
    assert_true(l.children[5].pending);
    assert_int_equal(l.children[3].create_rev, 3);
    assert_int_equal(l.children[3].size, 1);
    assert_false(l.children[4].has_marker); /* and is as old as its first key */
    assert_ptr_equal(listing_find(&l, key("b")), &l.children[4]);
    assert_null(listing_find(&l, key("%value"))); /* no component, but the directory's own value */
    assert_null(listing_find(&l, key("c")));
    listing_clear(&l);
    listing_finish(&l);
    assert_int_equal(l.count, 0);
    listing_fini(&l);
}

/* Their keys come as /d/a, /d/a-b, /d/a.c, /d/a/x. */
static void a_directory_stands_before_the_names_that_begin_with_its_own(void **state)
{
    struct listing l = {0};

    (void)state;
    take(&l, "/d/", "/d/a", "1");
    take(&l, "/d/", "/d/a-b", "2");
    take(&l, "/d/", "/d/a.c/x", "3");
    take(&l, "/d/", "/d/a/x", "4");
    take(&l, "/d/", "/d/b", "5");
    listing_finish(&l);
    assert_names(&l, "a/ a-b a.c/ b ");
    assert_true(listing_find(&l, key("a"))->dir);
    listing_fini(&l);
}

static void a_marker_with_a_value_is_a_file_and_views_are_escaped_at_the_top(void **state)
{
    struct listing l = {0};

    (void)state;
    take(&l, "/d/", "/d/", "value");
    take(&l, "/d/", "/d/.watch", "1");
    listing_finish(&l);
    assert_names(&l, "%empty .watch ");
    listing_clear(&l);
    take(&l, "/", "/.watch", "1");
    take(&l, "/", "/./x", "1");
    listing_finish(&l);
    assert_names(&l, "%2E/ %2Ewatch ");
    listing_fini(&l);
}

/* ---- identity of a directory ---- */

static bool is_other_directory(struct dir_keys seen, struct dir_keys now)
{
    struct dir_identity identity = {0};

    dir_identity_update(&identity, &seen);
    return dir_identity_differs(&identity, &now);
}

static void a_directory_is_the_same_while_its_marker_or_its_stamp_remains(void **state)
{
    const struct dir_keys seen = {.rev = 10, .marker_rev = 3, .stamp_rev = 5};

    (void)state;
    assert_false(is_other_directory(seen, (struct dir_keys){.rev = 20, .marker_rev = 3}));
    assert_false(is_other_directory(seen, (struct dir_keys){.rev = 20, .marker_rev = 15, .stamp_rev = 5}));
    assert_true(is_other_directory(seen, (struct dir_keys){.rev = 20, .marker_rev = 15, .stamp_rev = 15}));
    assert_true(is_other_directory(seen, (struct dir_keys){.rev = 20}));
    assert_false(is_other_directory(seen, (struct dir_keys){.rev = 2})); /* from a lagging member */
}

static void an_implicit_directory_adopts_its_first_stamp_unless_that_was_made(void **state)
{
    const struct dir_keys seen = {.rev = 10};

    (void)state;
    assert_false(is_other_directory(seen, (struct dir_keys){.rev = 20}));
    assert_false(is_other_directory(seen, (struct dir_keys){.rev = 20, .marker_rev = 15, .stamp_rev = 15}));
    assert_true(is_other_directory(seen, (struct dir_keys){.rev = 20, .stamp_rev = 15, .is_made = true}));
    assert_false(is_other_directory(seen, (struct dir_keys){.rev = 20, .stamp_rev = 10, .is_made = true})); /* its own rename */
}

static void a_directory_stays_made_while_it_has_the_same_stamp(void **state)
{
    struct dir_identity identity = {0};

    (void)state;
    dir_identity_update(&identity, &(struct dir_keys){.rev = 10, .marker_rev = 5, .stamp_rev = 5, .is_made = true});
    dir_identity_update(&identity, &(struct dir_keys){.rev = 11, .marker_rev = 5, .stamp_rev = 5});
    assert_true(identity.seen.is_made);
    dir_identity_update(&identity, &(struct dir_keys){.rev = 12, .marker_rev = 5, .stamp_rev = 12});
    assert_false(identity.seen.is_made);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_inode_lives_as_long_as_somebody_counts_on_it),
        cmocka_unit_test(a_name_that_leads_elsewhere_leaves_the_old_inode_to_its_handles),
        cmocka_unit_test(values_beyond_the_bound_are_let_go_least_recently_used_first),
        cmocka_unit_test(a_number_is_the_same_on_every_mount_and_another_for_what_is_made_anew),
        cmocka_unit_test(an_answer_from_before_what_was_heard_is_not_kept),
        cmocka_unit_test(a_path_is_noted_with_its_directories_up_to_the_root),
        cmocka_unit_test(names_that_share_a_slot_never_hide_an_event),
        cmocka_unit_test(a_revision_was_when_it_or_a_later_one_was_first_heard_of),
        cmocka_unit_test(times_never_go_back_however_many_revisions_there_were),
        cmocka_unit_test(a_revision_is_recent_for_a_minute_however_many_follow),
        cmocka_unit_test(no_revision_of_a_long_gap_is_recent),
        cmocka_unit_test(a_listing_and_the_first_stat_of_its_reader_are_one_read),
        cmocka_unit_test(a_look_up_and_the_stat_that_follows_are_one_read),
        cmocka_unit_test(who_goes_through_the_names_of_a_listing_need_not_ask_for_the_directory),
        cmocka_unit_test(a_directory_lists_each_name_once_in_order),
        cmocka_unit_test(a_directory_stands_before_the_names_that_begin_with_its_own),
        cmocka_unit_test(a_marker_with_a_value_is_a_file_and_views_are_escaped_at_the_top),
        cmocka_unit_test(a_directory_is_the_same_while_its_marker_or_its_stamp_remains),
        cmocka_unit_test(an_implicit_directory_adopts_its_first_stamp_unless_that_was_made),
        cmocka_unit_test(a_directory_stays_made_while_it_has_the_same_stamp),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
