/* SPDX-License-Identifier: Apache-2.0 */
/* A token is header.claims.signature, each part in base64url (RFC 7515). */
#include "auth/jwt.h"

#include <inttypes.h>
#include <json.h>
#include <stdlib.h>
#include <string.h>

#include "auth/signer.h"
#include "common/base64.h"
#include "common/cleanup.h"
#include "common/invariant.h"
#include "common/mem.h"
#include "common/options.h"
#include "common/strict_json.h"

#define TTL_DEFAULT_S 300 /* as in etcd */
#define DEPTH_MAX 34      /* the object, 32 nested containers and a value */
#define NUMBER_MAX 9e15   /* below 2^53, so a double holds every integer exactly */

struct jwt {
    struct signer *signer;
    int64_t ttl_s;
};

/* ---- options ---- */

enum { METHOD, PUBLIC_KEY, PRIVATE_KEY, TTL, OPTION_COUNT };

/* Splits "NAME=VALUE,..." in place. */
static enum status split_options(char *text, const char *ret_values[OPTION_COUNT], struct error *ret_error)
{
    static const char *const names[OPTION_COUNT] = {"sign-method", "pub-key", "priv-key", "ttl"};
    char *next = text;
    int i;

    while ((text = strsep(&next, ","))) {
        char *value = strchr(text, '=');
        if (!value || strchr(value + 1, '='))
            return error_set(ret_error, ST_BAD_ARGUMENT, "option \"%s\" must have the form NAME=VALUE", text);
        *value++ = 0;
        for (i = 0; i < OPTION_COUNT && strcmp(names[i], text) != 0; i++)
            ;
        if (i == OPTION_COUNT)
            return error_set(ret_error, ST_BAD_ARGUMENT, "unknown option \"%s\"; use sign-method, pub-key, priv-key or ttl", text);
        if (ret_values[i])
            return error_set(ret_error, ST_BAD_ARGUMENT, "option %s is given twice; remove one", text);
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
    CLEANUP(free_cleanup) char *text = mem_text(options);
    struct jwt j = {.ttl_s = TTL_DEFAULT_S};
    int64_t ns;

    RETURN_IF_ERROR(split_options(text, values, ret_error));
    if (!values[METHOD])
        return error_set(ret_error, ST_BAD_ARGUMENT, "sign-method is missing; add one, such as sign-method=RS256");
    if (values[TTL]) {
        if (!options_parse_duration(values[TTL], &ns) || ns < 1000000000)
            return error_set(ret_error, ST_BAD_ARGUMENT, "invalid ttl \"%s\"; use a duration of at least 1s, such as 10m", values[TTL]);
        j.ttl_s = ns / 1000000000;
    }
    RETURN_IF_ERROR(signer_open(values[METHOD], values[PRIVATE_KEY], values[PUBLIC_KEY], &j.signer, ret_error));
    *ret_jwt = mem_copy(&j, sizeof j);
    return ST_OK;
}

void jwt_free(struct jwt *j)
{
    if (!j)
        return;
    signer_free(j->signer);
    free(j);
}

/* ---- base64url, without padding ---- */

static void append_base64(struct buf *out, struct slice bytes)
{
    CLEANUP(buf_fini) struct buf standard = {0};

    base64_encode(bytes, &standard);
    for (size_t i = 0; i < buf_len(&standard); i++) {
        uint8_t digit = buf_slice(&standard).data[i];
        if (digit == '+')
            buf_append_byte(out, '-');
        else if (digit == '/')
            buf_append_byte(out, '_');
        else if (digit != '=')
            buf_append_byte(out, digit);
    }
}

/* Replaces the contents of out. Returns false unless the text is canonical base64url, so that each token has one encoding. */
static bool decode_base64(struct slice text, struct buf *out)
{
    CLEANUP(buf_fini) struct buf canonical = {0};

    buf_clear(out);
    if (!base64_decode(text, out))
        return false;
    append_base64(&canonical, buf_slice(out));
    return slice_equal(text, buf_slice(&canonical));
}

/* ---- signing ---- */

bool jwt_sign(const struct jwt *j, struct slice user, uint64_t revision, int64_t now_s, struct buf *out)
{
    CLEANUP(buf_fini) struct buf part = {0};
    size_t start = buf_len(out);
    struct json_object *name = json_object_new_string_len(user.len ? (const char *)user.data : "", (int)user.len);
    const char *quoted = json_object_to_json_string_ext(name, JSON_C_TO_STRING_NOSLASHESCAPE);
    bool done;

    INVARIANT(name && quoted);
    buf_printf(&part, "{\"alg\":\"%s\",\"typ\":\"JWT\"}", signer_method(j->signer));
    append_base64(out, buf_slice(&part));
    buf_append_byte(out, '.');
    buf_clear(&part);
    buf_printf(&part, "{\"exp\":%" PRId64 ",\"revision\":%" PRIu64 ",\"username\":%s}", now_s + j->ttl_s, revision, quoted);
    json_object_put(name);
    append_base64(out, buf_slice(&part));
    buf_clear(&part);
    done = signer_sign(j->signer, slice_of(buf_slice(out).data + start, buf_len(out) - start), &part);
    buf_append_byte(out, '.');
    append_base64(out, buf_slice(&part));
    return done;
}

/* ---- verifying ---- */

/* Decodes the header or the claims. Returns NULL unless they are exactly one JSON object. The last duplicate member wins, as in Go. */
static struct json_object *parse_object(struct slice base64)
{
    struct json_object *object = NULL;
    CLEANUP(buf_fini) struct buf text = {0};
    struct error error;

