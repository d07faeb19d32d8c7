/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A list of rows, printed as an aligned table or as a JSON array with one object per row. Add the cells row by row, from left to right.
 *
 * Text is escaped by escape_name() in both formats, so any bytes are safe to add. JSON has exact numbers where the table has units.
 */
#ifndef CTL_CLIENT_TABLE_H
#define CTL_CLIENT_TABLE_H

#include "common/buf.h"

#define TABLE_COLUMNS_MAX 20

struct table_column {
    const char *heading; /* NULL: only in JSON */
    const char *field;   /* the name in JSON; NULL: only in the table */
    bool is_right_aligned;
};

struct table {
    const struct table_column *columns;
    size_t column_count;
    bool is_json;
    size_t cell_count;
    bool has_printed; /* table_print_part has printed rows */
    size_t widths[TABLE_COLUMNS_MAX];
    struct buf cells; /* formatted, each followed by a NUL */
};

/* `columns` must outlive the table. */
void table_init(struct table *t, const struct table_column *columns, size_t column_count, bool is_json);
void table_fini(struct table *t);

/* Each adds one cell. The comments show it in the table, and in JSON. */
void table_add_text(struct table *t, struct slice text);
void table_add_escaped(struct table *t, struct slice text); /* it has only printable characters already */
void table_add_exact(struct table *t, struct slice text);   /* only for JSON: decodes to the same text, if that is UTF-8 */
void table_add_number(struct table *t, int64_t number);
void table_add_id(struct table *t, uint64_t id);           /* 8e9e05c5, "8e9e05c5" */
void table_add_bool(struct table *t, bool value);          /* yes, true */
void table_add_size(struct table *t, uint64_t bytes);      /* 1.5 MiB, 1572864 */
void table_add_duration(struct table *t, int64_t seconds); /* 2h5m, 7500 */
void table_add_time(struct table *t, int64_t unix_s);      /* 2026-03-01 13:00:07 (local), "2026-03-01T12:00:07Z" */
void table_add_unknown(struct table *t);                   /* -, null */

/* Appends the complete rows. A table without rows has only its headings; in JSON it is []. */
void table_format(const struct table *t, struct buf *out);
/* Writes the complete rows to standard output. */
void table_print(const struct table *t);
/* Only for JSON: writes the rows so far, which must be complete, and frees them. table_print writes the rest. */
void table_print_part(struct table *t);

#endif
