/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/table.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/units.h"

#define COLUMN_WIDTH_MAX 512 /* a wider cell shifts only its own row, so that one long key does not pad all others */
#define COLUMN_GAP 2
#define REPLACEMENT_CHARACTER 0xfffdu

/* Counts UTF-8 characters. A wide character only shifts the rest of its own row. */
static size_t width_of(const char *text)
{
    size_t width = 0;

    for (; *text; text++)
        width += ((unsigned char)*text & 0xc0) != 0x80;
    return width;
}

void table_init(struct table *t, const struct table_column *columns, size_t column_count, bool is_json)
{
    INVARIANT(column_count > 0 && column_count <= TABLE_COLUMNS_MAX);
    *t = (struct table){.columns = columns, .column_count = column_count, .is_json = is_json};
    for (size_t i = 0; i < column_count; i++)
        t->widths[i] = columns[i].heading ? width_of(columns[i].heading) : 0;
}

void table_fini(struct table *t)
{
    buf_fini(&t->cells);
}

/* Ends the cell whose text was appended from offset `start` on. */
static void end_cell(struct table *t, size_t start)
{
    size_t *widest = &t->widths[t->cell_count++ % t->column_count];
    size_t width = width_of(buf_text(&t->cells) + start);

    if (width > *widest && width <= COLUMN_WIDTH_MAX)
        *widest = width;
    buf_append_byte(&t->cells, 0);
}

static void add_literal(struct table *t, const char *text)
{
    size_t start = buf_len(&t->cells);

    buf_append_text(&t->cells, text);
    end_cell(t, start);
}

void table_add_escaped(struct table *t, struct slice text)
{
    size_t start = buf_len(&t->cells);
    const char *quote = t->is_json ? "\"" : "";

    buf_append_text(&t->cells, quote);
    for (size_t i = 0; i < text.len; i++) {
        if (t->is_json && (text.data[i] == '"' || text.data[i] == '\\'))
            buf_append_byte(&t->cells, '\\');
        buf_append_byte(&t->cells, text.data[i]);
    }
    buf_append_text(&t->cells, quote);
    end_cell(t, start);
}

void table_add_text(struct table *t, struct slice text)
{
    CLEANUP(buf_fini) struct buf escaped = {0};

    escape_name(text, &escaped);
    table_add_escaped(t, buf_slice(&escaped));
}

/* Returns the code point of a valid UTF-8 character. */
static unsigned code_point_of(const uint8_t *bytes, size_t len)
{
    unsigned code = len == 1 ? bytes[0] : bytes[0] & (0x7fu >> len);

    for (size_t i = 1; i < len; i++)
        code = code << 6 | (bytes[i] & 0x3fu);
    return code;
}

void table_add_exact(struct table *t, struct slice text)
{
    size_t start = buf_len(&t->cells);

    buf_append_byte(&t->cells, '"');
    for (size_t len = 0; text.len; text = slice_behind(text, len))
        if (escape_classify(text, &len) == CHAR_PRINTABLE && text.data[0] != '"' && text.data[0] != '\\')
            buf_append(&t->cells, text.data, len);
        else
            buf_printf(&t->cells, "\\u%04x",
                       slice_is_utf8(slice_of(text.data, len)) ? code_point_of(text.data, len) : REPLACEMENT_CHARACTER);
    buf_append_byte(&t->cells, '"');
    end_cell(t, start);
}

void table_add_number(struct table *t, int64_t number)
{
    size_t start = buf_len(&t->cells);

    buf_printf(&t->cells, "%" PRId64, number);
    end_cell(t, start);
}

void table_add_id(struct table *t, uint64_t id)
{
    char text[sizeof "ffffffffffffffff"];

    snprintf(text, sizeof text, "%" PRIx64, id);
    table_add_text(t, slice_of_text(text));
}

void table_add_bool(struct table *t, bool value)
{
    if (t->is_json)
        add_literal(t, value ? "true" : "false");
    else
        add_literal(t, value ? "yes" : "no");
}

void table_add_size(struct table *t, uint64_t bytes)
{
    if (t->is_json)
        table_add_number(t, (int64_t)bytes);
    else
        add_literal(t, units_format_size(bytes).text);
}

void table_add_duration(struct table *t, int64_t seconds)
{
    if (t->is_json)
        table_add_number(t, seconds);
    else
        add_literal(t, units_format_seconds(seconds).text);
}

void table_add_time(struct table *t, int64_t unix_s)
{
    char text[64];
    struct tm fields;
    time_t when = unix_s;

    if (!localtime_r(&when, &fields) || !strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &fields))
        table_add_unknown(t);
    else
        table_add_text(t, slice_of_text(t->is_json ? units_format_utc(unix_s).text : text));
}

void table_add_unknown(struct table *t)
{
    add_literal(t, t->is_json ? "null" : "-");
}

static void format_aligned_row(const struct table *t, const char *const *cells, struct buf *out)
{
    size_t spaces = 0; /* written only before more text, so that no line ends with spaces */

    for (size_t i = 0; i < t->column_count; i++) {
        const struct table_column *c = &t->columns[i];
        size_t width, padding;

        if (!c->heading)
            continue;
        width = width_of(cells[i]);
        padding = width < t->widths[i] ? t->widths[i] - width : 0;
        spaces += c->is_right_aligned ? padding : 0;
        if (*cells[i]) {
            buf_printf(out, "%*s%s", (int)spaces, "", cells[i]);
            spaces = 0;
        }
        spaces += COLUMN_GAP + (c->is_right_aligned ? 0 : padding);
    }
    buf_append_byte(out, '\n');
}

static void format_json_row(const struct table *t, const char *const *cells, bool is_first, struct buf *out)
{
    const char *separator = "";

    buf_append_text(out, is_first ? "\n  {" : ",\n  {");
    for (size_t i = 0; i < t->column_count; i++)
        if (t->columns[i].field) {
            buf_printf(out, "%s\"%s\": %s", separator, t->columns[i].field, cells[i]);
            separator = ", ";
        }
    buf_append_byte(out, '}');
}

static void format_rows(const struct table *t, struct buf *out)
{
    const char *cells[TABLE_COLUMNS_MAX] = {0};
    const char *next = (const char *)buf_slice(&t->cells).data;
    size_t row_count = t->cell_count / t->column_count;

    for (size_t i = 0; i < t->column_count; i++)
        cells[i] = t->columns[i].heading;
    if (t->is_json)
        buf_append_text(out, t->has_printed ? "" : "[");
    else
        format_aligned_row(t, cells, out);
    for (size_t row = 0; row < row_count; row++) {
        for (size_t i = 0; i < t->column_count; i++) {
            cells[i] = next;
            next += strlen(next) + 1;
        }
        if (t->is_json)
            format_json_row(t, cells, row == 0 && !t->has_printed, out);
        else
            format_aligned_row(t, cells, out);
    }
}

void table_format(const struct table *t, struct buf *out)
{
    format_rows(t, out);
    if (t->is_json)
        buf_append_text(out, t->cell_count >= t->column_count || t->has_printed ? "\n]\n" : "]\n");
}

void table_print_part(struct table *t)
{
    CLEANUP(buf_fini) struct buf text = {0};

    format_rows(t, &text);
    fputs(buf_text(&text), stdout);
    buf_clear(&t->cells);
    t->cell_count = 0;
    t->has_printed = true;
}

void table_print(const struct table *t)
{
    CLEANUP(buf_fini) struct buf text = {0};

    table_format(t, &text);
    fputs(buf_text(&text), stdout);
}
