/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/runner.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "fskeys/ns.h"

#define LINE_BYTES_MAX 8192

const struct option_row admin_json_rows[1] = {ADMIN_JSON_OPTION};

void admin_print(const char *format, ...)
{
    char line[LINE_BYTES_MAX], escaped[LINE_BYTES_MAX];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    escape_message(line, escaped, sizeof escaped);
    puts(escaped);
}

void admin_add_text(struct table *t, struct slice text)
{
    if (text.len)
        table_add_text(t, text);
    else
        table_add_unknown(t);
}

void admin_add_number(struct table *t, int64_t number)
{
    if (number)
        table_add_number(t, number);
    else
        table_add_unknown(t);
}

void admin_add_time(struct table *t, int64_t unix_ns)
{
    if (unix_ns)
        table_add_time(t, unix_ns / NS_PER_S);
    else
        table_add_unknown(t);
}

void admin_add_path(struct table *t, struct slice key)
{
    CLEANUP(buf_fini) struct buf path = {0};

    if (!key.len || key.data[0] != '/') {
        admin_add_text(t, key);
        return;
    }
    buf_append_byte(&path, '/');
    ns_path_of(key, slice_of_text("/"), &path);
    if (slice_ends_with_slash(key)) /* a directory, not its file %empty */
        path.end -= strlen("%empty");
    table_add_text(t, buf_slice(&path));
}
