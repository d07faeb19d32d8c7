/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcd's simple tokens, as one member knows them: letters that only their client has, and what they hash to, for everybody else. Pure, and in memory
 * alone: after a start a member knows those of which the log still tells, and of the others no client is believed until it has authenticated anew.
 *
 * "mXcvHqPgZbLsyRtJwKdNfAuE.4711": letters, and the entry of the log that made it good. Who has not applied that one cannot judge it yet.
 *
 * A token is good for a time (ttl) after it was used last. All members get it from the log, but only one sees it used: so the log tells it anew once a
 * third of its life is over (tokens_pop_refresh). So it is good everywhere, as long as its client uses it anywhere.
 *
 * Bounded: TOKENS_MAX, and TOKENS_OF_USER_MAX; beyond it the ones that were not used for the longest time go.
 */
#ifndef AUTH_TOKEN_H
#define AUTH_TOKEN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/slice.h"

#define TOKEN_LETTERS 24u                            /* 137 bits of chance */
#define TOKEN_DIGEST_BYTES 32u                       /* SHA-256 of the letters */
#define TOKEN_BYTES_MAX (TOKEN_LETTERS + 1 + 20 + 1) /* with the NUL */

/* ---- as text ---- */

/* chance: bytes that nobody can guess. No NUL at the end. */
void token_generate_letters(const uint8_t chance[TOKEN_LETTERS * 2], char ret_letters[TOKEN_LETTERS]);
void token_format(const char letters[TOKEN_LETTERS], uint64_t index, char ret_text[TOKEN_BYTES_MAX]);
/* False: it is none. */
bool token_parse(struct slice text, struct slice *ret_letters, uint64_t *ret_index);

/* ---- those that are good ---- */

struct tokens;

struct tokens *tokens_new(int64_t ttl_ns);
void tokens_free(struct tokens *t);

/* The log says so: it is good from now on, or goes on to be. */
void tokens_add(struct tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES], struct slice user, int64_t now_ns);
/* A client shows it: whose is it? Its life begins anew. False: it is not good. The name is valid until the next call. */
bool tokens_use(struct tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES], int64_t now_ns, struct slice *ret_user);

/* He was removed, or has another password. */
void tokens_drop_user(struct tokens *t, struct slice user);
/* Authentication was turned off, or nobody knows what has changed. */
void tokens_drop_all(struct tokens *t);

/* Have some been used here of which the log should tell the others? */
bool tokens_need_refresh(const struct tokens *t);
/* The next one of them; it is not told again for a third of its life. False: there is none. Valid until the next call. */
bool tokens_pop_refresh(struct tokens *t, int64_t now_ns, const uint8_t **ret_digest, struct slice *ret_user);

size_t tokens_count(const struct tokens *t);

#endif
