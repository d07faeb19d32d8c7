/* SPDX-License-Identifier: Apache-2.0 */
/* Stored attributes: their keys, the file that they belong to, and changes to them. */
#include "tests/unit/check.h"

#include <errno.h>
#include <string.h>
#include <sys/xattr.h>

#include "common/clock.h"
#include "fskeys/attributes.h"
#include "fsd/inode/listing.h"

static const struct attributes_file f5 = {.create_rev = 5, .mod_rev = 7}, made_now = {0};
static struct arena arena;

static int set_up(void **state)
{
    (void)state;
    arena_init(&arena);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    arena_fini(&arena);
    return 0;
}

/* Decodes the message as if revision rev had written it. */
static void store(struct attributes *a, const struct buf *message, int64_t rev)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;

    kv.mod_revision = rev;
    kv.value = (ProtobufCBinaryData){.len = buf_len(message), .data = message->data + message->start};
    attributes_read_retained(a, &kv, rev * NS_PER_S, &arena);
}

static void change(struct attributes *a, const struct attributes_change *c, const struct attributes_file *f, int64_t rev)
{
    struct buf message = {0};

    assert_int_equal(attributes_change(a, c, f, &arena, &message), 0);
    store(a, &message, rev);
    buf_fini(&message);
}

/* ---- keys ---- */

static void each_file_and_directory_has_a_key_of_its_own(void **state)
{
    static const struct {
        const char *key;
        bool dir;
        const char *expected;
        size_t len;
    } rows[] = {
        {"/f", false, "\0attr:/\0f", 9},     {"/d/", true, "\0attr:/\0d/", 10},    {"/d/f", false, "\0attr:/d/\0f", 11},
        {"/d/", false, "\0attr:/d/\0", 10},  {"/", true, "\0attr:\0/", 8},         {"f", false, "\0attr:\0f", 8},
        {"/d//", true, "\0attr:/d/\0/", 11}, {"/d//", false, "\0attr:/d//\0", 11},
    };
    struct buf key = {0};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct slice directory, component, of = slice_of_text(rows[i].key);
        attributes_key(rows[i].dir, of, &key);
        assert_int_equal(buf_len(&key), rows[i].len);
        assert_memory_equal(buf_slice(&key).data, rows[i].expected, rows[i].len);
        assert_true(attributes_owner(buf_slice(&key), &directory, &component));
        assert_int_equal(directory.len + component.len, of.len);
        assert_memory_equal(directory.data, of.data, directory.len);
        assert_memory_equal(component.data, of.data + directory.len, component.len);
        assert_int_equal(slice_ends_with_slash(component), rows[i].dir);
    }
    attributes_key(true, slice_of_text(""), &key);
    assert_int_equal(buf_len(&key), 0);
    buf_fini(&key);
}

static void a_stamp_key_is_not_an_attribute_key(void **state)
{
    static const char *const prefixes[] = {"/", "/d/", "/d//", "d/"};
    struct slice directory, component;
    struct buf key = {0}, attributes = {0};

    (void)state;
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        attributes_stamp_key(slice_of_text(prefixes[i]), &key);
        attributes_key(true, slice_of_text(prefixes[i]), &attributes);
        assert_true(slice_has_prefix(buf_slice(&key), buf_slice(&attributes)));
        assert_false(attributes_owner(buf_slice(&key), &directory, &component));
        assert_true(attributes_stamp_owner(buf_slice(&key), &directory, &component));
        assert_int_equal(directory.len + component.len, strlen(prefixes[i]));
        assert_memory_equal(component.data, prefixes[i] + directory.len, component.len);
        assert_false(attributes_stamp_owner(buf_slice(&attributes), &directory, &component));
    }
    attributes_key(false, slice_of_text("/d/\1"), &key); /* a file of that name */
    assert_false(attributes_stamp_owner(buf_slice(&key), &directory, &component));
    attributes_stamp_key(slice_of_text(""), &key);
    assert_int_equal(buf_len(&key), 0);
    buf_fini(&key);
    buf_fini(&attributes);
}

static void other_keys_are_not_attribute_keys(void **state)
{
    struct slice directory, component;

    (void)state;
    assert_false(attributes_owner(slice_of_text("/f"), &directory, &component));
    assert_false(attributes_owner(slice_of("\0attr:", 6), &directory, &component));
    assert_false(attributes_owner(slice_of("\0attr:/f", 8), &directory, &component));
    assert_false(attributes_owner(slice_of("\0attr:/d/f/", 11), &directory, &component));
}

