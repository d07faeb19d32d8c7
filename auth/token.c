/* SPDX-License-Identifier: Apache-2.0 */
/* A hash table of tokens, with one LRU list per user and one for all tokens. */
#include "auth/token.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <uthash.h>

#include "common/decimal.h"
#include "common/invariant.h"
#include "common/limits.h"
#include "common/mem.h"

#define TOKEN_MEMORY_BYTES 200u /* a struct token as it is allocated, and its part of the hash table */
#define USER_PARTS 4u           /* a user gets at most one of these parts of the table */

/* ---- text form ---- */

void token_generate_letters(const uint8_t entropy[TOKEN_LETTERS * 2], char ret_letters[TOKEN_LETTERS])
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

    /* 65536 is not a multiple of 52, so some letters are 0.1% more likely. */
    for (unsigned i = 0; i < TOKEN_LETTERS; i++)
        ret_letters[i] = letters[(entropy[2 * i] << 8 | entropy[2 * i + 1]) % 52];
}

void token_format(const char letters[TOKEN_LETTERS], uint64_t index, char ret_text[TOKEN_BYTES_MAX])
{
    snprintf(ret_text, TOKEN_BYTES_MAX, "%.*s.%llu", (int)TOKEN_LETTERS, letters, (unsigned long long)index);
}

bool token_parse(struct slice text, struct slice *ret_letters, uint64_t *ret_index)
{
    if (text.len < TOKEN_LETTERS + 2 || text.len >= TOKEN_BYTES_MAX || text.data[TOKEN_LETTERS] != '.')
        return false;
    if (!decimal_parse(slice_behind(text, TOKEN_LETTERS + 1), UINT64_MAX, ret_index))
        return false;
    *ret_letters = slice_of(text.data, TOKEN_LETTERS);
    return true;
}

/* ---- the table ---- */

struct token {
    uint8_t digest[TOKEN_DIGEST_BYTES];
    struct token_user *user;
    int64_t expires_ns, refreshed_ns; /* refreshed_ns: the last refresh through the log */
    bool needs_refresh;               /* on the refresh queue */
    TAILQ_ENTRY(token) link, user_link, refresh_link;
    UT_hash_handle hh;
};

TAILQ_HEAD(token_list, token);

struct token_user {
    struct token_list tokens;
    unsigned count;
    UT_hash_handle hh;
    size_t name_len;
    char name[];
};

struct tokens {
    int64_t ttl_ns;
    unsigned count_max, user_count_max;
    struct token *by_digest;
    struct token_user *users;
    struct token_list lru, refresh_queue; /* least recently used first */
};

void tokens_set_memory(struct tokens *t, uint64_t bytes)
{
    t->count_max = bytes / TOKEN_MEMORY_BYTES < TOKENS_MAX ? (unsigned)(bytes / TOKEN_MEMORY_BYTES) : TOKENS_MAX;
    t->user_count_max = t->count_max / USER_PARTS < TOKENS_OF_USER_MAX ? t->count_max / USER_PARTS : TOKENS_OF_USER_MAX;
    INVARIANT(t->user_count_max);
}

struct tokens *tokens_new(int64_t ttl_ns)
{
    struct tokens *t = mem_zero(sizeof *t);

    t->ttl_ns = ttl_ns;
    tokens_set_memory(t, UINT64_MAX);
    TAILQ_INIT(&t->lru);
    TAILQ_INIT(&t->refresh_queue);
    return t;
}

static void dequeue_refresh(struct tokens *t, struct token *token)
{
    if (token->needs_refresh)
        TAILQ_REMOVE(&t->refresh_queue, token, refresh_link);
    token->needs_refresh = false;
}

/* Removes a token, and its user's entry if it was the last one. */
static void drop(struct tokens *t, struct token *token)
{
    struct token_user *u = token->user;

    dequeue_refresh(t, token);
    TAILQ_REMOVE(&t->lru, token, link);
    TAILQ_REMOVE(&u->tokens, token, user_link);
    HASH_DEL(t->by_digest, token);
    free(token);
    if (--u->count)
        return;
    HASH_DEL(t->users, u);
    free(u);
}

void tokens_free(struct tokens *t)
{
    if (!t)
        return;
    tokens_drop_all(t);
    free(t);
}

