/* SPDX-License-Identifier: Apache-2.0 */
/* The room that all others stand on: buffers, codecs, checksums, results, options. */
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/file.h"
#include "common/keyed_hash.h"
#include "common/limits.h"
#include "common/mem.h"
#include "common/options.h"
#include "common/patch.h"
#include "common/principal.h"
#include "common/rng.h"
#include "common/status.h"
#include "tests/unit/check.h"

/* ---- files ---- */

static unsigned writes; /* since it was set to 1; 0: all is written at once */

/* In place of the C library's: every second call is interrupted, the others take three bytes at most. */
ssize_t write(int fd, const void *data, size_t len)
{
    if (!writes)
        return syscall(SYS_write, fd, data, len);
    if (writes++ % 2) {
        errno = EINTR;
        return -1;
    }
    return syscall(SYS_write, fd, data, len < 3 ? len : 3);
}

static void what_is_interrupted_is_written_whole(void **state)
{
    char found[20] = "";
    int ends[2];
    bool written;

    (void)state;
    assert_int_equal(pipe(ends), 0);
    writes = 1;
    written = file_write_all(ends[1], "ten bytes.", 10);
    writes = 0;
    assert_true(written);
    assert_int_equal(read(ends[0], found, sizeof found), 10);
    assert_string_equal(found, "ten bytes.");
    close(ends[1]);
    assert_false(file_write_all(ends[1], "x", 1));
    assert_int_equal(errno, EBADF);
    close(ends[0]);
}

/* ---- buffers ---- */

static void a_buffer_is_a_queue_of_bytes(void **state)
{
    struct rng rng = {.state = 3};
    uint8_t in = 0, out = 0;
    struct buf b = {0};

    (void)state;
    assert_int_equal(buf_len(&b), 0);
    for (int i = 0; i < 20000; i++) {
        size_t n = rng_below(&rng, 100);
        if (rng_below(&rng, 2)) {
            for (uint8_t *p = buf_reserve(&b, n); n; n--, in++) {
                *p++ = in;
                buf_commit(&b, 1);
            }
        } else {
            struct slice s = buf_slice(&b);
            n = n < s.len ? n : s.len;
            for (size_t k = 0; k < n; k++)
                assert_int_equal(s.data[k], out++);
            buf_consume(&b, n);
        }
        assert_int_equal((uint8_t)buf_len(&b), (uint8_t)(in - out));
    }
    buf_append_text(&b, "end");
    assert_string_equal(buf_text(&b) + buf_len(&b) - 3, "end");
    buf_fini(&b);
}

static void a_buffer_grows_in_steps_and_then_stays_where_it_is(void **state)
{
    struct buf b = {0}, larger = {0};
    unsigned steps = 1;
    const uint8_t *data;

    (void)state;
    for (unsigned i = 0; i < 1010; i++)
        buf_append_byte(&b, (uint8_t)i);
    buf_consume(&b, 10);
    for (; !buf_reserve_in_steps(&b, 500, 100, &larger); steps++)
        assert_int_equal(buf_len(&larger), 100 * steps);
    assert_int_equal(steps, 10);
    assert_null(larger.data);
    assert_int_equal(buf_len(&b), 1000);
    for (unsigned i = 0; i < 1000; i++)
        assert_int_equal(buf_slice(&b).data[i], (uint8_t)(i + 10));
    data = b.data;
    assert_true(buf_reserve_in_steps(&b, 500, 100, &larger));
    assert_ptr_equal(buf_reserve(&b, 500), data + 1000);
    buf_fini(&b);
}

static void formatted_text_of_any_length_fits(void **state)
{
    struct buf b = {0};
    char long_text[3000];

    (void)state;
    memset(long_text, 'x', sizeof long_text - 1);
    long_text[sizeof long_text - 1] = 0;
    for (size_t len = 0; len < sizeof long_text; len += 37) {
        buf_clear(&b);
        buf_printf(&b, "<%.*s>%d", (int)len, long_text, 42);
        assert_int_equal(buf_len(&b), len + 4);
        assert_true(buf_text(&b)[0] == '<' && strcmp(buf_text(&b) + len + 1, ">42") == 0);
    }
    buf_fini(&b);
}