static bool is_in(struct slice key, const struct buf *first, const struct buf *end)
{
    return slice_compare(key, buf_slice(first)) >= 0 && slice_compare(key, buf_slice(end)) < 0;
}

static void one_range_covers_only_direct_children(void **state)
{
    static const struct {
        const char *key;
        bool dir, is_child;
    } rows[] = {{"/d/f", false, true}, {"/d/e/", true, true},    {"/d/", false, true},
                {"/d/", true, false},  {"/d/e/f", false, false}, {"/de", false, false}};
    struct buf key = {0}, first = {0}, end = {0};

    (void)state;
    attributes_of_children(slice_of_text("/d/"), &first, &end);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        attributes_key(rows[i].dir, slice_of_text(rows[i].key), &key);
        assert_int_equal(is_in(buf_slice(&key), &first, &end), rows[i].is_child);
    }
    buf_fini(&key);
    buf_fini(&first);
    buf_fini(&end);
}

/* ---- files ---- */

static void attributes_belong_to_one_creation_of_a_file(void **state)
{
    struct attributes a = {0};

    (void)state;
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_MODE, .mode = S_IFREG | 0600}, &f5, 9);
    assert_true(attributes_belong(&a, &f5));
    assert_true(attributes_belong(&a, &(struct attributes_file){5, 30}));
    assert_false(attributes_belong(&a, &(struct attributes_file){12, 12}));
    assert_int_equal(a.mode, S_IFREG | 0600);
    attributes_fini(&a);
    /* A transaction that creates the file does not know its own revision. */
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_MODE, .mode = S_IFLNK | 0777}, &made_now, 9);
    assert_true(attributes_are_of_link(&a, &(struct attributes_file){9, 9}));
    assert_false(attributes_are_of_link(&a, &f5));
    attributes_fini(&a);
}

/* The put may come from another client, or from a write that was in flight when the link replaced the file. */
static void a_link_that_is_written_is_a_plain_file(void **state)
{
    const struct attributes_file link = {9, 9}, written = {9, 10};
    struct attributes a = {0};

    (void)state;
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_MODE, .mode = S_IFLNK | 0777}, &made_now, 9);
    assert_true(attributes_are_of_link(&a, &link));
    assert_false(attributes_belong(&a, &written));
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_UID, .uid = 7}, &written, 11);
    assert_false(attributes_are_of_link(&a, &written));
    assert_int_equal(a.set, ATTRIBUTE_UID);
    attributes_fini(&a);
}

static void attributes_of_an_older_file_are_ignored(void **state)
{
    struct attributes a = {0};

    (void)state;
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_UID, .uid = 7}, &(struct attributes_file){.create_rev = 3}, 4);
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_MODE, .mode = S_IFREG | 0600}, &f5, 9);
    assert_int_equal(a.set, ATTRIBUTE_MODE);
    attributes_fini(&a);
}

static void a_change_preserves_other_attributes(void **state)
{
    static const struct timespec at = {.tv_sec = -5, .tv_nsec = 6};
    struct attributes a = {0};

    (void)state;
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_MODE | ATTRIBUTE_GID, .mode = S_IFREG | 0600, .gid = 0}, &made_now, 5);
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_MTIME, .mtime = at}, &f5, 8);
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_UID, .uid = 7}, &f5, 9);
    assert_true(attributes_belong(&a, &f5));
    assert_int_equal(a.set, ATTRIBUTE_MODE | ATTRIBUTE_UID | ATTRIBUTE_GID | ATTRIBUTE_MTIME);
    assert_int_equal(a.mode, S_IFREG | 0600);
    assert_int_equal(a.uid, 7);
    assert_int_equal(a.mtime.tv_sec, -5);
    assert_int_equal(a.mtime.tv_nsec, 6);
    assert_int_equal(a.mtime_rev, 7);
    attributes_fini(&a);
}

/* The time comes from the store's clock, as for every write. */
static void utime_now_becomes_the_commit_time(void **state)
{
    struct attributes_change touch = {.set = ATTRIBUTE_MTIME, .mtime = {.tv_nsec = UTIME_NOW}};
    struct attributes a = {0};

    (void)state;
    change(&a, &touch, &f5, 8);
    assert_int_equal(a.mtime.tv_sec, 8);
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_UID, .uid = 7}, &f5, 9);
    assert_int_equal(a.mtime.tv_sec, 8);
    attributes_fini(&a);
}

