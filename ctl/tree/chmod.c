/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/chmod.h"

#define EXECUTE_BITS (S_IXUSR | S_IXGRP | S_IXOTH)
#define SET_ID_BITS (S_ISUID | S_ISGID)

struct rule {
    mode_t clears, sets;
};

/* If the text starts with one of the letters, removes it, and adds the value with the same index to *bits. */
static bool take_letter(struct slice *text, const char *letters, const mode_t *values, mode_t *bits)
{
    const char *letter = text->len ? strchr(letters, text->data[0]) : NULL;

    if (!letter)
        return false;
    *bits |= values[letter - letters];
    *text = slice_behind(*text, 1);
    return true;
}

static bool parse_octal(struct slice text, struct rule *ret_rule)
{
    mode_t bits = 0;

    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] < '0' || text.data[i] > '7')
            return false;
        bits = bits * 8 + text.data[i] - '0';
        if (bits > ALLPERMS)
            return false;
    }
    *ret_rule = (struct rule){ALLPERMS, bits};
    return text.len > 0;
}

/* `mode` decides what X means. */
static bool parse_symbolic(struct slice text, mode_t mode, mode_t umask, struct rule *ret_rule)
{
    static const mode_t classes[] = {S_IRWXU | S_ISUID, S_IRWXG | S_ISGID, S_IRWXO, ACCESSPERMS | SET_ID_BITS};
    const mode_t permissions[] = {0444, 0222, EXECUTE_BITS, S_ISDIR(mode) || mode & EXECUTE_BITS ? EXECUTE_BITS : 0, SET_ID_BITS, S_ISVTX};
    mode_t who = 0, bits = 0;
    uint8_t op;

    while (take_letter(&text, "ugoa", classes, &who))
        continue;
    if (!text.len || !strchr("+-=", text.data[0]))
        return false;
    op = text.data[0];
    text = slice_behind(text, 1);
    while (take_letter(&text, "rwxXst", permissions, &bits))
        continue;
    bits &= who ? who | S_ISVTX : ~umask;
    if (op == '-')
        *ret_rule = (struct rule){.clears = bits};
    else if (op == '=')
        *ret_rule = (struct rule){.clears = who ? who & ACCESSPERMS : ACCESSPERMS, .sets = bits};
    else
        *ret_rule = (struct rule){.sets = bits};
    return !text.len;
}

/* Returns false, and the rule in *ret_invalid, for a syntax error. */
static bool apply_rules(const struct chmod_rules *r, mode_t *mode, struct slice *ret_invalid)
{
    static const mode_t types[] = {S_IFDIR, S_IFREG};
    mode_t published = *mode;

    for (struct slice rest = slice_of_text(r->text); rest.len;) {
        struct slice whole = slice_cut_at(&rest, ','), text = whole;
        mode_t type = 0;
        struct rule rule;
        take_letter(&text, "DF", types, &type);
        if (!parse_octal(text, &rule) && !parse_symbolic(text, published, r->umask, &rule)) {
            *ret_invalid = whole;
            return false;
        }
        if (!type || type == (published & S_IFMT))
            *mode = (*mode & ~rule.clears) | rule.sets;
    }
    return true;
}

static enum status validate(const struct chmod_rules *r, mode_t refused_on_dirs, const char *refusal, struct error *ret_error)
{
    mode_t file = S_IFREG, dir = S_IFDIR;
    struct slice invalid;

    if (!apply_rules(r, &file, &invalid) || !apply_rules(r, &dir, &invalid))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--chmod: \"%.*s\" is not a mode; give modes as for rsync, such as D750,F640 or go-w", (int)invalid.len,
                         (const char *)invalid.data);
    if (file & SET_ID_BITS || dir & refused_on_dirs)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--chmod: %s", refusal);
    return ST_OK;
}

enum status chmod_validate(const struct chmod_rules *r, struct error *ret_error)
{
    return validate(r, S_ISUID, "sync sets no set-user-ID bit, and the set-group-ID bit only on directories; use Dg+s or D2750", ret_error);
}

enum status chmod_validate_for_tree(const struct chmod_rules *r, struct error *ret_error)
{
    return validate(r, SET_ID_BITS, "set-user-ID and set-group-ID bits cannot be published; for directories, use raftctl sync --chmod Dg+s",
                    ret_error);
}

static void change_mode(const struct chmod_rules *r, mode_t *mode)
{
    struct slice invalid;

    if (*r->text && (S_ISREG(*mode) || S_ISDIR(*mode)) && apply_rules(r, mode, &invalid) && S_ISDIR(*mode))
        *mode |= S_IRWXU;
}

mode_t chmod_result(const struct chmod_rules *r, mode_t mode)
{
    change_mode(r, &mode);
    return mode;
}

static bool is_list_only(mode_t mode)
{
    return S_ISDIR(mode) && ((mode & (S_IRGRP | S_IXGRP)) == S_IRGRP || (mode & (S_IROTH | S_IXOTH)) == S_IROTH);
}

bool chmod_blocks_directory(const struct chmod_rules *r, mode_t mode)
{
    mode_t public_dir = S_IFDIR | 0755, private_dir = S_IFDIR | 0700;

    if (!is_list_only(mode))
        return false;
    /* The rules are the cause only if they remove x and leave r, or add r without x. */
    change_mode(r, &public_dir);
    change_mode(r, &private_dir);
    return is_list_only(public_dir) || is_list_only(private_dir);
}

void chmod_apply(const struct chmod_rules *r, struct manifest *plan)
{
    for (size_t i = 0; i < plan->count; i++)
        change_mode(r, &plan->entries[i].mode);
}

void chmod_apply_to_tree(const struct chmod_rules *r, struct tree *t)
{
    for (size_t i = 0; i < t->count; i++) {
        change_mode(r, &t->list[i].mode);
        change_mode(r, &t->list[i].directory_mode);
    }
}
