/* SPDX-License-Identifier: Apache-2.0 */
/* RFC 7515: header, claims and signature, each in base64url, with dots between them. */
#include "auth/jwt.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "auth/json.h"
#include "auth/signer.h"
#include "common/mem.h"
#include "common/options.h"

#define TTL_DEFAULT_S 300 /* etcd's */

struct jwt {
    struct signer *signer;
    int64_t ttl_s;
};

/* ---- options ---- */

enum { METHOD, PUBLIC_KEY, PRIVATE_KEY, TTL, OPTION_COUNT };

/* NAME=VALUE,...: cuts the text up. */
static enum status split(char *text, const char *ret_values[OPTION_COUNT], struct error *ret_error)
{
    static const char *const names[OPTION_COUNT] = {"sign-method", "pub-key", "priv-key", "ttl"};
    char *next = text;
    int i;

    while ((text = strsep(&next, ","))) {
        char *value = strchr(text, '=');
        if (!value || strchr(value + 1, '='))
            return error_set(ret_error, ST_BAD_ARGUMENT, "\"%s\" is not NAME=VALUE", text);
        *value++ = 0;
        for (i = 0; i < OPTION_COUNT && strcmp(names[i], text) != 0; i++)
            ;
        if (i == OPTION_COUNT)
            return error_set(ret_error, ST_BAD_ARGUMENT, "there is no %s: sign-method, pub-key, priv-key and ttl", text);
        if (ret_values[i])
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s is there twice", text);
        ret_values[i] = value;
    }
    for (i = 0; i < OPTION_COUNT; i++)
        if (ret_values[i] && !*ret_values[i])
            ret_values[i] = NULL;
    return ST_OK;
}

enum status jwt_open(const char *options, struct jwt **ret_jwt, struct error *ret_error)
{
    const char *values[OPTION_COUNT] = {0};
    char *text = mem_text(options);
    struct jwt j = {.ttl_s = TTL_DEFAULT_S};
    enum status st = split(text, values, ret_error);
    int64_t ns;

    if (st == ST_OK && !values[METHOD])
        st = error_set(ret_error, ST_BAD_ARGUMENT, "it needs a sign-method, such as RS256");
    if (st == ST_OK && values[TTL]) {
        if (options_parse_duration(values[TTL], &ns) && ns >= 1000000000)
            j.ttl_s = ns / 1000000000;
        else
            st = error_set(ret_error, ST_BAD_ARGUMENT, "\"%s\" is no ttl: a second at least, such as 10m", values[TTL]);
    }
    if (st == ST_OK)
        st = signer_open(values[METHOD], values[PRIVATE_KEY], values[PUBLIC_KEY], &j.signer, ret_error);
    free(text);
    if (st == ST_OK)
        *ret_jwt = mem_copy(&j, sizeof j);
    return st;
}

void jwt_free(struct jwt *j)
{
    if (!j)
        return;
    signer_free(j->signer);
    free(j);
}

/* ---- base64url, without padding ---- */

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static void append_base64(struct buf *out, struct slice bytes)
{
    for (size_t i = 0; i < bytes.len; i += 3) {
        size_t n = bytes.len - i < 3 ? bytes.len - i : 3;
        uint32_t group = (uint32_t)bytes.data[i] << 16;
        if (n > 1)
            group |= (uint32_t)bytes.data[i + 1] << 8;
        if (n > 2)
            group |= bytes.data[i + 2];
        for (size_t k = 0; k <= n; k++)
            buf_append_byte(out, (uint8_t)digits[group >> (18 - 6 * k) & 63]);
    }
}

static int value_of(uint8_t digit)
{
    const char *at = digit ? strchr(digits, digit) : NULL;

    return at ? (int)(at - digits) : -1;
}

/* In place of what is in out. False: it is none, or not spelled as whoever encodes it does: each text has one spelling. */
static bool decode_base64(struct slice text, struct buf *out)
{
    uint32_t group = 0;
    unsigned bits = 0;

    buf_clear(out);
    for (size_t i = 0; i < text.len; i++) {
        int value = value_of(text.data[i]);
        if (value < 0)
            return false;
        group = (group << 6 | (uint32_t)value) & 0xffffff;
        bits += 6;
        if (bits >= 8) {
            bits -= 8;
            buf_append_byte(out, (uint8_t)(group >> bits));
        }
    }
    return bits < 6 && !(group & ((1u << bits) - 1));
}

/* ---- making ---- */