/* ---- codecs ---- */

static void numbers_come_back_as_they_were(void **state)
{
    struct rng rng = {.state = 4};

    (void)state;
    for (int i = 0; i < 10000; i++) {
        uint64_t v = rng_next(&rng) >> rng_below(&rng, 64);
        uint8_t room[60], *p = put_varint(room, v);
        struct reader r;
        assert_int_equal(p - room, varint_len(v));
        p = put_le64(put_le32(p, (uint32_t)v), v);
        p = put_be64(put_be32(p, (uint32_t)v), v);
        r = reader_of(slice_of(room, (size_t)(p - room)));
        assert_true(read_varint(&r) == v && read_le32(&r) == (uint32_t)v && read_le64(&r) == v);
        assert_true(get_be32(r.next) == (uint32_t)v && get_be64(r.next + 4) == v);
        assert_false(r.bad);
        /* Cut anywhere, the reader says so and stays where it is. */
        for (size_t len = 0; len < varint_len(v) + 12; len++) {
            r = reader_of(slice_of(room, len));
            read_varint(&r);
            read_le32(&r);
            read_le64(&r);
            assert_true(r.bad && r.next <= room + len);
            assert_int_equal(read_u8(&r), 0);
        }
    }
}

static void a_varint_that_does_not_end_is_bad(void **state)
{
    uint8_t endless[12] = {0};
    struct reader r = reader_of(slice_of(endless, sizeof endless));

    (void)state;
    memset(endless, 0x80, sizeof endless);
    assert_int_equal(read_varint(&r), 0);
    assert_true(r.bad);
}

/* RFC 3720, appendix B.4 */
static void the_checksum_is_crc32c(void **state)
{
    uint8_t b[32];

    (void)state;
    memset(b, 0, sizeof b);
    assert_int_equal(crc32c(0, b, 32), 0x8a9136aa);
    memset(b, 0xff, sizeof b);
    assert_int_equal(crc32c(0, b, 32), 0x62a8ab43);
    for (int i = 0; i < 32; i++)
        b[i] = (uint8_t)i;
    assert_int_equal(crc32c(0, b, 32), 0x46dd794e);
    for (int i = 0; i < 32; i++)
        b[i] = (uint8_t)(31 - i);
    assert_int_equal(crc32c(0, b, 32), 0x113fdb5c);
    assert_int_equal(crc32c(0, "123456789", 9), 0xe3069283);
    /* In parts, from any place. */
    for (size_t from = 0; from < 8; from++)
        for (size_t cut = from; cut <= 32; cut++)
            assert_int_equal(crc32c(crc32c(0, b + from, cut - from), b + cut, 32 - cut), crc32c(0, b + from, 32 - from));
}

static void the_checksum_of_many_bytes_is_that_of_one_after_the_other(void **state)
{
    uint8_t b[2500];
    uint32_t crc = 7;

    (void)state;
    for (size_t i = 0; i < sizeof b; i++)
        b[i] = (uint8_t)(i * i >> 3);
    for (size_t len = 1; len < sizeof b; len++) {
        crc = crc32c(crc, b + len, 1);
        assert_int_equal(crc32c(7, b + 1, len), crc);
    }
}

/* As CPython 3.11 has it without a secret, and its authors' vector for the first 16 numbers and no bytes. */
static void the_keyed_hash_is_siphash_1_3(void **state)
{
    struct hash_secret none = {{0}}, numbers = {{0x0706050403020100, 0x0f0e0d0c0b0a0908}};

    (void)state;
    assert_true(keyed_hash(&none, slice_of_text("a")) == 0x407448d2b89b1813);
    assert_true(keyed_hash(&none, slice_of_text("12345678")) == 0x3489982430560a87);
    assert_true(keyed_hash(&none, slice_of_text("/services/1000000")) == 0x1cca886eac5c88f2);
    assert_true(keyed_hash(&numbers, slice_of(NULL, 0)) == 0xabac0158050fc4dc);
}

