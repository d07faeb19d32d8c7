/* SPDX-License-Identifier: Apache-2.0 */
/* Users, roles and permissions: etcd's rules one by one, and what a user may reach beside a model that looks at each key. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "common/limits.h"
#include "common/rng.h"

#define T(text) slice_of_text(text)

static struct auth_permission permission(enum auth_right right, const char *key, const char *range_end)
{
    return (struct auth_permission){right, T(key), range_end ? T(range_end) : slice_of(NULL, 0)};
}

static enum status grant(struct auth *a, const char *role, enum auth_right right, const char *key, const char *range_end)
{
    struct auth_permission p = permission(right, key, range_end);

    return auth_grant(a, T(role), &p);
}

static enum status may(const struct auth *a, const char *user, enum auth_right right, const char *key, const char *range_end)
{
    struct principal who = {.user = T(user), .auth_revision = auth_revision(a)};
    struct mvcc_span span = mvcc_span_of(T(key), range_end ? T(range_end) : slice_of(NULL, 0));

    return auth_authorize(a, &who, right, &span);
}

/* Root, and alice with the role r. On. */
static void set_up(struct auth *a)
{
    assert_int_equal(auth_add_user(a, T("root"), T("$2a$10$r")), ST_OK);
    assert_int_equal(auth_grant_role(a, T("root"), T("root")), ST_OK);
    assert_int_equal(auth_add_user(a, T("alice"), T("$2a$10$a")), ST_OK);
    assert_int_equal(auth_add_role(a, T("r")), ST_OK);
    assert_int_equal(auth_grant_role(a, T("alice"), T("r")), ST_OK);
    assert_int_equal(auth_enable(a), ST_OK);
}

static void it_is_enabled_with_a_root_who_has_the_role(void **state)
{
    struct auth a = {0};

    (void)state;
    assert_int_equal(auth_revision(&a), 1);
    assert_int_equal(auth_enable(&a), ST_NO_ROOT_USER);
    assert_int_equal(auth_add_user(&a, T("root"), T("x")), ST_OK);
    assert_int_equal(auth_enable(&a), ST_NO_ROOT_ROLE);
    assert_int_equal(auth_grant_role(&a, T("root"), T("root")), ST_OK); /* there is no such role yet */
    assert_int_equal(auth_revision(&a), 3);
    assert_int_equal(auth_enable(&a), ST_OK);
    assert_int_equal(auth_enable(&a), ST_OK);
    assert_int_equal(auth_revision(&a), 3);
    auth_disable(&a);
    auth_disable(&a);
    assert_int_equal(auth_revision(&a), 4);
    auth_fini(&a);
}

static void root_stays_while_it_is_on(void **state)
{
    struct auth a = {0};

    (void)state;
    set_up(&a);
    assert_int_equal(auth_add_role(&a, T("root")), ST_OK);
    assert_int_equal(auth_delete_user(&a, T("root")), ST_BAD_AUTH_MANAGEMENT);
    assert_int_equal(auth_revoke_role(&a, T("root"), T("root")), ST_BAD_AUTH_MANAGEMENT);
    assert_int_equal(auth_delete_role(&a, T("root")), ST_BAD_AUTH_MANAGEMENT);
    auth_disable(&a);
    assert_int_equal(auth_delete_role(&a, T("root")), ST_OK);
    assert_int_equal(auth_revoke_role(&a, T("root"), T("root")), ST_ROLE_NOT_GRANTED); /* it went with the role */
    assert_int_equal(auth_delete_user(&a, T("root")), ST_OK);
    auth_fini(&a);
}

