/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Escaping of untrusted text (file names, user names, a server's messages) for terminals, logs and shell commands. Pure, and
 * independent of the locale: text is taken to be UTF-8.
 */
#ifndef COMMON_ESCAPE_H
#define COMMON_ESCAPE_H

#include "common/buf.h"

enum char_class {
    CHAR_PRINTABLE,
    CHAR_CONTROL, /* C0, DEL, C1 (also as a single byte), Unicode's line separators and its bidirectional formatting characters */
    CHAR_INVALID, /* any other byte that is not part of valid UTF-8 */
};

/* Classifies the first character of `text`, which must not be empty. *ret_len is its length in bytes. */
enum char_class escape_classify(struct slice text, size_t *ret_len);

/* Appends `text`, with each backslash and each byte of an unprintable character as a backslash and three octal digits. */
void escape_name(struct slice text, struct buf *out);

/*
 * Copies a whole message into `size` bytes, including the NUL, and returns its length. Escapes as escape_name does, but keeps
 * backslashes, so that names in the message are not escaped twice. Truncates between characters. Does not allocate.
 */
size_t escape_message(const char *text, char *ret_text, size_t size);

/* Appends `text` in '...', for any shell to run. Control characters stay as they are, so it is not for display. */
void escape_single_quoted(struct slice text, struct buf *out);
/* Appends `text` as one shell word: bare if that is safe, else in '...', or in $'...' if it has unprintable characters. */
void escape_shell_word(struct slice text, struct buf *out);

/* Appends each byte as two lowercase hexadecimal digits. */
void escape_hex(struct slice bytes, struct buf *out);

#endif
