/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes token verification: the input is used as a raw token, and as the claims of a correctly signed one. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "auth/jwt.h"
#include "auth/signer.h"
#include "common/invariant.h"
#include "tests/fuzz/fuzz.h"

#define HEADER "eyJhbGciOiJIUzI1NiJ9." /* {"alg":"HS256"} */
#define SECRET "secret"

static char secret_path[40];

static struct jwt *open_jwt(void)
{
    char options[80];
    struct error error = {0};
    struct jwt *j = NULL;
    int fd = memfd_create("secret", MFD_CLOEXEC);

    INVARIANT(fd >= 0 && write(fd, SECRET, sizeof SECRET - 1) == sizeof SECRET - 1);
    snprintf(secret_path, sizeof secret_path, "/proc/self/fd/%d", fd);
    snprintf(options, sizeof options, "sign-method=HS256,priv-key=%s", secret_path);
    INVARIANT(jwt_open(options, &j, &error) == ST_OK);
    return j;
}

static void append_base64(struct buf *out, struct slice bytes)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    unsigned bits = 0, held = 0;

    for (size_t i = 0; i < bytes.len; i++) {
        held = (held << 8 | bytes.data[i]) & 0xffff;
        for (bits += 8; bits >= 6; bits -= 6)
            buf_append_byte(out, (uint8_t)digits[held >> (bits - 6) & 63]);
    }
    if (bits)
        buf_append_byte(out, (uint8_t)digits[held << (6 - bits) & 63]);
}

static void try_claims(const struct jwt *j, struct slice claims)
{
    struct buf token = {0}, signature = {0}, again = {0};
    struct error error = {0};
    struct signer *s = NULL;
    struct jwt_claims c;

    buf_append_text(&token, HEADER);
    append_base64(&token, claims);
    INVARIANT(signer_open("HS256", secret_path, NULL, &s, &error) == ST_OK && signer_sign(s, buf_slice(&token), &signature));
    signer_free(s);
    buf_append_byte(&token, '.');
    append_base64(&token, buf_slice(&signature));
    if (jwt_verify(j, buf_slice(&token), 1700000000, &c)) {
        struct jwt_claims same;
        INVARIANT(jwt_sign(j, slice_of(c.user, c.user_len), c.revision, 1700000000, &again));
        INVARIANT(jwt_verify(j, buf_slice(&again), 1700000000, &same) && same.revision == c.revision);
        INVARIANT(slice_equal(slice_of(c.user, c.user_len), slice_of(same.user, same.user_len)));
    }
    buf_fini(&token);
    buf_fini(&signature);
    buf_fini(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct jwt *j;
    struct jwt_claims c;

    if (!j)
        j = open_jwt();
    (void)!jwt_verify(j, slice_of(data, size), 1700000000, &c);
    try_claims(j, slice_of(data, size));
    return 0;
}