    if (decode_base64(base64, &text))
        object = strict_json_parse(buf_slice(&text), DEPTH_MAX, &error);
    return object;
}

static bool get_string(struct json_object *object, const char *name, struct slice *ret_text)
{
    struct json_object *value = json_object_object_get(object, name);

    if (!json_object_is_type(value, json_type_string))
        return false;
    *ret_text = slice_of(json_object_get_string(value), (size_t)json_object_get_string_len(value));
    return true;
}

/* The range check also rejects the 64-bit limits, to which json-c clamps larger integers. */
static bool get_number(struct json_object *object, const char *name, double *ret_number)
{
    struct json_object *value = json_object_object_get(object, name);

    if (!json_object_is_type(value, json_type_int) && !json_object_is_type(value, json_type_double))
        return false;
    *ret_number = json_object_get_double(value);
    return *ret_number > -NUMBER_MAX && *ret_number < NUMBER_MAX;
}

/* Reads an optional NumericDate. As in Go, a fraction is truncated, and 0 counts as absent and leaves *time_s unchanged. */
static bool get_date(struct json_object *object, const char *name, int64_t *time_s)
{
    double number = 0;

    if (json_object_object_get_ex(object, name, NULL) && !get_number(object, name, &number))
        return false;
    if (number != 0)
        *time_s = (int64_t)number;
    return true;
}

/* "crit" lists extensions that the verifier must support (RFC 7515, 4.1.11), and raftd supports none. */
static bool header_is_valid(struct slice base64, const char *method)
{
    struct json_object *header = parse_object(base64);
    struct slice alg;
    bool valid = header && get_string(header, "alg", &alg) && slice_equal(alg, slice_of_text(method)) &&
                 !json_object_object_get_ex(header, "crit", NULL);

    json_object_put(header);
    return valid;
}

static bool parse_claims(struct slice base64, struct jwt_claims *c)
{
    struct json_object *claims = parse_object(base64);
    struct slice user;
    double revision;
    bool valid = claims && get_string(claims, "username", &user) && user.len <= sizeof c->user &&
                 get_number(claims, "revision", &revision) && revision >= 0 && get_date(claims, "exp", &c->until_s) &&
                 get_date(claims, "nbf", &c->from_s);

    if (valid) {
        memcpy(c->user, user.data, user.len);
        c->user_len = user.len;
        c->revision = (uint64_t)revision;
    }
    json_object_put(claims);
    return valid;
}

bool jwt_verify(const struct jwt *j, struct slice token, int64_t now_s, struct jwt_claims *ret_claims)
{
    const uint8_t *dot = token.len ? memchr(token.data, '.', token.len) : NULL;
    const uint8_t *last = token.len ? memrchr(token.data, '.', token.len) : NULL;
    struct jwt_claims c = {.from_s = INT64_MIN, .until_s = INT64_MAX};
    struct buf signature = {0};
    bool valid;

    if (!dot || dot == last)
        return false;
    /* The signature comes first, so that the JSON parser never sees unauthenticated input. */
    valid = decode_base64(slice_of(last + 1, token.len - (size_t)(last + 1 - token.data)), &signature) &&
            signer_verify(j->signer, slice_of(token.data, (size_t)(last - token.data)), buf_slice(&signature)) &&
            header_is_valid(slice_of(token.data, (size_t)(dot - token.data)), signer_method(j->signer)) &&
            parse_claims(slice_of(dot + 1, (size_t)(last - dot - 1)), &c) && now_s >= c.from_s && now_s < c.until_s;
    buf_fini(&signature);
    if (valid)
        *ret_claims = c;
    return valid;
}
