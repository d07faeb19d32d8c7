/* SPDX-License-Identifier: Apache-2.0 */
/* Digests, by OpenSSL. */
#include "net/tls/digest.h"

#include <openssl/evp.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/invariant.h"
#include "common/mem.h"

struct digest {
    EVP_MD_CTX *context;
};

/* EVP_sha256() is looked up each time it is used, which takes longer than to hash a token. */
static EVP_MD *sha256; /* for the process, which has it until it ends */

static void find_sha256(void)
{
    sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
    INVARIANT(sha256 != NULL);
}

static const EVP_MD *get_sha256(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    INVARIANT(pthread_once(&once, find_sha256) == 0);
    return sha256;
}

struct digest *digest_new_sha256(void)
{
    struct digest *d = mem_zero(sizeof *d);

    d->context = EVP_MD_CTX_new();
    INVARIANT(d->context && EVP_DigestInit_ex(d->context, get_sha256(), NULL) == 1);
    return d;
}

void digest_add(struct digest *d, struct slice data)
{
    INVARIANT(EVP_DigestUpdate(d->context, data.data, data.len) == 1);
}

void digest_end(struct digest *d, uint8_t ret_digest[DIGEST_SHA256_BYTES])
{
    INVARIANT(EVP_DigestFinal_ex(d->context, ret_digest, NULL) == 1);
}

void digest_free(struct digest *d)
{
    if (!d)
        return;
    EVP_MD_CTX_free(d->context);
    free(d);
}

void digest_sha1(struct slice data, uint8_t ret_digest[20])
{
    INVARIANT(EVP_Digest(data.data, data.len, ret_digest, NULL, EVP_sha1(), NULL) == 1);
}

void digest_sha256(struct slice data, uint8_t ret_digest[32])
{
    INVARIANT(EVP_Digest(data.data, data.len, ret_digest, NULL, get_sha256(), NULL) == 1);
}
