/* SPDX-License-Identifier: Apache-2.0 */
/* File operations derived from the keys of one revision. */
#include "tests/unit/check.h"

#include <string.h>

#include "common/buf.h"
#include "fsd/inotify/actions.h"

static void record_action(void *arg, const struct file_action *a)
{
    static const char *const words[] = {
        [ACTION_CREATE] = "make", [ACTION_WRITE] = "write", [ACTION_REMOVE] = "remove", [ACTION_RENAME] = "move"};
    struct buf *out = arg;

    buf_printf(out, "%s%s %.*s", buf_len(out) ? ", " : "", a->is_moved ? "leave" : words[a->kind], (int)a->key.len,
               (const char *)a->key.data);
    if (!a->is_dir && slice_ends_with_slash(a->key))
        buf_append_text(out, "%empty");
    if (a->kind == ACTION_RENAME)
        buf_printf(out, " %.*s", (int)a->to.len, (const char *)a->to.data);
    if (a->is_arrival)
        buf_append_text(out, " by a move");
    if (a->kind == ACTION_CREATE && a->has_content)
        buf_append_text(out, " with content");
}

/*
 * Each word of `text` is a sign and a key: '-' deleted, '~' deleted before it is created again, '+' created, '=' overwritten. A '.' after
 * the sign means an empty value. The root and /x/ exist before and after the revision; other directories only where a key says so.
 */
static void check_actions(const char *text, const char *expected)
{
    struct key_change changes[16];
    struct buf found = {0};
    size_t count = 0;

    for (const char *word = text; *word; count++) {
        size_t len = strcspn(word, " ");
        bool is_empty = word[1] == '.';
        changes[count] = (struct key_change){.key = slice_of(word + 1 + is_empty, len - 1 - is_empty),
                                             .is_deleted = *word == '-' || *word == '~',
                                             .is_new = *word == '+',
                                             .is_empty = is_empty || *word == '-' || *word == '~'};
        changes[count].existing_len = slice_has_prefix(changes[count].key, slice_of_text("/x/")) ? 3 : 1;
        changes[count].is_replaced = *word == '~';
        word += len + strspn(word + len, " ");
    }
    actions_of_revision(changes, count, record_action, &found);
    assert_string_equal(buf_text(&found), expected);
    buf_fini(&found);
}

static void each_change_becomes_an_action(void **state)
{
    static const struct {
        const char *changes, *acts;
    } rows[] = {
        {"", ""},
        {"+/f", "make /f with content"},
        {"+./f", "make /f"},
        {"=/f", "write /f"},
        {"-/f", "remove /f"},
        {"+./d/", "make /d/"},
        {"+/d/", "make /d/, make /d/%empty with content"},
        {"+./x/", ""},
        {"-/x/", ""},
        {"+/d/e/f +/a +/d/g", "make /d/, make /d/e/, make /d/e/f with content, make /a with content, make /d/g with content"},
        {"-/d/", "remove /d/"},
        {"+/a =/b", "make /a with content, write /b"},
        {"-/d/ -/d/a -/d/b/c", "remove /d/b/c, remove /d/a, remove /d/b/, remove /d/"},
        {"-/d/ -/d/f ~/e/ +./e/ +./e/f", "remove /d/f, remove /d/, make /e/ by a move, make /e/f"},
        {"~/d/ -/d/f ~/e/ +./d/ +./e/ +./e/f", "remove /d/f, remove /e/, remove /d/, make /d/, make /e/, make /e/f"}, /* an exchange */
        {"-/d/a -/d/b +/d", "remove /d/b, remove /d/a, remove /d/, make /d with content"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check_actions(rows[i].changes, rows[i].acts);
}

static void matching_deletes_and_puts_are_a_rename(void **state)
{
    static const struct {
        const char *changes, *acts;
    } rows[] = {
        {"-/a +/b", "move /a /b"},
        {"+/b -/a", "move /a /b"},
        {"=/b -/a", "move /a /b"}, /* over an existing file */
        {"-/d/ +./e/", "move /d/ /e/"},
        {"-/x/d/ -/x/d/f -/x/d/g/h +./y/d/ +/y/d/f +/y/d/g/h", "leave /x/d/g/, make /y/, move /x/d/ /y/d/"},
        {"-/x/f +/f +./x/", "move /x/f /f"}, /* the directory's last entry; its marker is written */
        {"-/x/f +./x/", "remove /x/f"},      /* the marker is not a mkdir */
        {"-/d/e/f +/g/h/f", "make /g/, make /g/h/, move /d/e/f /g/h/f, remove /d/e/, remove /d/"},
        {"-/d/f +/d", "remove /d/f, remove /d/, make /d with content"},
        {"-/d +/d/f", "remove /d, make /d/, make /d/f with content"},
        {"-/x/ +./e/", "make /e/"}, /* the directory has other keys */
        {"-/x/d/ +/x/", "remove /x/d/, make /x/%empty with content"},
        {"-/a -/b +/c +/d", "remove /b, remove /a, make /c with content, make /d with content"},
        {"-/d/ -/d/f +/g", "remove /d/f, remove /d/, make /g with content"},
        {"-/d/ +/f", "remove /d/, make /f with content"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check_actions(rows[i].changes, rows[i].acts);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_change_becomes_an_action),
        cmocka_unit_test(matching_deletes_and_puts_are_a_rename),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
