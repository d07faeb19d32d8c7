/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcd's simple tokens, and one member's table of valid tokens.
 *
 * A token looks like "mXcvHqPgZbLsyRtJwKdNfAuE.4711": random letters, and the index of the log entry that issued it. A member can
 * validate the token only after it has applied that entry. Only the client knows the letters; members store their digest.
 *
 * The table is in memory only. After a restart a member knows the tokens that are still in its log, and other clients have to
 * authenticate again.
 *
 * A token expires one TTL after its last use. Only one member sees each use, so it refreshes the token through the log once a third of
 * the TTL has passed (tokens_pop_refresh). The token thus stays valid on all members while it is used on any of them.
 *
 * The table holds TOKENS_MAX tokens, and TOKENS_OF_USER_MAX per user. Beyond that, the least recently used token is evicted.
 */
#ifndef AUTH_TOKEN_H
#define AUTH_TOKEN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/slice.h"

#define TOKEN_LETTERS 24u                            /* 137 bits of entropy */
#define TOKEN_DIGEST_BYTES 32u                       /* SHA-256 of the letters */
#define TOKEN_BYTES_MAX (TOKEN_LETTERS + 1 + 20 + 1) /* including the NUL */

/* ---- text form ---- */

/* Turns cryptographically random bytes into letters. The result is not NUL-terminated. */
void token_generate_letters(const uint8_t entropy[TOKEN_LETTERS * 2], char ret_letters[TOKEN_LETTERS]);
void token_format(const char letters[TOKEN_LETTERS], uint64_t index, char ret_text[TOKEN_BYTES_MAX]);
/* Splits a token into its letters and its log index. Returns false if it is malformed. */
bool token_parse(struct slice text, struct slice *ret_letters, uint64_t *ret_index);

/* ---- the table ---- */

struct tokens;

struct tokens *tokens_new(int64_t ttl_ns);
void tokens_free(struct tokens *t);
/* Lowers both limits of an empty table, so that it fits into `bytes`. */
void tokens_set_memory(struct tokens *t, uint64_t bytes);

/* Adds or refreshes a token when its log entry is applied. */
void tokens_add(struct tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES], struct slice user, int64_t now_ns);
/* Looks up a client's token and restarts its TTL. Returns false if it is unknown or expired. *ret_user is valid until the next call. */
bool tokens_use(struct tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES], int64_t now_ns, struct slice *ret_user);

/* Invalidates the tokens of a user that was deleted or whose password changed. */
void tokens_drop_user(struct tokens *t, struct slice user);
/* Invalidates all tokens, when authentication is disabled or when it is unknown which users changed. */
void tokens_drop_all(struct tokens *t);

/* Returns whether any token needs a refresh through the log. */
bool tokens_need_refresh(const struct tokens *t);
/*
 * Pops the next token that needs a refresh; it is not queued again for a third of the TTL. Returns false if there is none. The results
 * are valid until the next call.
 */
bool tokens_pop_refresh(struct tokens *t, int64_t now_ns, const uint8_t **ret_digest, struct slice *ret_user);

size_t tokens_count(const struct tokens *t);

#endif