static void each_refusal_has_its_status_and_changes_nothing(void **state)
{
    struct auth a = {0};
    char long_name[PRINCIPAL_NAME_BYTES_MAX + 2];
    uint64_t revision;

    (void)state;
    memset(long_name, 'n', sizeof long_name);
    set_up(&a);
    revision = auth_revision(&a);
    assert_int_equal(auth_add_user(&a, T(""), T("x")), ST_USER_EMPTY);
    assert_int_equal(auth_add_user(&a, T("alice"), T("x")), ST_USER_EXISTS);
    assert_int_equal(auth_add_user(&a, T("\xff"), T("x")), ST_BAD_ARGUMENT);
    assert_int_equal(auth_add_user(&a, slice_of("a\0b", 3), T("x")), ST_BAD_ARGUMENT);
    assert_int_equal(auth_add_user(&a, slice_of(long_name, PRINCIPAL_NAME_BYTES_MAX + 1), T("x")), ST_NAME_TOO_LONG);
    assert_int_equal(auth_delete_user(&a, T("bob")), ST_USER_NOT_FOUND);
    assert_int_equal(auth_set_password(&a, T("bob"), T("x")), ST_USER_NOT_FOUND);
    assert_int_equal(auth_grant_role(&a, T("bob"), T("r")), ST_USER_NOT_FOUND);
    assert_int_equal(auth_grant_role(&a, T("alice"), T("s")), ST_ROLE_NOT_FOUND);
    assert_int_equal(auth_grant_role(&a, T("alice"), T("r")), ST_OK); /* she has it */
    assert_int_equal(auth_revoke_role(&a, T("bob"), T("r")), ST_USER_NOT_FOUND);
    assert_int_equal(auth_revoke_role(&a, T("alice"), T("s")), ST_ROLE_NOT_GRANTED);
    assert_int_equal(auth_add_role(&a, T("")), ST_ROLE_EMPTY);
    assert_int_equal(auth_add_role(&a, T("r")), ST_ROLE_EXISTS);
    assert_int_equal(auth_delete_role(&a, T("s")), ST_ROLE_NOT_FOUND);
    assert_int_equal(grant(&a, "r", AUTH_READ, "", NULL), ST_BAD_AUTH_MANAGEMENT);
    assert_int_equal(grant(&a, "r", AUTH_READ, "b", "a"), ST_BAD_AUTH_MANAGEMENT);
    assert_int_equal(grant(&a, "r", AUTH_READ, "b", "b"), ST_BAD_AUTH_MANAGEMENT);
    assert_int_equal(grant(&a, "r", (enum auth_right)7, "b", NULL), ST_BAD_AUTH_MANAGEMENT);
    assert_int_equal(grant(&a, "s", AUTH_READ, "a", NULL), ST_ROLE_NOT_FOUND);
    assert_int_equal(auth_revoke(&a, T("s"), T("a"), T("")), ST_ROLE_NOT_FOUND);
    assert_int_equal(auth_revoke(&a, T("r"), T("a"), T("")), ST_PERMISSION_NOT_GRANTED);
    assert_int_equal(auth_revision(&a), revision);
    auth_fini(&a);
}

static void a_request_is_judged_by_who_and_when(void **state)
{
    struct auth a = {0};
    struct mvcc_span span = mvcc_span_of(T("k"), T(""));
    struct principal nobody = {0}, old, gone;

    (void)state;
    assert_int_equal(auth_authorize(&a, &nobody, AUTH_WRITE, &span), ST_OK); /* it is off */
    assert_int_equal(auth_authorize_admin(&a, &nobody), ST_OK);
    assert_int_equal(auth_require_identity(&a, &nobody), ST_OK);
    assert_int_equal(auth_require_current_user(&a, &nobody), ST_OK);
    set_up(&a);
    old = (struct principal){.user = T("alice"), .auth_revision = auth_revision(&a)};
    assert_int_equal(grant(&a, "r", AUTH_READ_WRITE, "k", NULL), ST_OK);
    gone = (struct principal){.user = T("bob"), .auth_revision = auth_revision(&a)};
    assert_int_equal(auth_authorize(&a, &nobody, AUTH_READ, &span), ST_USER_EMPTY);
    assert_int_equal(auth_authorize(&a, &old, AUTH_READ, &span), ST_AUTH_OLD_REVISION);
    assert_int_equal(auth_authorize(&a, &gone, AUTH_READ, &span), ST_PERMISSION_DENIED);
    assert_int_equal(may(&a, "alice", AUTH_READ, "k", NULL), ST_OK);
    assert_int_equal(may(&a, "root", AUTH_READ, "z", NULL), ST_OK);
    assert_int_equal(auth_authorize_admin(&a, &nobody), ST_USER_EMPTY);
    assert_int_equal(auth_authorize_admin(&a, &gone), ST_USER_NOT_FOUND);
    assert_int_equal(auth_authorize_admin(&a, &old), ST_PERMISSION_DENIED);
    assert_int_equal(auth_require_identity(&a, &nobody), ST_USER_EMPTY);
    assert_int_equal(auth_require_current_user(&a, &nobody), ST_USER_EMPTY);
    assert_int_equal(auth_require_current_user(&a, &old), ST_AUTH_OLD_REVISION);
    assert_int_equal(auth_require_current_user(&a, &gone), ST_PERMISSION_DENIED);
    old.auth_revision = auth_revision(&a);
    assert_int_equal(auth_require_current_user(&a, &old), ST_OK);
    auth_fini(&a);
}

