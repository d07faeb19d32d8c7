/* SPDX-License-Identifier: Apache-2.0 */
/* The text of an invitation, and the names and addresses in it. */
#include "common/base64.h"
#include "tests/unit/check.h"

#include "ctl/setup/issuing/invitation.h"
#include "net/tls/issue.h"

static void make_invitation(const char *prefix, struct buf *out)
{
    struct buf certificate = {0}, key = {0};
    Raftfs__Invitation v;

    tls_make_self_signed(NULL, 0, 1, &certificate, &key);
    raftfs__invitation__init(&v);
    v.role = RAFTFS__INVITATION__ROLE__VOTER;
    v.name = (char[]){"b"};
    v.address = (char[]){"10.0.0.2"};
    v.endpoints = (char[]){"https://10.0.0.1:2379"};
    v.prefix = (char *)(uintptr_t)prefix;
    v.ca_certificate = v.certificate = (char *)(uintptr_t)buf_text(&certificate);
    v.key = (char *)(uintptr_t)buf_text(&key);
    invitation_encode(&v, out);
    buf_fini(&certificate);
    buf_fini(&key);
}

/* Returns the peer URL, or the error message. */
static const char *decode(struct slice text)
{
    static struct error error;
    static struct host host;
    Raftfs__Invitation *v;
    struct arena arena;
    enum status st;

    arena_init(&arena);
    st = invitation_decode(text, &arena, &v, &host, &error);
    arena_fini(&arena);
    return st == ST_OK ? host.peer_url : error.text;
}

static void pasting_does_no_harm(void **state)
{
    static const struct {
        const char *before, *line_end;
        size_t columns; /* 0: keep the lines */
        bool is_utf16;
    } ways[] = {{"", "\n", 0, false},
                {"\xef\xbb\xbf", " \t\r\n", 0, false},
                {"Welcome to a!\n> ", "\n> ", 0, false},
                {"", " ", 0, false},
                {"$ raftctl invite\n", "\r", 7, false},
                {"\xff\xfe", "\r\n", 0, true},
                {"{\"value\": \"", "\\r\\n", 0, false},
                {"\"", "\\u000a", 0, false}};
    struct buf clean = {0}, pasted = {0};

    (void)state;
    make_invitation("/", &clean);
    for (size_t w = 0; w < sizeof ways / sizeof *ways; w++) {
        buf_clear(&pasted);
        buf_append_text(&pasted, ways[w].before);
        for (size_t i = 0; i + 1 < buf_len(&clean); i++) { /* without the final newline */
            if (clean.data[i] != '\n')
                buf_append_byte(&pasted, clean.data[i]);
            if (clean.data[i] == '\n' || (ways[w].columns && i % ways[w].columns == 0))
                buf_append_text(&pasted, ways[w].line_end);
            if (ways[w].is_utf16)
                buf_append_byte(&pasted, 0);
        }
        assert_string_equal(decode(buf_slice(&pasted)), "https://10.0.0.2:2380");
    }
    buf_clear(&pasted);
    base64_encode(buf_slice(&clean), &pasted);
    assert_string_equal(decode(buf_slice(&pasted)), "https://10.0.0.2:2380");
    buf_fini(&clean);
    buf_fini(&pasted);
}

static void damage_is_reported(void **state)
{
    struct buf text = {0};

    (void)state;
    make_invitation("/", &text);
    assert_false(invitation_is_complete(slice_of(text.data, 200)));
    assert_non_null(strstr(decode(slice_of(text.data, 200)), "cut short"));
    assert_non_null(strstr(decode(slice_behind(buf_slice(&text), 40)), "no invitation"));
    text.data[50] = text.data[50] == 'A' ? 'B' : 'A';
    assert_non_null(strstr(decode(buf_slice(&text)), "checksum"));
    buf_clear(&text);
    make_invitation("/\nExecStart=/", &text);
    assert_non_null(strstr(decode(buf_slice(&text)), "not valid"));
    buf_fini(&text);
}

static void addresses_have_one_spelling(void **state)
{
    static const char *const invalid[] = {"", "0.0.0.0", "::", "10.0.0.256", "10.0.0.2:2380", "https://b", "b,c", "-b"};
    struct error error;
    struct host host;

    (void)state;
    assert_int_equal(host_parse("b", "FD00:0::2", &host, &error), ST_OK);
    assert_string_equal(host.client_url, "https://[fd00::2]:2379");
    assert_int_equal(host_parse("b", "B.Example", &host, &error), ST_OK);
    assert_string_equal(host.peer_url, "https://b.example:2380");
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
        assert_int_equal(host_parse("b", invalid[i], &host, &error), ST_NOT_UNDERSTOOD);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pasting_does_no_harm),
        cmocka_unit_test(damage_is_reported),
        cmocka_unit_test(addresses_have_one_spelling),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
