/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Signs and verifies JSON Web Tokens with OpenSSL (RFC 7518, RFC 8037). A signer has one algorithm, which is fixed at startup and
 * never taken from a token. That prevents algorithm confusion: a public key used as an HMAC secret, or an unsigned token.
 */
#ifndef AUTH_SIGNER_H
#define AUTH_SIGNER_H

#include <stdbool.h>

#include "common/buf.h"
#include "common/error.h"
#include "common/slice.h"

struct signer;

/*
 * Loads the keys for a method such as RS256, PS384, ES512, HS256 or EdDSA. Keys are PEM files, and the public key may be a
 * certificate. For HS*, the raw bytes of the private file are the secret. Either path may be NULL; with only a public key the signer
 * can only verify.
 */
enum status signer_open(const char *method, const char *private_path, const char *public_path, struct signer **ret_signer,
                        struct error *ret_error) MUST_CHECK;
void signer_free(struct signer *s);

const char *signer_method(const struct signer *s);

/* Both are thread-safe. signer_sign appends the signature to out, and returns false if there is no private key. */
bool signer_sign(const struct signer *s, struct slice data, struct buf *out) MUST_CHECK;
bool signer_verify(const struct signer *s, struct slice data, struct slice signature) MUST_CHECK;

#endif