static struct token_user *find_user(const struct tokens *t, struct slice name)
{
    struct token_user *u;

    HASH_FIND(hh, t->users, name.data, name.len, u);
    return u;
}

static struct token_user *find_or_add_user(struct tokens *t, struct slice name)
{
    struct token_user *u = find_user(t, name);

    if (u)
        return u;
    u = mem_zero(sizeof *u + name.len);
    memcpy(u->name, name.data, name.len);
    u->name_len = name.len;
    TAILQ_INIT(&u->tokens);
    HASH_ADD_KEYPTR(hh, t->users, u->name, u->name_len, u);
    return u;
}

static struct token *find(const struct tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES])
{
    struct token *token;

    HASH_FIND(hh, t->by_digest, digest, TOKEN_DIGEST_BYTES, token);
    return token;
}

static void drop_expired(struct tokens *t, int64_t now_ns)
{
    while (!TAILQ_EMPTY(&t->lru) && TAILQ_FIRST(&t->lru)->expires_ns <= now_ns)
        drop(t, TAILQ_FIRST(&t->lru));
}

/* Restarts the TTL and moves the token to the end of both LRU lists. */
static void renew(struct tokens *t, struct token *token, int64_t now_ns)
{
    token->expires_ns = now_ns + t->ttl_ns;
    TAILQ_REMOVE(&t->lru, token, link);
    TAILQ_INSERT_TAIL(&t->lru, token, link);
    TAILQ_REMOVE(&token->user->tokens, token, user_link);
    TAILQ_INSERT_TAIL(&token->user->tokens, token, user_link);
}

static struct token *add(struct tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES], struct slice name)
{
    struct token *token = mem_zero(sizeof *token);
    struct token_user *u = find_or_add_user(t, name);

    memcpy(token->digest, digest, TOKEN_DIGEST_BYTES);
    token->user = u;
    u->count++;
    TAILQ_INSERT_TAIL(&u->tokens, token, user_link);
    TAILQ_INSERT_TAIL(&t->lru, token, link);
    HASH_ADD(hh, t->by_digest, digest, TOKEN_DIGEST_BYTES, token);
    if (u->count > t->user_count_max)
        drop(t, TAILQ_FIRST(&u->tokens));
    else if (HASH_COUNT(t->by_digest) > t->count_max)
        drop(t, TAILQ_FIRST(&t->lru));
    return token;
}

void tokens_add(struct tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES], struct slice user, int64_t now_ns)
{
    struct token *token;

    drop_expired(t, now_ns);
    token = find(t, digest);
    if (!token)
        token = add(t, digest, user);
    dequeue_refresh(t, token);
    token->refreshed_ns = now_ns;
    renew(t, token, now_ns);
}

bool tokens_use(struct tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES], int64_t now_ns, struct slice *ret_user)
{
    struct token *token;

    drop_expired(t, now_ns);
    token = find(t, digest);
    if (!token)
        return false;
    renew(t, token, now_ns);
    if (!token->needs_refresh && now_ns - token->refreshed_ns >= t->ttl_ns / 3) {
        token->needs_refresh = true;
        TAILQ_INSERT_TAIL(&t->refresh_queue, token, refresh_link);
    }
    *ret_user = slice_of(token->user->name, token->user->name_len);
    return true;
}

void tokens_drop_user(struct tokens *t, struct slice user)
{
    struct token_user *u;

    while ((u = find_user(t, user)))
        drop(t, TAILQ_FIRST(&u->tokens));
}

void tokens_drop_all(struct tokens *t)
{
    while (!TAILQ_EMPTY(&t->lru))
        drop(t, TAILQ_FIRST(&t->lru));
}

bool tokens_need_refresh(const struct tokens *t)
{
    return !TAILQ_EMPTY(&t->refresh_queue);
}

bool tokens_pop_refresh(struct tokens *t, int64_t now_ns, const uint8_t **ret_digest, struct slice *ret_user)
{
    struct token *token = TAILQ_FIRST(&t->refresh_queue);

    if (!token)
        return false;
    dequeue_refresh(t, token);
    token->refreshed_ns = now_ns;
    *ret_digest = token->digest;
    *ret_user = slice_of(token->user->name, token->user->name_len);
    return true;
}

size_t tokens_count(const struct tokens *t)
{
    return HASH_COUNT(t->by_digest);
}
