/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/credentials.h"

#include <errno.h>
#include <fcntl.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/secret.h"
#include "common/text_file.h"

#define ETCD_TOKEN_LETTERS 16u
#define RAFTD_TOKEN_LETTERS 24u

void credentials_fini(struct credentials *c)
{
    secret_fini(&c->bytes);
    secret_fini(&c->text);
    c->count = 0;
}

/* Letters, a point and a number, or three parts of base64 of which the first is an object of JSON. */
static bool has_token_form(struct slice secret, size_t simple_letters)
{
    static const struct slice json = {(const uint8_t *)"eyJ", 3};
    size_t points = 0, letters = 0, digits = 0, others = 0;

    for (size_t i = 0; i < secret.len; i++) {
        uint8_t c = secret.data[i];
        bool is_lower = c >= 'a' && c <= 'z', is_upper = c >= 'A' && c <= 'Z';
        bool is_letter = is_lower || is_upper, is_digit = c >= '0' && c <= '9';
        bool is_punctuation = c == '.' || c == '-' || c == '_';
        points += c == '.';
        letters += is_letter && !points;
        digits += is_digit && points;
        others += !is_letter && !is_digit && !is_punctuation;
    }
    if (others)
        return false;
    if (points == 2)
        return slice_has_prefix(secret, json);
    if (points != 1)
        return false;
    return letters == simple_letters && digits && letters + 1 + digits == secret.len;
}

bool credentials_is_token(struct slice secret)
{
    return has_token_form(secret, ETCD_TOKEN_LETTERS);
}

struct slice credentials_find_token(const struct credentials *c)
{
    for (unsigned i = 0; i < c->count; i++)
        if (credentials_is_token(c->candidates[i]) || has_token_form(c->candidates[i], RAFTD_TOKEN_LETTERS))
            return c->candidates[i];
    return slice_of(NULL, 0);
}

/* ---- the content ---- */

static struct slice first_line(struct slice text)
{
    struct text_lines lines = {.rest = text};
    struct slice line = {0};

    text_next_raw_line(&lines, &line);
    return line;
}

static bool ends_with(struct slice name, const char *word)
{
    size_t len = strlen(word);

    return name.len >= len && strncasecmp((const char *)name.data + name.len - len, word, len) == 0;
}

static bool find_setting(struct slice text, struct slice *ret_value)
{
    struct text_lines lines = {.rest = text};
    struct slice line, name, value;

    while (text_next_line(&lines, &line))
        if (text_setting(line, &name, &value) && (ends_with(name, "PASSWORD") || ends_with(name, "TOKEN")))
            return text_value(value, ret_value);
    return false;
}

static struct slice clean_reading(struct slice text)
{
    struct text_lines lines = {.rest = text};
    struct slice line = {0}, value;

    if (!text_next_line(&lines, &line))
        return line;
    return find_setting(text, &value) || text_value(line, &value) ? value : line;
}

static bool is_candidate(const struct credentials *c, struct slice secret)
{
    for (unsigned i = 0; i < c->count; i++)
        if (slice_equal(c->candidates[i], secret))
            return true;
    return false;
}

static void add_candidate(struct credentials *c, struct slice secret)
{
    if (secret.len && !memchr(secret.data, 0, secret.len) && !is_candidate(c, secret))
        c->candidates[c->count++] = secret;
}

static void add_decoded(struct credentials *c, struct slice text)
{
    struct slice trimmed = slice_trim(first_line(text));

    add_candidate(c, clean_reading(text));
    c->is_ambiguous = trimmed.len && !is_candidate(c, trimmed);
}

enum status credentials_parse(struct credentials *c, const char *path, struct error *ret_error)
{
    struct slice bytes = buf_slice(&c->bytes);
    struct error inner = {0};

    if (first_line(bytes).len >= CREDENTIALS_BYTES_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o credentials=%s:1: a password or token must be shorter than %u bytes", path,
                         CREDENTIALS_BYTES_MAX);
    add_candidate(c, first_line(bytes));
    if (text_decode(path, bytes, &c->text, &inner) == ST_OK)
        add_decoded(c, buf_slice(&c->text));
    else if (!c->count)
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o credentials=%s", inner.text);
    if (!c->count && c->is_ambiguous)
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o credentials=%s:1: " CREDENTIALS_AMBIGUOUS_TEXT, path);
    if (!c->count)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "-o credentials=%s:1: the file holds no password or token; write one on its first line", path);
    return ST_OK;
}

/* ---- the file ---- */

/*
 * Group access is accepted where it is deliberate: the file is read-only, as Kubernetes mounts a secret for fsGroup, or root provides it to
 * a mount that runs as another user. Mode 0640 on the user's own file is merely what umask 027 leaves.
 */
static bool is_shared_with_own_group(const struct stat *s)
{
    if (s->st_gid != getegid() && !group_member(s->st_gid))
        return false;
    return !(s->st_mode & S_IWUSR) || s->st_uid != geteuid();
}

static enum status check_access(const struct stat *s, const char *path, struct error *ret_error)
{
    mode_t forbidden = (S_IRWXG | S_IRWXO) & ~(is_shared_with_own_group(s) ? (mode_t)S_IRGRP : 0);

    if (!S_ISREG(s->st_mode))
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o credentials=%s: not a regular file", path);
    if (s->st_mode & forbidden)
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "-o credentials=%s: other users can read or change the file (mode %03o, group %u): use chmod 600, or chmod 440 with a group "
            "that raftfs runs in",
            path, (unsigned)(s->st_mode & 0777), (unsigned)s->st_gid);
    if (s->st_uid != geteuid() && s->st_uid != 0)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "-o credentials=%s: the file belongs to uid %u; chown it to root or to the user who mounts", path,
                         (unsigned)s->st_uid);
    return ST_OK;
}

static enum status report_errno(const char *path, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT, "-o credentials=%s: %s", path, strerror(errno));
}

enum status credentials_read(struct credentials *c, const char *path, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    struct stat s;

    if (fd < 0 || fstat(fd, &s) < 0)
        return report_errno(path, ret_error);
    RETURN_IF_ERROR(check_access(&s, path, ret_error));
    if (!file_read_all(fd, CREDENTIALS_BYTES_MAX, &c->bytes))
        return report_errno(path, ret_error);
    return credentials_parse(c, path, ret_error);
}
