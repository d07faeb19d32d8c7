/* SPDX-License-Identifier: Apache-2.0 */
/* bcrypt, by libxcrypt. */
#include "auth/password.h"

#include <crypt.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/invariant.h"
#include "common/limits.h"
#include "common/mem.h"

#define HEAD_BYTES 7u /* "$2a$10$" */
#define SALT_BYTES 22u
/* Of nobody: any characters that bcrypt uses. */
#define SALT_OF_NOBODY "abcdefghijklmnopqrstuu"

enum status password_check(struct slice password)
{
    if (password.len > PASSWORD_BYTES_MAX)
        return ST_PASSWORD_TOO_LONG;
    return password.len && memchr(password.data, 0, password.len) ? ST_PASSWORD_HAS_ZERO : ST_OK;
}

/*
 * The setting's "$2a$" is Go's, which is what others call "$2y$" or "$2b$". To libxcrypt "$2a$" is something else: it spoils hashes that an
 * old bug could have made, and some good ones of passwords beyond ASCII with them. False: the setting is none.
 */
static bool run(struct slice password, const char *setting, char ret_hash[PASSWORD_HASH_BYTES])
{
    struct crypt_data *data = mem_zero(sizeof *data);
    char text[PASSWORD_BYTES_MAX + 1] = "", asked[PASSWORD_HASH_BYTES];
    size_t len = password.len < PASSWORD_BYTES_MAX ? password.len : PASSWORD_BYTES_MAX;
    bool done;

    if (len)
        memcpy(text, password.data, len);
    snprintf(asked, sizeof asked, "%s", setting);
    asked[2] = 'y';
    done = crypt_r(text, asked, data) && strlen(data->output) == PASSWORD_HASH_BYTES - 1;
    if (done) {
        memcpy(ret_hash, data->output, PASSWORD_HASH_BYTES);
        ret_hash[2] = setting[2];
    }
    explicit_bzero(text, sizeof text);
    explicit_bzero(data, sizeof *data);
    free(data);
    return done;
}

void password_hash(struct slice password, unsigned cost, char ret_hash[PASSWORD_HASH_BYTES])
{
    char setting[CRYPT_GENSALT_OUTPUT_SIZE], salt[16];

    INVARIANT(password_check(password) == ST_OK);
    INVARIANT(getrandom(salt, sizeof salt, 0) == sizeof salt);
    INVARIANT(crypt_gensalt_rn(password.len ? "$2a$" : "$2b$", cost, salt, sizeof salt, setting, sizeof setting));
    INVARIANT(run(password, setting, ret_hash));
}

/* "$2a$10$..." of any letter and of a cost that is allowed. */
static bool is_hash(struct slice hash)
{
    const uint8_t *h = hash.data;

    return hash.len == PASSWORD_HASH_BYTES - 1 && !memchr(h, 0, hash.len) && h[0] == '$' && h[1] == '2' &&
           (h[2] == 'a' || h[2] == 'b' || h[2] == 'y') && h[3] == '$';
}

bool password_import(struct slice encoded, char ret_hash[PASSWORD_HASH_BYTES])
{
    uint8_t *text = mem_alloc(encoded.len + 1);
    int len = encoded.len ? EVP_DecodeBlock(text, encoded.data, (int)encoded.len) : 0;

    if (len >= 0 && is_hash(slice_of(text, (size_t)len)) && slice_is_utf8(slice_of(text, (size_t)len))) {
        text[2] = 'b';
        snprintf(ret_hash, PASSWORD_HASH_BYTES, "%.*s", len, (const char *)text);
    } else if (len >= 0) {
        snprintf(ret_hash, PASSWORD_HASH_BYTES, "%s", PASSWORD_LOCKED);
    }
    free(text);
    return len >= 0;
}

bool password_matches(struct slice password, struct slice hash, unsigned cost)
{
    char setting[PASSWORD_HASH_BYTES], found[PASSWORD_HASH_BYTES];
    bool is_known = is_hash(hash);
    unsigned differs = 0;

    if (is_known)
        snprintf(setting, sizeof setting, "%.*s", (int)hash.len, (const char *)hash.data);
    else
        snprintf(setting, sizeof setting, "$2a$%02u$" SALT_OF_NOBODY, cost);
    if (!run(password, setting, found) || !is_known || (!password.len && hash.data[2] == 'a'))
        return false;
    for (size_t i = 0; i < hash.len; i++) /* as long wherever they differ */
        differs |= (unsigned)(hash.data[i] ^ (uint8_t)found[i]);
    /* A zero in it would have ended what bcrypt saw of it. */
    return !differs && !(password.len && memchr(password.data, 0, password.len));
}
