/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/client_limits.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/text_file.h"

/* A missing file counts as empty. */
static enum status read_file(const char *path, struct buf *ret_text, struct error *ret_error)
{
    int fd = file_open_configured(path, true);
    CLEANUP(buf_fini) struct buf bytes = {0};
    struct error inner = {0};
    enum status st = ST_OK;

    if (fd < 0 && errno == ENOENT)
        return ST_OK;
    if (fd < 0 || !file_read_all(fd, CLIENT_LIMITS_FILE_BYTES_MAX + 1, &bytes))
        st = error_set(ret_error, ST_BAD_ARGUMENT, "--client-limits-file: cannot read %s: %s", path, strerror(errno));
    else if (buf_len(&bytes) > CLIENT_LIMITS_FILE_BYTES_MAX)
        st = error_set(ret_error, ST_BAD_ARGUMENT, "--client-limits-file: %s is larger than the maximum of 1 MiB", path);
    else if (text_decode(path, buf_slice(&bytes), ret_text, &inner) != ST_OK)
        st = error_set(ret_error, ST_BAD_ARGUMENT, "--client-limits-file: %s", inner.text);
    if (fd >= 0)
        close(fd);
    return st;
}

/* Returns whether the text names a client limit. The file may be a unit's whole EnvironmentFile, so errors in other lines are ignored. */
static bool mentions_limit(struct slice text)
{
    char *copy = mem_zero(text.len + 1);
    bool mentions;

    if (text.len)
        memcpy(copy, text.data, text.len);
    mentions = strcasestr(copy, "MAX_CLIENT") || strcasestr(copy, "max-client");
    free(copy);
    return mentions;
}

/* Applies one variable to flags, and leaves the other fields as they are. */
static enum status apply_variable(struct slice name, struct slice value, struct conf_flags *flags, struct buf *ret_warning,
                                  struct error *ret_error)
{
    struct option_row *rows = mem_copy(conf_options.rows, conf_options.row_count * sizeof *rows);
    struct option_table table = conf_options;
    CLEANUP(buf_fini) struct buf variable = {0};
    char *environment[] = {NULL, NULL}, *no_arguments[] = {NULL};
    enum status st;

    for (size_t i = 0; i < table.row_count; i++)
        rows[i].default_text = NULL;
    table.rows = rows;
    buf_printf(&variable, "%.*s=%.*s", (int)name.len, (const char *)name.data, (int)value.len, (const char *)value.data);
    environment[0] = (char *)(uintptr_t)buf_text(&variable);
    st = options_parse(&table, flags, 0, no_arguments, environment, NULL, ret_warning, ret_error);
    free(rows);
    return st;
}

static enum status parse_line(const char *path, unsigned number, struct slice line, struct conf_flags *flags, struct error *ret_error)
{
    struct slice name, value, shown;
    struct buf warning = {0};
    struct error inner = {0};
    enum status st = ST_OK;

    if (!text_setting(line, &name, &value) || !slice_has_prefix(name, slice_of_text("ETCD_"))) {
        if (mentions_limit(line))
            log_warning("config.limits_line_ignored",
                        "--client-limits-file: %s:%u: line ignored; write it as in ETCD_MAX_CLIENT_BYTES_BURST=8MiB", path, number);
        return ST_OK;
    }
    if (!text_value(value, &value))
        st = error_set(&inner, ST_BAD_ARGUMENT, "the value has an unmatched quote, or text after its closing quote");
    else if (slice_trim(value).len)
        st = apply_variable(name, slice_trim(value), flags, &warning, &inner);
    shown = slice_trim(buf_slice(&warning));
    if (mentions_limit(shown))
        log_warning("config.limits_warning", "--client-limits-file: %s:%u: %.*s", path, number, (int)shown.len, (const char *)shown.data);
    buf_fini(&warning);
    if (st == ST_OK || !mentions_limit(name))
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT, "--client-limits-file: %s:%u: %s", path, number, inner.text);
}

static enum status parse_file(const char *path, struct slice text, struct limiter_rates *ret_rates, struct error *ret_error)
{
    char *empty[] = {NULL};
    struct conf_flags flags = {0};
    struct text_lines lines = {.rest = text};
    struct slice line = {0};

    RETURN_IF_ERROR(options_parse(&conf_options, &flags, 0, empty, empty, NULL, NULL, ret_error)); /* the defaults */
    while (text_next_line(&lines, &line))
        RETURN_IF_ERROR(parse_line(path, lines.number, line, &flags, ret_error));
    *ret_rates = flags.client_rates;
    return ST_OK;
}

enum status client_limits_read(const struct conf *conf, struct limiter_rates *ret_rates, struct error *ret_error)
{
    const char *path = conf->flags.client_limits_file;
    CLEANUP(buf_fini) struct buf text = {0};

    *ret_rates = conf->flags.client_rates;
    if (!*path)
        return ST_OK;
    RETURN_IF_ERROR(read_file(path, &text, ret_error));
    return parse_file(path, buf_slice(&text), ret_rates, ret_error);
}

void client_limits_log(const struct limiter_rates *r)
{
    log_info("config.limits_loaded",
             "rate limits of each client (0 is unlimited) requests_per_second=%" PRId64 " requests_burst=%" PRId64
             " bytes_per_second=%" PRId64 " bytes_burst=%" PRId64,
             r->requests, r->requests_burst, r->bytes, r->bytes_burst);
}