static void slices_are_ordered_as_keys(void **state)
{
    (void)state;
    assert_true(slice_compare(slice_of_text("a"), slice_of_text("ab")) < 0);
    assert_true(slice_compare(slice_of_text("b"), slice_of_text("ab")) > 0);
    assert_true(slice_compare(slice_of_text("\x7f"), slice_of_text("\xff")) < 0);
    assert_true(slice_compare(slice_of(NULL, 0), slice_of("", 1)) < 0);
    assert_true(slice_compare(slice_of(NULL, 0), slice_of_text("")) == 0);
    assert_true(slice_has_prefix(slice_of_text("ab"), slice_of(NULL, 0)));
    assert_false(slice_has_prefix(slice_of_text("a"), slice_of_text("ab")));
}

/* ---- results ---- */

static void every_result_has_a_text_a_code_and_an_errno(void **state)
{
    (void)state;
    for (int i = 0; i < ST_COUNT; i++) {
        enum status st = (enum status)i;
        assert_true(status_name(st) && *status_name(st) && *status_text(st));
        assert_true((st == ST_OK) == (status_grpc_code(st) == GRPC_OK));
        assert_true((st == ST_OK) == (status_errno(st) == 0));
        /* A client that gets the text finds the same row again; texts are not shared. */
        assert_int_equal(status_of_grpc((int)status_grpc_code(st), status_text(st), strlen(status_text(st))), st);
    }
    assert_int_equal(status_of_grpc(GRPC_UNAVAILABLE, "?", 1), ST_UNREACHABLE);
    for (int code = 1; code < 40; code++)
        assert_int_not_equal(status_of_grpc(code, "", 0), ST_OK);
}

/* status.h says what others would mean to kernel and programs. */
static void no_result_reaches_the_kernel_as_something_else(void **state)
{
    static const int plain[] = {EACCES, EAGAIN, EDQUOT, EFBIG,  EHOSTUNREACH, EIO,  ENAMETOOLONG,
                                ENOLCK, ENOSPC, EPERM,  ESTALE, ETIMEDOUT,    EXDEV};

    (void)state;
    for (int st = ST_OK + 1; st < ST_COUNT; st++) {
        bool found = st == ST_NOT_FOUND && status_errno(ST_NOT_FOUND) == ENOENT;
        for (size_t i = 0; i < sizeof plain / sizeof *plain; i++)
            found = found || status_errno((enum status)st) == plain[i];
        if (!found)
            fail_msg("%s: errno %d", status_name((enum status)st), status_errno((enum status)st));
    }
}

/* ---- options ---- */

struct conf {
    const char *text;
    int64_t number, span_ns;
    bool flag;
};

static const struct option_row rows[] = {
    {"data-dir", OPTION_TEXT, offsetof(struct conf, text), "here", 0, 0, "a text"},
    {"wait", OPTION_NUMBER, offsetof(struct conf, number), "7", 1, 100, "a number"},
    {"flag", OPTION_BOOL, offsetof(struct conf, flag), "false", 0, 0, "a switch"},
    {"span", OPTION_DURATION, offsetof(struct conf, span_ns), "1m", 0, INT64_MAX / 2, "a duration"},
};
static const struct option_table table = {.rows = rows, .row_count = sizeof rows / sizeof *rows, .env_prefix = "TEST", .old_prefix = "old-"};

static enum status parse(struct conf *conf, const char *one, const char *two, const char *environment)
{
    char *argv[4] = {(char[]){"program"}, NULL, NULL, NULL}, *envp[2] = {NULL, NULL};
    struct error error = {0};
    enum status st;
    int argc = 1;

    if (one)
        argv[argc++] = (char *)(uintptr_t)one;
    if (two)
        argv[argc++] = (char *)(uintptr_t)two;
    envp[0] = (char *)(uintptr_t)environment;
    *conf = (struct conf){0};
    st = options_parse(&table, conf, argc, argv, envp, NULL, NULL, &error);
    assert_true((st == ST_OK) == (error.text[0] == 0)); /* a refusal says why */
    return st;
}

