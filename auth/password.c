/* SPDX-License-Identifier: Apache-2.0 */
/* bcrypt through libxcrypt. */
#include "auth/password.h"

#include <crypt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/base64.h"
#include "common/cleanup.h"
#include "common/invariant.h"
#include "common/limits.h"
#include "common/mem.h"

/* Used when there is no hash to compare with. Any valid salt works. */
#define DUMMY_SALT "abcdefghijklmnopqrstuu"

enum status password_check(struct slice password)
{
    if (password.len > PASSWORD_BYTES_MAX)
        return ST_PASSWORD_TOO_LONG;
    return password.len && memchr(password.data, 0, password.len) ? ST_PASSWORD_HAS_ZERO : ST_OK;
}

/*
 * Runs bcrypt. Returns false if the setting is invalid.
 * Go's "$2a$" is the algorithm that libxcrypt calls "$2y$" or "$2b$". For "$2a$", libxcrypt alters hashes that an old bug could have
 * produced, including valid ones of some non-ASCII passwords. So this always computes "$2y$" and restores the prefix.
 */
static bool bcrypt(struct slice password, const char *setting, char ret_hash[PASSWORD_HASH_BYTES])
{
    struct crypt_data *data = mem_zero(sizeof *data);
    char text[PASSWORD_BYTES_MAX + 1] = "", setting_2y[PASSWORD_HASH_BYTES];
    size_t len = password.len < PASSWORD_BYTES_MAX ? password.len : PASSWORD_BYTES_MAX;
    bool done;

    if (len)
        memcpy(text, password.data, len);
    snprintf(setting_2y, sizeof setting_2y, "%s", setting);
    setting_2y[2] = 'y';
    done = crypt_r(text, setting_2y, data) && strlen(data->output) == PASSWORD_HASH_BYTES - 1;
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
    INVARIANT(bcrypt(password, setting, ret_hash));
}

/* Checks the length and the prefix: "$2a$", "$2b$" or "$2y$". */
static bool is_hash(struct slice hash)
{
    const uint8_t *h = hash.data;

    return hash.len == PASSWORD_HASH_BYTES - 1 && !memchr(h, 0, hash.len) && h[0] == '$' && h[1] == '2' &&
           (h[2] == 'a' || h[2] == 'b' || h[2] == 'y') && h[3] == '$';
}

bool password_import(struct slice encoded, char ret_hash[PASSWORD_HASH_BYTES])
{
    CLEANUP(buf_fini) struct buf text = {0};

    if (!base64_decode(encoded, &text))
        return false;
    if (is_hash(buf_slice(&text)) && slice_is_utf8(buf_slice(&text))) {
        snprintf(ret_hash, PASSWORD_HASH_BYTES, "%s", buf_text(&text));
        ret_hash[2] = 'b';
    } else {
        snprintf(ret_hash, PASSWORD_HASH_BYTES, "%s", PASSWORD_LOCKED);
    }
    return true;
}

bool password_matches(struct slice password, struct slice hash, unsigned cost)
{
    char setting[PASSWORD_HASH_BYTES], computed[PASSWORD_HASH_BYTES];
    bool is_known = is_hash(hash);
    unsigned differs = 0;

    if (is_known)
        snprintf(setting, sizeof setting, "%.*s", (int)hash.len, (const char *)hash.data);
    else
        snprintf(setting, sizeof setting, "$2a$%02u$" DUMMY_SALT, cost);
    if (!bcrypt(password, setting, computed) || !is_known || (!password.len && hash.data[2] == 'a'))
        return false;
    for (size_t i = 0; i < hash.len; i++) /* constant time */
        differs |= (unsigned)(hash.data[i] ^ (uint8_t)computed[i]);
    /* bcrypt stops at a NUL, so it has checked only a prefix of such a password. */
    return !differs && !(password.len && memchr(password.data, 0, password.len));
}
