/* SPDX-License-Identifier: Apache-2.0 */
/* Simple tokens: their text form and their lifetime. */
#include "auth/token.h"

#include <stdio.h>

#include "common/codec.h"
#include "common/limits.h"
#include "tests/unit/check.h"

#define TTL 300

/* Derives a distinct digest from each number. */
static const uint8_t *digest_of(uint32_t number)
{
    static uint8_t digest[TOKEN_DIGEST_BYTES];

    put_be32(digest, number);
    return digest;
}

static void add(struct tokens *t, uint32_t number, const char *user, int64_t now)
{
    tokens_add(t, digest_of(number), slice_of_text(user), now);
}

/* Returns the token's user, or NULL. */
static const char *use(struct tokens *t, uint32_t number, int64_t now)
{
    static char name[100];
    struct slice user;

    if (!tokens_use(t, digest_of(number), now, &user))
        return NULL;
    memcpy(name, user.data, user.len);
    name[user.len] = 0;
    return name;
}

static void token_text_round_trips(void **state)
{
    static const char *const none[] = {"",
                                       "abcdefghijklmnopqrstuvwx",
                                       "abcdefghijklmnopqrstuvwx.",
                                       "abcdefghijklmnopqrstuvwx.1x",
                                       "abcdefghijklmnopqrstuvwx.18446744073709551616",
                                       "abcdefghijklmnopqrstuvwx.000000000000000000001",
                                       "abcdefghijklmnop.7",
                                       "abcdefghijklmnopqrstuvwxy.7"};
    uint8_t chance[2 * TOKEN_LETTERS];
    char letters[TOKEN_LETTERS], text[TOKEN_BYTES_MAX];
    struct slice found;
    uint64_t index;

    (void)state;
    for (size_t i = 0; i < sizeof chance; i++)
        chance[i] = (uint8_t)(i * 37);
    token_generate_letters(chance, letters);
    token_format(letters, UINT64_MAX, text);
    assert_true(token_parse(slice_of_text(text), &found, &index));
    assert_true(slice_equal(found, slice_of(letters, TOKEN_LETTERS)));
    assert_true(index == UINT64_MAX);
    for (size_t i = 0; i < TOKEN_LETTERS; i++)
        assert_true((letters[i] | 32) >= 'a' && (letters[i] | 32) <= 'z');
    for (size_t i = 0; i < sizeof none / sizeof *none; i++)
        assert_false(token_parse(slice_of_text(none[i]), &found, &index));
}

static void use_extends_lifetime(void **state)
{
    struct tokens *t = tokens_new(TTL);

    (void)state;
    assert_null(use(t, 1, 0));
    add(t, 1, "alice", 0);
    add(t, 2, "bob", 0);
    assert_string_equal(use(t, 1, 200), "alice");
    assert_string_equal(use(t, 2, 299), "bob");
    assert_string_equal(use(t, 1, 499), "alice");
    assert_null(use(t, 2, 599));
    assert_null(use(t, 1, 799));
    assert_int_equal(tokens_count(t), 0);
    tokens_free(t);
}

static void dropping_a_user_keeps_other_tokens(void **state)
{
    struct tokens *t = tokens_new(TTL);

    (void)state;
    for (uint32_t i = 0; i < 10; i++)
        add(t, i, i % 2 ? "alice" : "bob", 0);
    tokens_drop_user(t, slice_of_text("alice"));
    tokens_drop_user(t, slice_of_text("nobody"));
    for (uint32_t i = 0; i < 10; i++)
        assert_int_equal(!use(t, i, 1), i % 2);
    tokens_drop_all(t);
    assert_int_equal(tokens_count(t), 0);
    assert_null(use(t, 0, 1));
    tokens_free(t);
}

static void refresh_is_due_after_a_third_of_the_ttl(void **state)
{
    struct tokens *t = tokens_new(TTL);
    const uint8_t *digest;
    struct slice user;

    (void)state;
    add(t, 1, "alice", 0);
    use(t, 1, 99);
    assert_false(tokens_need_refresh(t));
    use(t, 1, 100);
    use(t, 1, 101);
    assert_true(tokens_pop_refresh(t, 101, &digest, &user));
    assert_memory_equal(digest, digest_of(1), TOKEN_DIGEST_BYTES);
    assert_true(slice_equal(user, slice_of_text("alice")));
    assert_false(tokens_pop_refresh(t, 101, &digest, &user));
    use(t, 1, 200);
    assert_false(tokens_need_refresh(t));
    use(t, 1, 201);
    add(t, 1, "alice", 202); /* another member refreshed it first */
    assert_false(tokens_need_refresh(t));
    use(t, 1, 400);
    tokens_drop_user(t, slice_of_text("alice"));
    assert_false(tokens_need_refresh(t));
    tokens_free(t);
}

static void token_count_is_limited(void **state)
{
    struct tokens *t = tokens_new(TTL);
    char name[20];

    (void)state;
    add(t, 0, "bob", 0);
    for (uint32_t i = 1; i <= TOKENS_OF_USER_MAX + 1; i++)
        add(t, i, "alice", 0);
    assert_int_equal(tokens_count(t), TOKENS_OF_USER_MAX + 1);
    assert_null(use(t, 1, 0));
    assert_non_null(use(t, 2, 0));
    assert_non_null(use(t, 0, 0));
    for (uint32_t i = 0; i < TOKENS_MAX; i++) {
        snprintf(name, sizeof name, "user%u", i % 1000);
        add(t, 1000000 + i, name, 1);
    }
    assert_int_equal(tokens_count(t), TOKENS_MAX);
    assert_null(use(t, 0, 1));
    tokens_free(t);
}

static void tokens_fit_into_the_memory_of_a_small_member(void **state)
{
    struct tokens *t = tokens_new(TTL);
    char name[20];

    (void)state;
    tokens_set_memory(t, 200000);
    add(t, 0, "bob", 0);
    for (uint32_t i = 1; i <= 2000; i++)
        add(t, i, "alice", 0);
    assert_int_equal(tokens_count(t), 1 + 250);
    assert_non_null(use(t, 0, 0));
    for (uint32_t i = 0; i < 2000; i++) {
        snprintf(name, sizeof name, "user%u", i % 10);
        add(t, 1000000 + i, name, 1);
    }
    assert_int_equal(tokens_count(t), 1000);
    tokens_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(token_text_round_trips),
        cmocka_unit_test(use_extends_lifetime),
        cmocka_unit_test(dropping_a_user_keeps_other_tokens),
        cmocka_unit_test(refresh_is_due_after_a_third_of_the_ttl),
        cmocka_unit_test(token_count_is_limited),
        cmocka_unit_test(tokens_fit_into_the_memory_of_a_small_member),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