static void options_are_spelled_as_etcds(void **state)
{
    static const char *const bad[][2] = {{"--wait", NULL}, {"--wait=0", NULL}, {"--wait=101", NULL}, {"--wait=x", NULL},
                                         {"--wait=", NULL}, {"--wait=5x", NULL}, {"--none", NULL}, {"word", NULL},
                                         {"--flag=perhaps", NULL}, {"--wait", "99999999999999999999"}};
    struct conf c;

    (void)state;
    assert_int_equal(parse(&c, NULL, NULL, NULL), ST_OK);
    assert_string_equal(c.text, "here");
    assert_true(c.number == 7 && !c.flag);
    assert_int_equal(parse(&c, "--data-dir", "there", NULL), ST_OK);
    assert_string_equal(c.text, "there");
    assert_int_equal(parse(&c, "-wait=9", "--flag", NULL), ST_OK);
    assert_true(c.number == 9 && c.flag);
    assert_int_equal(parse(&c, "--flag=false", "--data-dir=", NULL), ST_OK);
    assert_true(!c.flag && !*c.text);
    assert_int_equal(parse(&c, "--flag=T", NULL, NULL), ST_OK);
    assert_true(c.flag);
    assert_int_equal(parse(&c, "--flag=FALSE", NULL, NULL), ST_OK);
    assert_true(!c.flag);
    assert_int_equal(parse(&c, "--flag=tRUE", NULL, NULL), ST_BAD_ARGUMENT);
    assert_int_equal(parse(&c, NULL, NULL, "TEST_DATA_DIR=env"), ST_OK);
    assert_string_equal(c.text, "env");
    assert_int_equal(parse(&c, NULL, NULL, "TEST_OTHER=x"), ST_OK);
    assert_int_equal(parse(&c, NULL, NULL, "TEST_WAIT=x"), ST_BAD_ARGUMENT);
    assert_int_equal(parse(&c, "--wait=5", NULL, "TEST_WAIT=6"), ST_BAD_ARGUMENT); /* etcd: one or the other */
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(parse(&c, bad[i][0], bad[i][1], NULL), ST_BAD_ARGUMENT);
}

static void variables_lose_the_blanks_of_their_file(void **state)
{
    char *envp[] = {(char[]){"TEST_WAIT= 9 \r"}, (char[]){"OTHER=x"}, (char[]){"TEST_DATA_DIR=a b\r\n"}, (char[]){"TEST_FLAG= \r"},
                    (char[]){"TEST_"}, (char[]){"TESTS_WAIT=1"}, NULL};
    char *argv[] = {(char[]){"program"}, NULL}, **clean = options_environment(&table, envp);
    struct conf c = {0};

    (void)state;
    assert_string_equal(clean[0], "TEST_WAIT=9");
    assert_string_equal(clean[1], "TEST_DATA_DIR=a b");
    assert_null(clean[2]);
    assert_string_equal(envp[0], "TEST_WAIT= 9 \r"); /* others read it, too */
    assert_int_equal(options_parse(&table, &c, 1, argv, clean, NULL, NULL, &(struct error){0}), ST_OK);
    assert_true(c.number == 9 && !strcmp(c.text, "a b") && !c.flag);
    assert_true(options_given(&table, 1, argv, clean, "wait") && !options_given(&table, 1, argv, clean, "flag"));
    free(clean);
}

