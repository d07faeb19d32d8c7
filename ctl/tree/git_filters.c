/* SPDX-License-Identifier: Apache-2.0 */
/* A line that sets the filter becomes a pattern, and a line that unsets it becomes a negated pattern. */
#include "ctl/tree/git_filters.h"

#include "common/cleanup.h"
#include "common/text_file.h"

#define BLANKS " \t\r"
#define LFS_POINTER_BEGIN "version https://git-lfs.github.com/spec/v1\noid sha256:"
#define GIT_CRYPT_BEGIN "\0GITCRYPT\0"

/* Appends the first word of a text, which may be quoted as in C, and returns the rest. */
static const char *take_word(const char *text, struct buf *out)
{
    static const char letters[] = "abfnrtv", controls[] = "\a\b\f\n\r\t\v";

    text += strspn(text, BLANKS);
    if (*text != '"') {
        buf_append(out, text, strcspn(text, BLANKS));
        return text + strcspn(text, BLANKS);
    }
    for (text++; *text && *text != '"'; text++)
        if (*text != '\\' || !text[1]) {
            buf_append_byte(out, (uint8_t)*text);
        } else if (strspn(++text, "01234567") >= 3) {
            buf_append_byte(out, (uint8_t)((text[0] - '0') << 6 | (text[1] - '0') << 3 | (text[2] - '0')));
            text += 2;
        } else {
            const char *letter = strchr(letters, *text);

            buf_append_byte(out, (uint8_t)(letter ? controls[letter - letters] : *text));
        }
    return text + (*text == '"');
}

/* The last attribute that concerns the filter decides. */
static enum exclude_verdict match_attributes(const struct git_filters *f, const char *text)
{
    enum exclude_verdict verdict = EXCLUDE_NO_MATCH;
    CLEANUP(buf_fini) struct buf word = {0};

    while (*text) {
        enum exclude_verdict own;
        struct slice w;

        buf_clear(&word);
        text = take_word(text, &word);
        own = exclude_match(&f->macros, buf_text(&word), false);
        w = buf_slice(&word);
        if (slice_is(w, "filter") || slice_is(w, "-filter") || slice_is(w, "!filter") || slice_is(w, "filter=lfs"))
            own = EXCLUDE_NEGATED;
        else if (slice_has_prefix(w, slice_of_text("filter=")))
            own = EXCLUDE_MATCHED;
        verdict = own == EXCLUDE_NO_MATCH ? verdict : own;
    }
    return verdict;
}

/* Adds either the definitions of macros, or the other lines. */
static void add_lines(struct git_filters *f, struct slice text, struct exclude_list *list)
{
    CLEANUP(buf_fini) struct buf line = {0}, word = {0}, pattern = {0};

    text = text_without_bom(text);
    while (text.len) {
        enum exclude_verdict verdict;
        struct slice name;

        buf_clear(&line);
        buf_clear(&word);
        buf_clear(&pattern);
        buf_append_slice(&line, slice_cut_at(&text, '\n'));
        verdict = match_attributes(f, take_word(buf_text(&line), &word));
        name = slice_of_text(buf_text(&word));
        if (verdict == EXCLUDE_NO_MATCH || !name.len || name.data[0] == '#' || name.data[0] == '!' ||
            slice_strip_prefix(&name, slice_of_text("[attr]")) != (list == &f->macros))
            continue;
        buf_append_text(&pattern, verdict == EXCLUDE_NEGATED ? "!" : "");
        buf_append_slice(&pattern, name);
        exclude_add(list, buf_slice(&pattern));
    }
}

void git_filters_add(struct git_filters *f, struct slice base, struct slice text)
{
    if (!base.len)
        add_lines(f, text, &f->macros);
    add_lines(f, text, exclude_scopes_add(&f->files, base));
}

void git_filters_fini(struct git_filters *f)
{
    exclude_scopes_fini(&f->files);
    exclude_fini(&f->macros);
}

bool git_filters_apply_to(const struct git_filters *f, const char *path)
{
    return exclude_scopes_match(&f->files, path, false);
}

bool git_is_lfs_pointer(struct slice content)
{
    return slice_has_prefix(content, slice_of_text(LFS_POINTER_BEGIN));
}

bool git_is_encrypted(struct slice content)
{
    return slice_has_prefix(content, slice_of(GIT_CRYPT_BEGIN, sizeof GIT_CRYPT_BEGIN - 1));
}
