/* SPDX-License-Identifier: Apache-2.0 */
/* What somebody did, told from the keys of one revision. */
#include "tests/unit/check.h"

#include <string.h>

#include "common/buf.h"
#include "fsd/replay/acts.h"

static void write_down(void *arg, const struct file_action *a)
{
    static const char *const words[] = {[ACTION_CREATE] = "make", [ACTION_WRITE] = "write", [ACTION_REMOVE] = "remove", [ACTION_RENAME] = "move"};
    struct buf *out = arg;

    buf_printf(out, "%s%s %.*s", buf_len(out) ? ", " : "", words[a->kind], (int)a->key.len, (const char *)a->key.data);
    if (a->kind == ACTION_RENAME)
        buf_printf(out, " %.*s", (int)a->to.len, (const char *)a->to.data);
    if (a->kind == ACTION_CREATE && a->has_content)
        buf_append_text(out, " with content");
}

/* Words: a sign and a key. '-': it is gone; '+': it is new; '=': it was there. A '.' behind the sign: it is empty. */
static void check_acts(const char *text, const char *expected)
{
    struct change changes[16];
    struct buf found = {0};
    size_t count = 0;

    for (const char *word = text; *word; count++) {
        size_t len = strcspn(word, " ");
        bool is_empty = word[1] == '.';
        changes[count] = (struct change){.key = slice_of(word + 1 + is_empty, len - 1 - is_empty),
                                         .is_gone = *word == '-',
                                         .is_new = *word == '+',
                                         .is_empty = is_empty || *word == '-'};
        word += len + strspn(word + len, " ");
    }
    actions_of_revision(changes, count, write_down, &found);
    assert_string_equal(buf_text(&found), expected);
    buf_fini(&found);
}

static void each_change_is_what_somebody_did(void **state)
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
        {"+/d/", ""}, /* %empty: the directory was there, or is no news */
        {"-/d/", "remove /d/"},
        {"+/a =/b", "make /a with content, write /b"},
        {"-/d/ -/d/a -/d/b/c", "remove /d/b/c, remove /d/a, remove /d/"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check_acts(rows[i].changes, rows[i].acts);
}

static void what_goes_and_comes_as_a_whole_was_moved(void **state)
{
    static const struct {
        const char *changes, *acts;
    } rows[] = {
        {"-/a +/b", "move /a /b"},
        {"+/b -/a", "move /a /b"},
        {"=/b -/a", "move /a /b"}, /* over another one */
        {"-/d/ +./e/", "move /d/ /e/"},
        {"-/x/d/ -/x/d/f -/x/d/g/h +./y/d/ +/y/d/f +/y/d/g/h", "move /x/d/ /y/d/"},
        {"-/x/f +/f +./x/", "move /x/f /f"}, /* the last one in its directory, which stays */
        {"-/x/f +./x/", "remove /x/f"},      /* likewise */
        {"-/a -/b +/c +/d", "remove /b, remove /a, make /c with content, make /d with content"},
        {"-/d/ -/d/f +/g", "remove /d/f, remove /d/, make /g with content"},
        {"-/d/ +/f", "remove /d/, make /f with content"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check_acts(rows[i].changes, rows[i].acts);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_change_is_what_somebody_did),
        cmocka_unit_test(what_goes_and_comes_as_a_whole_was_moved),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