static void durations_are_spelled_as_gos(void **state)
{
    static const struct {
        const char *text;
        int64_t ns;
    } good[] = {{"--span=0", 0}, {"--span=0s", 0}, {"--span=90s", 90000000000}, {"--span=1h30m", 5400000000000},
                {"--span=1.5s", 1500000000}, {"--span=250ms", 250000000}, {"--span=.5us", 500}, {"--span=2h0m1s5ns", 7201000000005},
                {"--span=1.5h2.5m", 5550000000000}, {"--span=1m.5s", 60500000000}, {"--span=1.s", 1000000000}, {"--span=+5s", 5000000000},
                {"--span=+0", 0}, {"--span=-0", 0}, {"--span=-0s", 0}, {"--span=1\u00b5s", 1000}, {"--span=2.5\u03bcs", 2500},
                {"--span=0.29us", 290}, {"--span=0.000000000000000000000000000001s", 0}, {"--span=1281023h53m38.427387903s", INT64_MAX / 2}};
    static const char *const bad[] = {"--span=", "--span=5", "--span=s", "--span=-1s", "--span=1 s", "--span=+-1s", "--span=++1s", "--span=+", "--span=-", "--span=1.5", "--span=1h5", "--span=.", "--span=1\xb5s", "--span=1.2.3s", "--span=.s",
                                      "--span=1y", "--span=1sm", "--span=2000000h", "--span=3000000h", "--span=2562047h1562047h", "--span=9223372036854775808ns", "--span=9223372036s9223372036s", "--span=99999999999999999999999999999999999s"};
    struct conf c;

    (void)state;
    assert_int_equal(parse(&c, NULL, NULL, NULL), ST_OK);
    assert_int_equal(c.span_ns, 60000000000);
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        assert_int_equal(parse(&c, good[i].text, NULL, NULL), ST_OK);
        assert_int_equal(c.span_ns, good[i].ns);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(parse(&c, bad[i], NULL, NULL), ST_BAD_ARGUMENT);
}

static void who_asks_comes_back_as_it_was(void **state)
{
    const struct {
        struct principal who;
        size_t len;
        const char *text;
    } cases[] = {{{.place = PLACE_UNKNOWN}, 2, "unknown"},
                {{.place = PLACE_IPV4, .address = {127, 0, 0, 1}, .port = 53412}, 8, "127.0.0.1:53412"},
                {{.place = PLACE_IPV6, .address = {[0] = 0xfd, [15] = 1}, .port = 80}, 20, "[fd00::1]:80"},
                {{.place = PLACE_UNIX, .uid = UINT32_MAX}, 6, "unix uid=4294967295"},
                {{.user = slice_of_text("alice")}, 7, "alice@unknown"},
                {{.auth_revision = 7}, 10, "unknown"},
                {{.certificate = slice_of_text("web\n1")}, 7, "web?1@unknown"}};
    uint8_t bytes[PRINCIPAL_BYTES_MAX + 5];
    char text[PRINCIPAL_TEXT_BYTES];
    struct principal back;

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        size_t len = principal_encode(&cases[i].who, bytes);
        assert_int_equal(len, cases[i].len);
        memcpy(bytes + len, "\x7f\x03new", 5); /* a field of later versions */
        assert_true(principal_decode(slice_of(bytes, len + 5), &back));
        principal_format(&back, text);
        assert_string_equal(text, cases[i].text);
        for (size_t cut = 1; cut < len; cut++)
            assert_false(principal_decode(slice_of(bytes, cut), &back));
    }
    assert_int_equal(principal_encode(NULL, bytes), 0);
    assert_false(principal_decode(slice_of("\x01\x02\x00\x50", 4), &back)); /* an address of no bytes */
    assert_false(principal_decode(slice_of("\x7f\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", 11), &back));
}

/* Those of one table stand among those of another. */
static void options_of_two_tables_are_told_apart(void **state)
{
    static const char *const given[] = {"program", "--other", "x", "--wait", "3", "--flag", "word", "-wait=4", "--another"};
    static const char *const left[] = {"program", "--other", "x", "word", "--another"};
    static const char *const picked[] = {"program", "--wait", "3", "--flag", "-wait=4"};
    char *argv[9], *own[9];
    int argc = 9;

    (void)state;
    memcpy(argv, given, sizeof argv);
    assert_int_equal(options_pick(&table, &argc, argv, own), 5);
    assert_int_equal(argc, 5);
    for (int i = 0; i < 5; i++) {
        assert_string_equal(argv[i], left[i]);
        assert_string_equal(own[i], picked[i]);
    }
}

struct words_conf {
    const char *words[2];
    bool flag;
};