static void what_is_granted_in_pieces_is_one_whole(void **state)
{
    struct auth a = {0};

    (void)state;
    set_up(&a);
    assert_int_equal(grant(&a, "r", AUTH_READ, "a", "b"), ST_OK);
    assert_int_equal(grant(&a, "r", AUTH_READ, "c", "d"), ST_OK);
    assert_int_equal(may(&a, "alice", AUTH_READ, "a", "d"), ST_PERMISSION_DENIED);
    assert_int_equal(grant(&a, "r", AUTH_WRITE, "b", "c"), ST_OK);
    assert_int_equal(may(&a, "alice", AUTH_READ, "a", "d"), ST_PERMISSION_DENIED);
    assert_int_equal(grant(&a, "r", AUTH_READ_WRITE, "b", "c"), ST_OK); /* in place of the one before */
    assert_int_equal(auth_find_role(&a, T("r"))->count, 3);
    assert_int_equal(may(&a, "alice", AUTH_READ, "a", "d"), ST_OK);
    assert_int_equal(may(&a, "alice", AUTH_WRITE, "a", "d"), ST_PERMISSION_DENIED);
    assert_int_equal(auth_revoke(&a, T("r"), T("b"), T("c")), ST_OK);
    assert_int_equal(may(&a, "alice", AUTH_READ, "a", "d"), ST_PERMISSION_DENIED);
    auth_fini(&a);
}

static void an_end_of_one_nul_is_no_end(void **state)
{
    struct auth a = {0};
    struct auth_permission all = {AUTH_READ, slice_of("\0", 1), slice_of("\0", 1)}, key = permission(AUTH_READ, "k", NULL);
    struct principal alice = {.user = T("alice")};
    struct mvcc_span from_k = mvcc_span_of(T("k"), slice_of("\0", 1)), just_k = mvcc_span_of(T("k"), slice_of("k\0", 2));

    (void)state;
    set_up(&a);
    assert_int_equal(auth_grant(&a, T("r"), &key), ST_OK);
    alice.auth_revision = auth_revision(&a);
    assert_int_equal(auth_authorize(&a, &alice, AUTH_READ, &just_k), ST_OK);
    assert_int_equal(auth_authorize(&a, &alice, AUTH_READ, &from_k), ST_PERMISSION_DENIED);
    assert_int_equal(auth_grant(&a, T("r"), &all), ST_OK);
    alice.auth_revision = auth_revision(&a);
    assert_int_equal(auth_authorize(&a, &alice, AUTH_READ, &from_k), ST_OK);
    assert_int_equal(auth_authorize(&a, &alice, AUTH_WRITE, &from_k), ST_PERMISSION_DENIED);
    auth_fini(&a);
}

static enum status may_raw(const struct auth *a, const char *key, size_t len, const char *end, size_t end_len)
{
    struct principal alice = {.user = T("alice"), .auth_revision = auth_revision(a)};
    struct mvcc_span span = mvcc_span_of(slice_of(key, len), slice_of(end, end_len));

    return auth_authorize(a, &alice, AUTH_READ, &span);
}
#define MAY_RAW(a, key, end) may_raw(a, key, sizeof(key) - 1, end, sizeof(end) - 1)

