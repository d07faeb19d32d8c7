/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The reader for small text files that people and scripts write: credentials, client limits, the TTL of a lease.
 *
 * It accepts UTF-8 with or without a byte order mark (BOM), and UTF-16 with one. Lines end with LF, CRLF or CR; the last line needs no ending.
 * A line whose first non-blank character is '#' or ';' is a comment. A value may have blanks or quotes around it, and a '#' comment after
 * it. Nothing is expanded: '$' and '\' are ordinary characters.
 *
 * Pure. Slices point into the caller's text. Errors start with "NAME:LINE: " and never quote the
 * content, which may be a secret.
 */
#ifndef COMMON_TEXT_FILE_H
#define COMMON_TEXT_FILE_H

#include "common/buf.h"
#include "common/error.h"

#define TEXT_BOM_UTF8 "\xef\xbb\xbf"

/* Skips the BOM of UTF-8, for a format that allows no other encoding. */
struct slice text_without_bom(struct slice bytes);
/*
 * Converts the bytes of a file to text without a BOM, in a single allocation. Bytes that are not UTF-16 are copied unchanged.
 * Returns ST_BAD_ARGUMENT for a NUL character or malformed UTF-16; ret_text then holds the text before the error.
 */
enum status text_decode(const char *name, struct slice bytes, struct buf *ret_text, struct error *ret_error) MUST_CHECK;

/* A position in decoded text. Start with {.rest = text}. */
struct text_lines {
    struct slice rest;
    unsigned number; /* of the line that was returned last, from 1 */
};

/* Returns the next line as it is, without its ending; false at the end of the text. */
bool text_next_raw_line(struct text_lines *lines, struct slice *ret_line);
/* Returns the next line that is neither blank nor a comment, without the blanks around it; false if there is none. */
bool text_next_line(struct text_lines *lines, struct slice *ret_line);

/* Removes blanks, quotes and a trailing comment from a value. Returns false if a quote is not closed, or is followed by more text. */
bool text_value(struct slice text, struct slice *ret_value);
/* Splits "[export] NAME = VALUE". The value is still to be passed to text_value. Returns false if the line has another form. */
bool text_setting(struct slice line, struct slice *ret_name, struct slice *ret_value);

enum text_content { TEXT_BLANK, TEXT_COMMENTS, TEXT_OTHER };
/* Returns whether the bytes of a file hold only blanks, only comments and blanks, or anything else. */
enum text_content text_classify(struct slice bytes);

/* Parses the bytes of a file that holds one whole number from 1 to max. Returns ST_BAD_ARGUMENT otherwise. */
enum status text_parse_number(const char *name, struct slice bytes, int64_t max, int64_t *ret_number, struct error *ret_error) MUST_CHECK;

#endif