static void a_corrupt_message_grants_no_access(void **state)
{
    struct attributes a = {0};
    struct buf junk = {0};

    (void)state;
    buf_append_text(&junk, "\xff\xff");
    store(&a, &junk, 5);
    assert_int_equal(a.set, ATTRIBUTE_MODE);
    assert_int_equal(a.mode & 077, 0);
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_UID, .uid = 7}, &f5, 9);
    assert_int_equal(a.mode & 077, 0);
    attributes_fini(&a);
    buf_fini(&junk);
}

static void unknown_fields_are_preserved(void **state)
{
    static const uint8_t newer[] = {0xf8, 0x06, 0x01}; /* field 111 */
    struct attributes a = {0};
    struct buf message = {0};

    (void)state;
    buf_append(&message, newer, sizeof newer);
    store(&a, &message, 5);
    change(&a, &(struct attributes_change){.set = ATTRIBUTE_UID, .uid = 7}, &f5, 9);
    assert_non_null(memmem(a.bytes->data, a.bytes->len, newer, sizeof newer));
    attributes_fini(&a);
    buf_fini(&message);
}

static void a_rename_keeps_a_valid_mtime(void **state)
{
    struct attributes_change c = {.set = ATTRIBUTE_MODE | ATTRIBUTE_MTIME, .mode = S_IFREG | 0600, .mtime = {.tv_sec = 3}};
    const struct attributes_file written = {.create_rev = 5, .mod_rev = 8}, over = {.create_rev = 2};
    struct attributes a = {0}, moved = {0};
    struct buf message = {0};

    (void)state;
    change(&a, &c, &f5, 8);
    assert_true(attributes_move(&a, &f5, &over, &arena, &message));
    store(&moved, &message, 20);
    assert_true(attributes_belong(&moved, &over));
    assert_int_equal(moved.set, c.set);
    assert_int_equal(moved.mtime_rev, 20);
    assert_true(attributes_move(&a, &written, &made_now, &arena, &message));
    store(&moved, &message, 20);
    assert_true(attributes_belong(&moved, &(struct attributes_file){20, 20}));
    assert_int_equal(moved.set, ATTRIBUTE_MODE);
    assert_false(attributes_move(&a, &over, &made_now, &arena, &message)); /* another file's */
    attributes_fini(&a);
    attributes_fini(&moved);
    buf_fini(&message);
}

/* ---- extended attributes ---- */

static void extended_attributes_are_set_replaced_and_removed(void **state)
{
    struct attributes_change c = {.set = ATTRIBUTE_EXTENDED, .name = slice_of_text("user.a"), .value = slice_of_text("1")};
    struct attributes a = {0};
    struct buf out = {0};
    struct slice value;

    (void)state;
    c.flags = XATTR_REPLACE;
    assert_int_equal(attributes_change(&a, &c, &f5, &arena, &out), ENODATA);
    c.flags = XATTR_CREATE;
    change(&a, &c, &f5, 8);
    assert_int_equal(attributes_change(&a, &c, &f5, &arena, &out), EEXIST);
    c.flags = 0;
    c.name = slice_of_text("user.b");
    c.value = slice_of_text("");
    change(&a, &c, &f5, 9);
    attributes_list_extended(blob_slice(a.bytes), &arena, &out);
    assert_int_equal(buf_len(&out), 14);
    assert_memory_equal(buf_slice(&out).data, "user.a\0user.b", 14);
    c = (struct attributes_change){.set = ATTRIBUTE_EXTENDED, .name = slice_of_text("user.a"), .remove = true};
    change(&a, &c, &f5, 10);
    assert_false(attributes_extended(blob_slice(a.bytes), slice_of_text("user.a"), &arena, &value));
    assert_true(attributes_extended(blob_slice(a.bytes), slice_of_text("user.b"), &arena, &value));
    assert_int_equal(value.len, 0);
    assert_int_equal(attributes_change(&a, &c, &f5, &arena, &out), ENODATA);
    attributes_fini(&a);
    buf_fini(&out);
}