static void rights_on_a_file_are_rights_on_its_attributes(void **state)
{
    struct auth a = {0};

    (void)state;
    set_up(&a);
    assert_int_equal(grant(&a, "r", AUTH_READ, "/app/", "/app0"), ST_OK);
    assert_int_equal(grant(&a, "r", AUTH_READ, "/one", NULL), ST_OK);
    assert_int_equal(MAY_RAW(&a, "\0attr:/app/\0limit", ""), ST_OK);
    assert_int_equal(MAY_RAW(&a, "\0attr:/\0app/", ""), ST_OK);               /* the directory itself */
    assert_int_equal(MAY_RAW(&a, "\0attr:/\0app/\1", ""), ST_OK);             /* its stamp */
    assert_int_equal(MAY_RAW(&a, "\0attr:/app/\0", "\0attr:/app/\1"), ST_OK); /* all its children */
    assert_int_equal(MAY_RAW(&a, "\0attr:/app/", "\0attr:/app0"), ST_OK);     /* all below */
    assert_int_equal(MAY_RAW(&a, "\0attr:/\0one", ""), ST_OK);
    assert_int_equal(MAY_RAW(&a, "\0attr:/\0other", ""), ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0attr:/\0", "\0attr:/\1"), ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0attr:/app/\0x", "\0attr:/b"), ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0attr:/app/\0x", "\0"), ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0attr:", "\0attr;"), ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0other", ""), ST_PERMISSION_DENIED);
    /* What takes back a publication is as its whole directory. */
    assert_int_equal(MAY_RAW(&a,
                             "\0pending:/app/\0"
                             "60",
                             ""),
                     ST_OK);
    assert_int_equal(MAY_RAW(&a,
                             "\0pending:/app/db/\0"
                             "60",
                             ""),
                     ST_OK);
    assert_int_equal(MAY_RAW(&a, "\0pending:/app/", "\0pending:/app0"), ST_OK);
    assert_int_equal(MAY_RAW(&a,
                             "\0pending:/\0"
                             "60",
                             ""),
                     ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a,
                             "\0pending:/one/\0"
                             "60",
                             ""),
                     ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0pending:/", "\0pending:0"), ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0pending:", "\0pending;"), ST_PERMISSION_DENIED);
    auth_fini(&a);
}

