/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file of -o credentials=, which holds a password or a token.
 *
 * Blanks, quotes, '#' and even a byte order mark are valid in a password, so the file alone does not say whether they belong to it. Parsing
 * therefore yields up to two distinct candidates, and the store decides. They are, in this order:
 *
 *   1. the first line, byte for byte
 *   2. in the decoded text (common/text_file.h), the value of the first setting whose name ends with PASSWORD or TOKEN; or else the first
 *      line that is neither blank nor a comment, without blanks, quotes and comment
 */
#ifndef FSD_CLIENT_CREDENTIALS_H
#define FSD_CLIENT_CREDENTIALS_H

#include "common/buf.h"
#include "common/error.h"

#define CREDENTIALS_BYTES_MAX 16384u /* the rest of a longer file is ignored */
#define CREDENTIALS_CANDIDATES_MAX 2u
#define CREDENTIALS_AMBIGUOUS_TEXT                                                                                                         \
    "the first line looks like a quoted value, a comment or a setting. If all of it is the password, save it as UTF-8, without a byte "    \
    "order mark and without blanks around it"

/* A zeroed struct is empty. */
struct credentials {
    struct buf bytes, text;
    struct slice candidates[CREDENTIALS_CANDIDATES_MAX]; /* not empty, and without NUL; they point into bytes or text */
    unsigned count;
    bool is_ambiguous; /* raftctl user add would take the first line for a password that is no candidate */
};

/* Reads and parses the file. Returns ST_BAD_ARGUMENT if it is unreadable, open to other users, or has no candidate. */
enum status credentials_read(struct credentials *c, const char *path, struct error *ret_error) MUST_CHECK;
/* Finds the candidates in c->bytes. The path is only used in the error. */
enum status credentials_parse(struct credentials *c, const char *path, struct error *ret_error) MUST_CHECK;
/* Wipes and frees the secrets. Call it after a failure, too. */
void credentials_fini(struct credentials *c);

/* Returns whether the secret has the form of a JWT or of etcd's simple token. Such a secret is never used as a password. */
bool credentials_is_token(struct slice secret);
/* Returns the first candidate of that form or of the form of raftd's simple token, which may also be a password; empty if there is none. */
struct slice credentials_find_token(const struct credentials *c);

#endif