static void words_stand_between_options(void **state)
{
    static const struct option_row one[] = {{"flag", OPTION_BOOL, offsetof(struct words_conf, flag), "false", 0, 0, "a switch"}};
    static const struct option_table with_words = {
        .rows = one, .row_count = 1, .words_offset = offsetof(struct words_conf, words), .word_count_max = 2};
    char *argv[] = {(char[]){"program"}, (char[]){"from"}, (char[]){"--flag"}, (char[]){"to"}, (char[]){"more"}, NULL};
    struct words_conf c = {0};
    struct error error;

    (void)state;
    assert_int_equal(options_parse(&with_words, &c, 4, argv, NULL, NULL, NULL, &error), ST_OK);
    assert_true(c.flag && strcmp(c.words[0], "from") == 0 && strcmp(c.words[1], "to") == 0);
    assert_int_equal(options_parse(&with_words, &c, 5, argv, NULL, NULL, NULL, &error), ST_BAD_ARGUMENT);
    assert_non_null(strstr(error.text, "more"));
    argv[1] = (char[]){"--pasword=secret"};
    assert_int_equal(options_parse(&with_words, &c, 2, argv, NULL, NULL, NULL, &error), ST_BAD_ARGUMENT);
    assert_null(strstr(error.text, "secret"));
}

static void check_patch(const char *from, const char *to, uint64_t offset, uint64_t replaced, const char *bytes)
{
    struct patch p = patch_between(slice_of_text(from), slice_of_text(to));
    struct buf b = {0};

    assert_int_equal(p.offset, offset);
    assert_int_equal(p.replaced, replaced);
    assert_true(slice_equal(p.bytes, slice_of_text(bytes)));
    buf_append_text(&b, "before");
    buf_consume(&b, 3);
    buf_append_text(&b, from);
    patch_apply(&p, &b, 3);
    assert_string_equal(buf_text(&b) + 3, to);
    assert_int_equal(buf_len(&b), 3 + strlen(to));
    buf_fini(&b);
}

static void a_patch_is_what_differs(void **state)
{
    static char from[20000], to[20000];

    (void)state;
    check_patch("", "", 0, 0, "");
    check_patch("", "new", 0, 0, "new");
    check_patch("old", "", 0, 3, "");
    check_patch("same", "same", 4, 0, "");
    check_patch("line\n", "line\nline\n", 5, 0, "line\n");
    check_patch("a long one", "a short one", 2, 4, "short");
    check_patch("aaaa", "aa", 2, 2, "");
    check_patch("aa", "aaaa", 2, 0, "aa");
    memset(from, 'f', sizeof from - 1);
    memcpy(to, from, sizeof to);
    to[9000] = 't';
    check_patch(from, to, 9000, 1, "t");
}

static void what_a_patch_lies_behind_is_zeros(void **state)
{
    struct patch p = {.offset = 3, .replaced = 1, .bytes = slice_of_text("x")};
    struct buf b = {0};

    (void)state;
    assert_true(patch_fits(&p, 4) && !patch_fits(&p, 3) && !patch_fits(&(struct patch){.offset = 1, .replaced = UINT64_MAX}, 4));
    buf_append_text(&b, "a");
    patch_apply(&p, &b, 0);
    assert_true(slice_equal(buf_slice(&b), slice_of("a\0\0x", 4)));
    buf_fini(&b);
}

/* It has to make `to`. How many bytes that takes. */
static size_t split_bytes(struct slice from, struct slice to, size_t gap)
{
    struct patch p = patch_between(from, to);
    struct buf room = {0}, value = {0};

    patch_split(&p, from, gap, &room);
    assert_true(patch_fits(&p, from.len));
    buf_append_text(&value, "key");
    buf_append_slice(&value, from);
    patch_apply(&p, &value, 3);
    assert_true(slice_equal(slice_of(value.data + 3, buf_len(&value) - 3), to));
    buf_fini(&room);
    buf_fini(&value);
    return p.overwrites.len + p.bytes.len;
}