bool jwt_sign(const struct jwt *j, struct slice user, uint64_t revision, int64_t now_s, struct buf *out)
{
    struct buf part = {0};
    size_t start = buf_len(out);
    bool done;

    buf_printf(&part, "{\"alg\":\"%s\",\"typ\":\"JWT\"}", signer_method(j->signer));
    append_base64(out, buf_slice(&part));
    buf_append_byte(out, '.');
    buf_clear(&part);
    buf_printf(&part, "{\"exp\":%" PRId64 ",\"revision\":%" PRIu64 ",\"username\":", now_s + j->ttl_s, revision);
    json_append_text(&part, user);
    buf_append_byte(&part, '}');
    append_base64(out, buf_slice(&part));
    buf_clear(&part);
    done = signer_sign(j->signer, slice_of(buf_slice(out).data + start, buf_len(out) - start), &part);
    buf_append_byte(out, '.');
    append_base64(out, buf_slice(&part));
    buf_fini(&part);
    return done;
}

/* ---- reading ---- */

struct header {
    const char *method;
    bool is_ours, is_critical;
};

static void take_header(void *arg, struct slice name, const struct json_value *value)
{
    struct header *h = arg;

    if (slice_equal(name, slice_of_text("alg")))
        h->is_ours = value->kind == JSON_TEXT && slice_equal(value->text, slice_of_text(h->method));
    else if (slice_equal(name, slice_of_text("crit"))) /* RFC 7515, 4.1.11: it asks for something that must be understood, and nothing is */
        h->is_critical = true;
}

struct reading {
    struct jwt_claims *claims;
    bool has_user, has_revision, is_bad;
};

/* NumericDate: seconds; a fraction is cut off, and 0 says nothing, as in Go. */
static int64_t take_date(struct reading *r, const struct json_value *value, int64_t none)
{
    if (value->kind != JSON_NUMBER || value->number < -9e15 || value->number > 9e15) {
        r->is_bad = true;
        return none;
    }
    return value->number == 0 ? none : (int64_t)value->number;
}

static void take_claim(void *arg, struct slice name, const struct json_value *value)
{
    struct reading *r = arg;
    struct jwt_claims *c = r->claims;

    if (slice_equal(name, slice_of_text("username"))) {
        r->has_user = value->kind == JSON_TEXT && value->text.len <= sizeof c->user;
        c->user_len = r->has_user ? value->text.len : 0;
        if (c->user_len)
            memcpy(c->user, value->text.data, c->user_len);
    } else if (slice_equal(name, slice_of_text("revision"))) {
        r->has_revision = value->kind == JSON_NUMBER && value->number >= 0 && value->number < 9e15;
        c->revision = r->has_revision ? (uint64_t)value->number : 0;
    } else if (slice_equal(name, slice_of_text("exp"))) {
        c->until_s = take_date(r, value, INT64_MAX);
    } else if (slice_equal(name, slice_of_text("nbf"))) {
        c->from_s = take_date(r, value, INT64_MIN);
    }
}

/* What stands before the last dot is signed. */
static bool read_parts(const struct jwt *j, struct slice token, struct buf *part, struct jwt_claims *c)
{
    const uint8_t *dot = token.len ? memchr(token.data, '.', token.len) : NULL;
    const uint8_t *last = token.len ? memrchr(token.data, '.', token.len) : NULL;
    struct header header = {.method = signer_method(j->signer)};
    struct reading reading = {.claims = c};

    if (!dot || dot == last || memchr(dot + 1, '.', (size_t)(last - dot - 1)))
        return false;
    if (!decode_base64(slice_of(token.data, (size_t)(dot - token.data)), part) ||
        !json_read_object(buf_slice(part), take_header, &header) || !header.is_ours || header.is_critical)
        return false;
    if (!decode_base64(slice_of(last + 1, token.len - (size_t)(last + 1 - token.data)), part) ||
        !signer_verify(j->signer, slice_of(token.data, (size_t)(last - token.data)), buf_slice(part)))
        return false;
    return decode_base64(slice_of(dot + 1, (size_t)(last - dot - 1)), part) && json_read_object(buf_slice(part), take_claim, &reading) &&
           reading.has_user && reading.has_revision && !reading.is_bad;
}

bool jwt_verify(const struct jwt *j, struct slice token, int64_t now_s, struct jwt_claims *ret_claims)
{
    struct jwt_claims c = {.from_s = INT64_MIN, .until_s = INT64_MAX};
    struct buf part = {0};
    bool is_good = read_parts(j, token, &part, &c) && now_s >= c.from_s && now_s < c.until_s;

    buf_fini(&part);
    if (is_good)
        *ret_claims = c;
    return is_good;
}
