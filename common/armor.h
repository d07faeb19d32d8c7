/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Base64 between the lines "-----BEGIN LABEL-----" and "-----END LABEL-----". The reader accepts what terminals, mail programs and secret
 * stores make of such a text: other line ends or none, quotes, indentation, UTF-16, the escapes of JSON, and one more layer of base64.
 * It ignores the text around it, and every byte outside the base64 alphabet. Pure.
 */
#ifndef COMMON_ARMOR_H
#define COMMON_ARMOR_H

#include "common/buf.h"

/* Appends the armored bytes, in lines of `columns` characters. */
void armor_encode(const char *label, struct slice bytes, int columns, struct buf *out);

enum armor_result { ARMOR_OK, ARMOR_ABSENT, ARMOR_CUT_SHORT, ARMOR_CORRUPT };

/* Appends the bytes of the first block with that label. */
enum armor_result armor_decode(const char *label, struct slice text, struct buf *out) MUST_CHECK;

#endif