static void names_of_leases_are_seen_by_every_user(void **state)
{
    struct principal nobody = {0};
    struct mvcc_span name = mvcc_span_of(slice_of("\0lease:web", 10), slice_of(NULL, 0));
    struct auth a = {0};

    (void)state;
    set_up(&a);
    assert_int_equal(MAY_RAW(&a, "\0lease:web", ""), ST_OK);
    assert_int_equal(MAY_RAW(&a, "\0lease:", "\0lease;"), ST_OK);
    assert_int_equal(MAY_RAW(&a, "\0lease:", "\0lease<"), ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0lease:", "\0"), ST_PERMISSION_DENIED);
    assert_int_equal(MAY_RAW(&a, "\0lease", ""), ST_PERMISSION_DENIED);
    assert_int_equal(auth_authorize(&a, &nobody, AUTH_READ, &name), ST_USER_EMPTY);
    nobody = (struct principal){.user = T("alice"), .auth_revision = auth_revision(&a)};
    assert_int_equal(auth_authorize(&a, &nobody, AUTH_WRITE, &name), ST_PERMISSION_DENIED);
    auth_fini(&a);
}

static void it_is_bounded(void **state)
{
    struct auth a = {0};
    char name[16];
    size_t n = 0;
    enum status st = ST_OK;

    (void)state;
    for (; st == ST_OK; n++) {
        snprintf(name, sizeof name, "u%zu", n);
        st = auth_add_user(&a, T(name), T("$2a$10$0123456789012345678901234567890123456789012345678901"));
    }
    assert_int_equal(st, ST_LIMIT);
    assert_in_range(n, 15000, 20000);
    assert_in_range(a.bytes, 0, AUTH_BYTES_MAX);
    while (a.user_count)
        assert_int_equal(auth_delete_user(&a, T(a.users[a.user_count - 1]->name)), ST_OK);
    assert_int_equal(a.bytes, 0);
    auth_fini(&a);
}

static void who_has_many_keys_is_told_how_far_a_right_goes(void **state)
{
    struct auth a = {0};
    struct principal alice = {.user = T("alice")};
    struct slice end;

    (void)state;
    set_up(&a);
    assert_int_equal(grant(&a, "r", AUTH_WRITE, "a", "c"), ST_OK);
    assert_int_equal(grant(&a, "r", AUTH_WRITE, "c", "d"), ST_OK);
    assert_int_equal(grant(&a, "r", AUTH_WRITE, "f/x", NULL), ST_OK);
    alice.auth_revision = auth_revision(&a);
    assert_int_equal(auth_authorize_from(&a, &alice, AUTH_WRITE, T("b"), &end), ST_OK);
    assert_true(slice_equal(end, T("d")));
    assert_int_equal(auth_authorize_from(&a, &alice, AUTH_WRITE, T("d"), &end), ST_PERMISSION_DENIED);
    assert_int_equal(auth_authorize_from(&a, &alice, AUTH_WRITE, slice_of("\0attr:f/\0x", 10), &end), ST_OK); /* alone */
    assert_true(slice_equal(end, slice_of("\0attr:f/\0x", 10)));
    alice.user = T("root");
    assert_int_equal(auth_authorize_from(&a, &alice, AUTH_WRITE, T("d"), &end), ST_OK);
    assert_int_equal(end.len, 0);
    auth_fini(&a);
}

/* ---- beside a model ---- */

#define KEYS 8 /* 'a' and on; ends may be one further */
#define STEPS 3000

struct model {
    unsigned right[KEYS + 1][KEYS + 2]; /* by first key and end (KEYS + 1: a single key): 0, or 1 + right */
};

static bool model_may(const struct model *m, unsigned right, int from, int end)
{
    for (int k = from; k < end; k++) {
        bool granted = false;
        for (int f = 0; f <= k; f++)
            for (int e = 0; e <= KEYS + 1; e++) {
                bool is_in = e == KEYS + 1 ? f == k : k < e;
                granted |= is_in && m->right[f][e] && (m->right[f][e] - 1 == right || m->right[f][e] - 1 == AUTH_READ_WRITE);
            }
        if (!granted)
            return false;
    }
    return true;
}

static void a_step(struct auth *a, struct model *m, struct rng *rng)
{
    char key[2] = {(char)('a' + rng_below(rng, KEYS)), 0},
         end[2] = {(char)(key[0] + 1 + (char)rng_below(rng, (uint64_t)(KEYS + 'a' - key[0]))), 0};
    bool is_point = rng_below(rng, 3) == 0;
    unsigned *cell = &m->right[key[0] - 'a'][is_point ? KEYS + 1 : end[0] - 'a'];
    unsigned right = (unsigned)rng_below(rng, 3);

    if (rng_below(rng, 2)) {
        assert_int_equal(grant(a, "r", right, key, is_point ? NULL : end), ST_OK);
        *cell = 1 + right;
    } else {
        assert_int_equal(auth_revoke(a, T("r"), T(key), is_point ? T("") : T(end)), *cell ? ST_OK : ST_PERMISSION_NOT_GRANTED);
        *cell = 0;
    }
}

/* Between two letters there are keys that no single key covers: what is asked for by a range needs ranges. */
static bool has_points_only(const struct model *m, unsigned right, int from, int end)
{
    struct model ranges = *m;

    for (int k = 0; k <= KEYS; k++)
        ranges.right[k][KEYS + 1] = 0;
    return !model_may(&ranges, right, from, end);
}

static void a_user_reaches_what_a_model_says(void **state)
{
    struct auth a = {0};
    struct model m = {0};
    struct rng rng = {1};

    (void)state;
    set_up(&a);
    for (int step = 0; step < STEPS; step++) {
        a_step(&a, &m, &rng);
        for (int from = 0; from < KEYS; from++) {
            char key[2] = {(char)('a' + from), 0};
            for (unsigned right = 0; right < 2; right++)
                assert_int_equal(may(&a, "alice", right, key, NULL) == ST_OK, model_may(&m, right, from, from + 1));
            for (int to = from + 1; to <= KEYS; to++) {
                char end[2] = {(char)('a' + to), 0};
                assert_int_equal(may(&a, "alice", AUTH_READ, key, end) == ST_OK, !has_points_only(&m, AUTH_READ, from, to));
            }
        }
    }
    auth_fini(&a);
}

/* ---- stored ---- */

static void what_is_stored_comes_back(void **state)
{
    struct auth a = {0}, b = {0};
    struct buf bytes = {0}, again = {0};

    (void)state;
    set_up(&a);
    assert_int_equal(grant(&a, "r", AUTH_READ, "a", "b"), ST_OK);
    assert_int_equal(grant(&a, "r", AUTH_WRITE, "a", NULL), ST_OK);
    assert_int_equal(auth_add_user(&a, T("cert"), T("")), ST_OK);
    assert_int_equal(auth_set_password(&a, T("cert"), T("x")), ST_OK); /* has no effect */
    auth_encode(&a, &bytes);
    assert_int_equal(auth_decode(&b, buf_slice(&bytes)), ST_OK);
    assert_true(auth_is_on(&b));
    assert_int_equal(auth_revision(&b), auth_revision(&a));
    assert_int_equal(b.bytes, a.bytes);
    assert_string_equal(auth_find_user(&b, T("cert"))->password, "");
    assert_int_equal(may(&b, "alice", AUTH_READ, "a", "b"), ST_OK);
    auth_encode(&b, &again);
    assert_true(slice_equal(buf_slice(&bytes), buf_slice(&again)));
    /* Without its users it cannot be on. */
    assert_int_equal(auth_decode(&b, slice_of("\x48\x01", 2)), ST_CORRUPT);
    assert_int_equal(may(&b, "alice", AUTH_READ, "a", "b"), ST_OK);
    assert_int_equal(auth_decode(&b, slice_of(NULL, 0)), ST_OK); /* of a program that knew no users */
    assert_int_equal(auth_revision(&b), 1);
    /* So many changes that the revision would be 0. */
    assert_int_equal(auth_decode(&b, slice_of("\x50\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", 11)), ST_CORRUPT);
    buf_fini(&bytes);
    buf_fini(&again);
    auth_fini(&a);
    auth_fini(&b);
}

static void each_password_has_a_number(void **state)
{
    struct auth a = {0};
    uint64_t first;

    (void)state;
    set_up(&a);
    assert_int_equal(auth_add_user(&a, T("bob"), T("$2b$04$N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWy")), ST_OK);
    first = auth_password_fingerprint(&a, T("bob"));
    assert_int_not_equal(first, 0);
    assert_int_equal(grant(&a, "r", AUTH_READ, "a", "b"), ST_OK);
    assert_int_equal(auth_password_fingerprint(&a, T("bob")), first);
    assert_int_equal(auth_set_password(&a, T("bob"), T("$2b$04$N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWz")), ST_OK);
    assert_int_not_equal(auth_password_fingerprint(&a, T("bob")), first);
    assert_int_equal(auth_delete_user(&a, T("bob")), ST_OK);
    assert_int_equal(auth_add_user(&a, T("bob"), T("")), ST_OK);
    assert_int_equal(auth_password_fingerprint(&a, T("bob")), 0);
    assert_int_equal(auth_password_fingerprint(&a, T("nobody")), 0);
    auth_fini(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_is_enabled_with_a_root_who_has_the_role),
        cmocka_unit_test(root_stays_while_it_is_on),
        cmocka_unit_test(each_refusal_has_its_status_and_changes_nothing),
        cmocka_unit_test(a_request_is_judged_by_who_and_when),
        cmocka_unit_test(what_is_granted_in_pieces_is_one_whole),
        cmocka_unit_test(an_end_of_one_nul_is_no_end),
        cmocka_unit_test(rights_on_a_file_are_rights_on_its_attributes),
        cmocka_unit_test(names_of_leases_are_seen_by_every_user),
        cmocka_unit_test(it_is_bounded),
        cmocka_unit_test(who_has_many_keys_is_told_how_far_a_right_goes),
        cmocka_unit_test(a_user_reaches_what_a_model_says),
        cmocka_unit_test(each_password_has_a_number),
        cmocka_unit_test(what_is_stored_comes_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