static void what_stays_between_changes_is_left_out(void **state)
{
    const struct slice from = slice_of_text("a------b------c");
    static uint8_t zeros[8 * PATCH_PIECES_MAX], many[sizeof zeros];

    (void)state;
    assert_int_equal(split_bytes(from, slice_of_text("A------B------C"), 3), 9 + 9 + 1);
    assert_int_equal(split_bytes(from, slice_of_text("A------B------C"), 7), 15);
    assert_int_equal(split_bytes(from, slice_of_text("A------b------c more"), 3), 9 + 5);
    assert_int_equal(split_bytes(from, slice_of_text("A------"), 3), 9);
    assert_int_equal(split_bytes(from, from, 3), 0);
    for (size_t i = 0; i < sizeof many; i += 4)
        many[i] = 1;
    /* Those that are too many are one piece, from the first of them to the last. */
    assert_int_equal(split_bytes(slice_of(zeros, sizeof zeros), slice_of(many, sizeof many), 1),
                     9 * (PATCH_PIECES_MAX - 1) + 4 * PATCH_PIECES_MAX + 1);
}

static void any_change_comes_out_of_its_pieces(void **state)
{
    uint8_t from[100], to[sizeof from];
    struct rng r = {1};

    (void)state;
    for (unsigned round = 0; round < 10000; round++) {
        for (size_t i = 0; i < sizeof from; i++) {
            from[i] = (uint8_t)rng_below(&r, 3);
            to[i] = rng_below(&r, 10) ? from[i] : (uint8_t)rng_below(&r, 3);
        }
        split_bytes(slice_of(from, rng_below(&r, sizeof from)), slice_of(to, rng_below(&r, sizeof to)), 1 + round % 8);
    }
}

static bool overwrites_fit(const void *bytes, size_t len)
{
    return patch_fits(&(struct patch){.offset = 4, .overwrites = slice_of(bytes, len)}, 8);
}

static void overwrites_are_whole_in_order_and_not_too_many(void **state)
{
    static const uint8_t empty[8 * PATCH_PIECES_MAX];

    (void)state;
    assert_true(overwrites_fit("\0\0\0\0\2\0\0\0xx\2\0\0\0\2\0\0\0yy", 20));
    assert_false(overwrites_fit("\0\0\0\0\2\0\0\0xx\1\0\0\0\2\0\0\0yy", 20)); /* they overlap */
    assert_false(overwrites_fit("\3\0\0\0\2\0\0\0xx", 10));                   /* with the last piece */
    assert_false(overwrites_fit("\377\377\377\377\2\0\0\0xx", 10));
    for (size_t len = 1; len < 10; len++)
        assert_false(overwrites_fit("\0\0\0\0\2\0\0\0xx", len));
    assert_true(overwrites_fit(empty, sizeof empty - 8));
    assert_false(overwrites_fit(empty, sizeof empty));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_interrupted_is_written_whole),
        cmocka_unit_test(a_buffer_is_a_queue_of_bytes),
        cmocka_unit_test(a_buffer_grows_in_steps_and_then_stays_where_it_is),
        cmocka_unit_test(formatted_text_of_any_length_fits),
        cmocka_unit_test(numbers_come_back_as_they_were),
        cmocka_unit_test(a_varint_that_does_not_end_is_bad),
        cmocka_unit_test(the_checksum_is_crc32c),
        cmocka_unit_test(the_checksum_of_many_bytes_is_that_of_one_after_the_other),
        cmocka_unit_test(the_keyed_hash_is_siphash_1_3),
        cmocka_unit_test(slices_are_ordered_as_keys),
        cmocka_unit_test(every_result_has_a_text_a_code_and_an_errno),
        cmocka_unit_test(no_result_reaches_the_kernel_as_something_else),
        cmocka_unit_test(options_are_spelled_as_etcds),
        cmocka_unit_test(options_of_two_tables_are_told_apart),
        cmocka_unit_test(words_stand_between_options),
        cmocka_unit_test(variables_lose_the_blanks_of_their_file),
        cmocka_unit_test(durations_are_spelled_as_gos),
        cmocka_unit_test(who_asks_comes_back_as_it_was),
        cmocka_unit_test(a_patch_is_what_differs),
        cmocka_unit_test(what_a_patch_lies_behind_is_zeros),
        cmocka_unit_test(what_stays_between_changes_is_left_out),
        cmocka_unit_test(any_change_comes_out_of_its_pieces),
        cmocka_unit_test(overwrites_are_whole_in_order_and_not_too_many),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
