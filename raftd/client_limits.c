/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/client_limits.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/file.h"
#include "common/log.h"
#include "common/mem.h"

/* One that is not there says nothing. */
static enum status read_file(const char *path, struct buf *ret_text, struct error *ret_error)
{
    FILE *f = file_fopen_configured(path);
    int why = errno == ENOENT ? 0 : errno;
    size_t len;

    if (f) {
        errno = 0;
        len = fread(buf_reserve(ret_text, CLIENT_LIMITS_FILE_BYTES_MAX + 1), 1, CLIENT_LIMITS_FILE_BYTES_MAX + 1, f);
        why = errno;
        buf_commit(ret_text, len);
        fclose(f);
    }
    if (why)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--client-limits-file: cannot read %s: %s", path, strerror(why));
    if (buf_len(ret_text) > CLIENT_LIMITS_FILE_BYTES_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--client-limits-file: %s is larger than 1 MiB", path);
    return ST_OK;
}

/* Lines of NAME=VALUE as an environment: one piece of memory beside the text, which is cut up. */
static char **lines_of(char *text)
{
    size_t count = 1;
    char **lines, *line;

    for (const char *p = text; *p; p++)
        count += *p == '\n';
    lines = mem_alloc((count + 1) * sizeof *lines);
    count = 0;
    while ((line = strsep(&text, "\n"))) {
        line += strspn(line, " \t");
        if (strchr(line, '=') && *line != '#' && *line != ';')
            lines[count++] = line;
    }
    lines[count] = NULL;
    return lines;
}

static enum status take_lines(const char *path, char *text, struct limiter_rates *ret_rates, struct error *ret_error)
{
    char **lines = lines_of(text), **environment = options_environment(&conf_options, lines), *nobody[] = {NULL};
    struct conf_flags flags = {0};
    struct error inner = {0};
    struct buf warnings = {0};
    enum status st = options_parse(&conf_options, &flags, 0, nobody, environment, &warnings, &inner);

    if (st == ST_OK)
        *ret_rates = flags.client_rates;
    else
        st = error_set(ret_error, ST_BAD_ARGUMENT, "--client-limits-file: %s: %s", path, inner.text);
    for (char *rest = buf_len(&warnings) ? (char *)(uintptr_t)buf_text(&warnings) : NULL, *line; (line = strsep(&rest, "\n"));)
        if (strstr(line, "MAX_CLIENT") || strstr(line, "max-client"))
            log_warning("server", "--client-limits-file: %s: %s", path, line);
    buf_fini(&warnings);
    free(environment);
    free(lines);
    return st;
}

enum status client_limits_read(const struct conf *conf, struct limiter_rates *ret_rates, struct error *ret_error)
{
    const char *path = conf->flags.client_limits_file;
    struct buf text = {0};
    enum status st;

    *ret_rates = conf->flags.client_rates;
    if (!*path)
        return ST_OK;
    st = read_file(path, &text, ret_error);
    if (st == ST_OK)
        st = take_lines(path, (char *)(uintptr_t)buf_text(&text), ret_rates, ret_error);
    buf_fini(&text);
    return st;
}

void client_limits_tell(const struct limiter_rates *r)
{
    log_info("server",
             "limits of each client, 0 is none requests_per_second=%" PRId64 " requests_burst=%" PRId64 " bytes_per_second=%" PRId64
             " bytes_burst=%" PRId64,
             r->requests, r->requests_burst, r->bytes, r->bytes_burst);
}