static void oversized_attributes_are_rejected(void **state)
{
    static const uint8_t much[ATTRIBUTES_BYTES_MAX];
    struct attributes_change c = {.set = ATTRIBUTE_EXTENDED, .name = slice_of_text("user.a"), .value = slice_of(much, sizeof much)};
    struct buf out = {0};

    (void)state;
    assert_int_equal(attributes_change(NULL, &c, &f5, &arena, &out), ENOSPC);
    buf_fini(&out);
}

/* ---- permissions ---- */

static void changes_follow_posix_permissions(void **state)
{
    static const gid_t groups[] = {100, 20};
    const struct attributes_caller root = {0}, owner = {7, groups, 2}, other = {8, groups, 2};
    const struct attributes_change chmod = {.set = ATTRIBUTE_MODE}, give = {.set = ATTRIBUTE_UID, .uid = 8},
                                   keep = {.set = ATTRIBUTE_UID, .uid = 7};
    const struct attributes_change share = {.set = ATTRIBUTE_GID, .gid = 20}, intrude = {.set = ATTRIBUTE_GID, .gid = 21};
    const struct attributes_change touch = {.set = ATTRIBUTE_MTIME, .mtime = {.tv_nsec = UTIME_NOW}}, date = {.set = ATTRIBUTE_MTIME};

    (void)state;
    assert_true(attributes_may_change(&root, 7, &give));
    assert_true(attributes_may_change(&owner, 7, &chmod));
    assert_true(attributes_may_change(&owner, 7, &keep));
    assert_false(attributes_may_change(&owner, 7, &give));
    assert_true(attributes_may_change(&owner, 7, &share));
    assert_false(attributes_may_change(&owner, 7, &intrude));
    assert_true(attributes_may_change(&owner, 7, &date));
    assert_false(attributes_may_change(&other, 7, &chmod));
    assert_false(attributes_may_change(&other, 7, &date));
    assert_true(attributes_may_change(&other, 7, &touch));
}

/* ---- listings ---- */

static void a_listing_separates_file_and_directory_attributes(void **state)
{
    static const char *const components[] = {"", "a", "a-b", "a/", "a0", "b/"}; /* in the order of keys */
    struct listing l = {0};
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;

    (void)state;
    assert_false(listing_attributes(&l, slice_of_text("a"), false, &kv));
    for (size_t i = 0; i < sizeof components / sizeof *components; i++) {
        kv.mod_revision = (int64_t)i + 1;
        listing_add_attributes(&l, slice_of_text(components[i]), &kv);
    }
    for (size_t i = 0; i < sizeof components / sizeof *components; i++) {
        struct slice c = slice_of_text(components[i]);
        bool dir = slice_ends_with_slash(c);
        assert_true(listing_attributes(&l, slice_of(c.data, c.len - dir), dir, &kv));
        assert_int_equal(kv.mod_revision, i + 1);
    }
    listing_add_stamp(&l, slice_of_text("b/"), &kv);
    assert_true(listing_stamp(&l, slice_of_text("b"), &kv));
    assert_false(listing_stamp(&l, slice_of_text("a"), &kv));
    assert_false(listing_attributes(&l, slice_of_text("b"), false, &kv));
    assert_false(listing_attributes(&l, slice_of_text("a-b"), true, &kv));
    listing_fini(&l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_file_and_directory_has_a_key_of_its_own),
        cmocka_unit_test(a_stamp_key_is_not_an_attribute_key),
        cmocka_unit_test(other_keys_are_not_attribute_keys),
        cmocka_unit_test(one_range_covers_only_direct_children),
        cmocka_unit_test(attributes_belong_to_one_creation_of_a_file),
        cmocka_unit_test(a_link_that_is_written_is_a_plain_file),
        cmocka_unit_test(attributes_of_an_older_file_are_ignored),
        cmocka_unit_test(a_change_preserves_other_attributes),
        cmocka_unit_test(utime_now_becomes_the_commit_time),
        cmocka_unit_test(a_corrupt_message_grants_no_access),
        cmocka_unit_test(unknown_fields_are_preserved),
        cmocka_unit_test(a_rename_keeps_a_valid_mtime),
        cmocka_unit_test(extended_attributes_are_set_replaced_and_removed),
        cmocka_unit_test(oversized_attributes_are_rejected),
        cmocka_unit_test(changes_follow_posix_permissions),
        cmocka_unit_test(a_listing_separates_file_and_directory_attributes),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
