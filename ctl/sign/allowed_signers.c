/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sign/allowed_signers.h"

#include <errno.h>
#include <fcntl.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base64.h"
#include "common/cleanup.h"
#include "common/file.h"

#define KEY_START "AAAA" /* the base64 of the first three bytes of a length */

/* ---- the file ---- */

enum status allowed_signers_read(const char *path, struct buf *ret_text, struct error *ret_error)
{
    static struct buf piped; /* a process has one such file */
    CLEANUP(close_cleanup) int fd = -1;
    CLEANUP(buf_fini) struct buf bytes = {0};
    struct stat s;

    if (buf_len(&piped)) {
        buf_append_slice(ret_text, buf_slice(&piped));
        return ST_OK;
    }
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &s) < 0 || !file_read_all(fd, ALLOWED_SIGNERS_BYTES_MAX, &bytes))
        return error_set(ret_error, ST_IO, "--allowed-signers: cannot read %s: %s", path, strerror(errno));
    if (buf_len(&bytes) >= ALLOWED_SIGNERS_BYTES_MAX)
        return error_set(ret_error, ST_IO, "--allowed-signers: %s has %u MiB or more; give a list of signers, as in ssh-keygen(1)", path,
                         ALLOWED_SIGNERS_BYTES_MAX >> 20);
    if (text_decode(path, buf_slice(&bytes), ret_text, ret_error) != ST_OK) {
        ret_error->status = ST_IO;
        return ST_IO;
    }
    if (S_ISFIFO(s.st_mode))
        buf_append_slice(&piped, buf_slice(ret_text));
    return ST_OK;
}

/* ---- parsing a line ---- */

/* Removes and returns the text before the first separator outside double quotes. Removes the separators that follow too. */
static struct slice cut_field(struct slice *rest, const char *separators)
{
    struct slice field = slice_of(rest->data, 0);

    for (bool is_quoted = false; field.len < rest->len && (is_quoted || !strchr(separators, field.data[field.len])); field.len++)
        is_quoted ^= field.data[field.len] == '"';
    *rest = slice_behind(*rest, field.len);
    while (rest->len && strchr(separators, rest->data[0]))
        *rest = slice_behind(*rest, 1);
    return field;
}

static bool unquote(struct slice *s)
{
    if (s->len < 2 || s->data[0] != '"' || s->data[s->len - 1] != '"')
        return false;
    *s = slice_of(s->data + 1, s->len - 2);
    return true;
}

static bool is_named(struct slice word, const char *name)
{
    return word.len == strlen(name) && strncasecmp((const char *)word.data, name, word.len) == 0;
}

static int two_digits(struct slice digits, size_t at)
{
    return at < digits.len ? (digits.data[at] - '0') * 10 + digits.data[at + 1] - '0' : 0;
}

/* Parses YYYYMMDD[HHMM[SS]], which is a local time unless Z or UTC follows. */
static bool parse_time(struct slice text, int64_t *ret_s)
{
    struct slice digits = slice_of(text.data, 0), zone;
    struct tm t;

    while (digits.len < text.len && text.data[digits.len] >= '0' && text.data[digits.len] <= '9')
        digits.len++;
    zone = slice_behind(text, digits.len);
    if ((digits.len != 8 && digits.len != 12 && digits.len != 14) || (zone.len && !is_named(zone, "Z") && !is_named(zone, "UTC")))
        return false;
    t = (struct tm){.tm_year = two_digits(digits, 0) * 100 + two_digits(digits, 2) - 1900,
                    .tm_mon = two_digits(digits, 4) - 1,
                    .tm_mday = two_digits(digits, 6),
                    .tm_hour = two_digits(digits, 8),
                    .tm_min = two_digits(digits, 10),
                    .tm_sec = two_digits(digits, 12),
                    .tm_isdst = -1};
    if (t.tm_mon < 0 || t.tm_mon > 11 || t.tm_mday < 1 || t.tm_mday > 31 || t.tm_hour > 23 || t.tm_min > 59 || t.tm_sec > 61)
        return false;
    *ret_s = zone.len ? timegm(&t) : mktime(&t);
    return true;
}

/* Returns false if the option is not understood, or repeats one that restricts the key. */
static bool parse_option(struct signer_line *l, struct slice option)
{
    struct slice value = option, name = slice_cut_at(&value, '=');

    if (is_named(option, "cert-authority")) {
        l->is_ca = true;
        return true;
    }
    if (!unquote(&value))
        return false;
    if (is_named(name, "valid-after") && !l->valid_after_s)
        return parse_time(value, &l->valid_after_s);
    if (is_named(name, "valid-before") && l->valid_before_s == INT64_MAX)
        return parse_time(value, &l->valid_before_s);
    if (!is_named(name, "namespaces") || l->namespaces.data)
        return false;
    l->namespaces = value;
    return true;
}

static bool is_key(struct slice field)
{
    return slice_has_prefix(field, slice_of_text(KEY_START));
}

bool signer_line_next(struct text_lines *lines, struct signer_line *ret_line)
{
    struct signer_line l = {.valid_before_s = INT64_MAX};
    struct slice rest, options;

    do {
        if (!text_next_raw_line(lines, &rest))
            return false;
        rest = slice_trim(rest);
    } while (!rest.len || rest.data[0] == '#');
    l.text = rest;
    l.principals = cut_field(&rest, " \t");
    unquote(&l.principals);
    options = cut_field(&rest, " \t");
    if (is_key(rest))
        options.len = 0; /* that was the key's type */
    else
        cut_field(&rest, " \t");
    l.key = cut_field(&rest, " \t");
    l.is_malformed = !is_key(l.key);
    while (options.len)
        l.has_unknown_option |= !parse_option(&l, cut_field(&options, ","));
    *ret_line = l;
    return true;
}

/* ---- matching ---- */

/* Only '*' and '?' are special, as under PATTERNS in ssh_config(5). */
static bool matches(struct slice pattern, struct slice text)
{
    size_t p = 0, t = 0, star_p = 0, star_t = 0;

    while (t < text.len)
        if (p < pattern.len && pattern.data[p] == '*') {
            star_p = ++p;
            star_t = t;
        } else if (p < pattern.len && (pattern.data[p] == '?' || pattern.data[p] == text.data[t])) {
            p++;
            t++;
        } else if (star_p) {
            p = star_p;
            t = ++star_t;
        } else {
            return false;
        }
    while (p < pattern.len && pattern.data[p] == '*')
        p++;
    return p == pattern.len;
}

static bool list_matches(struct slice patterns, struct slice text)
{
    bool has_match = false;

    while (patterns.len) {
        struct slice pattern = slice_cut_at(&patterns, ',');
        bool is_negated = slice_strip_prefix(&pattern, slice_of_text("!"));
        if (!matches(pattern, text))
            continue;
        if (is_negated)
            return false;
        has_match = true;
    }
    return has_match;
}

bool signer_line_has_key(const struct signer_line *l, const struct sshsig *s)
{
    CLEANUP(buf_fini) struct buf key = {0};

    return !l->is_malformed && base64_decode(l->key, &key) && slice_equal(buf_slice(&key), l->is_ca ? s->ca_key : s->key);
}

/* A plain key has no name of its own, so a pattern of the line serves as its principal. */
bool signer_line_find_principal(const struct signer_line *l, const struct sshsig *s, struct slice *ret_principal)
{
    struct slice rest = l->is_ca ? s->principals : l->principals, name;

    while (rest.len) {
        if (!l->is_ca)
            name = slice_cut_at(&rest, ',');
        else if (!sshsig_next_principal(&rest, &name))
            break;
        if (name.len && list_matches(l->principals, name) && !memchr(name.data, 0, name.len)) {
            *ret_principal = name;
            return true;
        }
    }
    return false;
}

bool signer_line_allows(const struct signer_line *l, bool is_check)
{
    return !l->namespaces.data || list_matches(l->namespaces, slice_of_text(NAMESPACE_TREE)) ||
           (is_check && list_matches(l->namespaces, slice_of_text(NAMESPACE_CHECK)));
}
