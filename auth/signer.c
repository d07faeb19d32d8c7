/* SPDX-License-Identifier: Apache-2.0 */
/* The table of signing methods. Keys are validated against the method when they are loaded. */
#include "auth/signer.h"

#include <errno.h>
#include <openssl/bn.h>
#include <openssl/crypto.h>
#include <openssl/decoder.h>
#include <openssl/ecdsa.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/file.h"
#include "common/invariant.h"
#include "common/mem.h"
#include "common/secret.h"
#include "net/tls/file.h"
#include "net/tls/pem.h"

#define KEY_FILE_BYTES_MAX 65536u
#define RSA_BITS_MIN 1024 /* the minimum in Go, and so in etcd */

enum family { RSA_PKCS1, RSA_PSS, ECDSA, HMAC_SHA, ED25519 };

struct method {
    const char *name;
    enum family family;
    const char *key_type, *digest, *curve;
    size_t number_bytes; /* ECDSA: the size of each of r and s */
};

static const struct method methods[] = {
    {"RS256", RSA_PKCS1, "RSA", "SHA256", NULL, 0},     {"RS384", RSA_PKCS1, "RSA", "SHA384", NULL, 0},
    {"RS512", RSA_PKCS1, "RSA", "SHA512", NULL, 0},     {"PS256", RSA_PSS, "RSA", "SHA256", NULL, 0},
    {"PS384", RSA_PSS, "RSA", "SHA384", NULL, 0},       {"PS512", RSA_PSS, "RSA", "SHA512", NULL, 0},
    {"ES256", ECDSA, "EC", "SHA256", "prime256v1", 32}, {"ES384", ECDSA, "EC", "SHA384", "secp384r1", 48},
    {"ES512", ECDSA, "EC", "SHA512", "secp521r1", 66},  {"HS256", HMAC_SHA, NULL, "SHA256", NULL, 0},
    {"HS384", HMAC_SHA, NULL, "SHA384", NULL, 0},       {"HS512", HMAC_SHA, NULL, "SHA512", NULL, 0},
    {"EdDSA", ED25519, "ED25519", NULL, NULL, 0},
};

struct signer {
    const struct method *method;
    EVP_PKEY *private_key, *public_key; /* both NULL for HMAC; private_key is NULL if the signer only verifies */
    struct buf secret;                  /* for HMAC */
};

/* ---- signing ---- */

/* Initializes ctx for signing or verifying, with the method's padding. */
static bool init_context(const struct signer *s, EVP_MD_CTX *ctx, bool signs)
{
    EVP_PKEY_CTX *key_ctx = NULL;
    int (*init)(EVP_MD_CTX *, EVP_PKEY_CTX **, const char *, OSSL_LIB_CTX *, const char *, EVP_PKEY *, const OSSL_PARAM *) =
        signs ? EVP_DigestSignInit_ex : EVP_DigestVerifyInit_ex;

    if (init(ctx, &key_ctx, s->method->digest, NULL, NULL, signs ? s->private_key : s->public_key, NULL) != 1)
        return false;
    return s->method->family != RSA_PSS ||
           (EVP_PKEY_CTX_set_rsa_padding(key_ctx, RSA_PKCS1_PSS_PADDING) > 0 &&
            EVP_PKEY_CTX_set_rsa_pss_saltlen(key_ctx, signs ? RSA_PSS_SALTLEN_DIGEST : RSA_PSS_SALTLEN_AUTO) > 0);
}

/* Converts an ECDSA signature from OpenSSL's ASN.1 to the concatenation of r and s that tokens use. */
static bool ecdsa_asn1_to_raw(const struct method *m, struct slice asn1, uint8_t *ret_raw)
{
    const uint8_t *p = asn1.data;
    ECDSA_SIG *sig = d2i_ECDSA_SIG(NULL, &p, (long)asn1.len);
    int n = (int)m->number_bytes;
    bool done = sig && BN_bn2binpad(ECDSA_SIG_get0_r(sig), ret_raw, n) == n && BN_bn2binpad(ECDSA_SIG_get0_s(sig), ret_raw + n, n) == n;

    ECDSA_SIG_free(sig);
    return done;
}

static size_t ecdsa_raw_to_asn1(const struct method *m, struct slice raw, uint8_t **ret_asn1)
{
    int n = (int)m->number_bytes, len;
    ECDSA_SIG *sig;

    if (raw.len != 2 * m->number_bytes)
        return 0;
    sig = ECDSA_SIG_new();
    INVARIANT(sig && ECDSA_SIG_set0(sig, BN_bin2bn(raw.data, n, NULL), BN_bin2bn(raw.data + n, n, NULL)));
    len = i2d_ECDSA_SIG(sig, ret_asn1);
    ECDSA_SIG_free(sig);
    return len > 0 ? (size_t)len : 0;
}

static size_t hmac(const struct signer *s, struct slice data, uint8_t ret_mac[EVP_MAX_MD_SIZE])
{
    struct slice secret = buf_slice(&s->secret);
    unsigned len = 0;

    INVARIANT(HMAC(EVP_get_digestbyname(s->method->digest), secret.data, (int)secret.len, data.data, data.len, ret_mac, &len));
    return len;
}

bool signer_sign(const struct signer *s, struct slice data, struct buf *out)
{
    uint8_t mac[EVP_MAX_MD_SIZE], *signature;
    size_t len = 0, capacity;
    EVP_MD_CTX *ctx;
    bool done;

    if (s->method->family == HMAC_SHA) {
        buf_append(out, mac, hmac(s, data, mac));
        return true;
    }
    if (!s->private_key)
        return false;
    capacity = (size_t)EVP_PKEY_get_size(s->private_key);
    signature = mem_alloc(capacity);
    len = capacity;
    ctx = EVP_MD_CTX_new();
    done = init_context(s, ctx, true) && EVP_DigestSign(ctx, signature, &len, data.data, data.len) == 1;
    EVP_MD_CTX_free(ctx);
    if (done && s->method->family == ECDSA) {
        done = ecdsa_asn1_to_raw(s->method, slice_of(signature, len), buf_reserve(out, 2 * s->method->number_bytes));
        buf_commit(out, done ? 2 * s->method->number_bytes : 0);
    } else if (done) {
        buf_append(out, signature, len);
    }
    free(signature);
    return done;
}

bool signer_verify(const struct signer *s, struct slice data, struct slice signature)
{
    uint8_t mac[EVP_MAX_MD_SIZE], *asn1 = NULL;
    EVP_MD_CTX *ctx;
    bool valid;

    if (s->method->family == HMAC_SHA)
        return hmac(s, data, mac) == signature.len && CRYPTO_memcmp(mac, signature.data, signature.len) == 0;
    if (s->method->family == ECDSA)
        signature.len = ecdsa_raw_to_asn1(s->method, signature, &asn1);
    ctx = EVP_MD_CTX_new();
    valid = signature.len && init_context(s, ctx, false) &&
            EVP_DigestVerify(ctx, asn1 ? asn1 : signature.data, signature.len, data.data, data.len) == 1;
    EVP_MD_CTX_free(ctx);
    OPENSSL_free(asn1);
    return valid;
}

/* ---- keys ---- */

static enum status read_file(const char *path, struct buf *out, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = file_open_configured(path, true);

    if (fd < 0 || !file_read_all(fd, KEY_FILE_BYTES_MAX, out))
        return error_set(ret_error, ST_BAD_ARGUMENT, "cannot read the key file %s: %s", path, strerror(errno));
    if (buf_len(out) == KEY_FILE_BYTES_MAX || !buf_len(out))
        return error_set(ret_error, ST_BAD_ARGUMENT, "cannot load a key from %s: the file is %s", path,
                         buf_len(out) ? "too large" : "empty");
    return ST_OK;
}

static EVP_PKEY *parse_private_key(struct slice pem)
{
    CLEANUP(tls_file_fini) struct tls_file file = {0};

    tls_file_parse(pem, &file);
    return TAKE(file.key);
}

static EVP_PKEY *decode_public_key(struct slice der)
{
    EVP_PKEY *key = NULL;
    OSSL_DECODER_CTX *ctx = OSSL_DECODER_CTX_new_for_pkey(&key, "DER", NULL, NULL, EVP_PKEY_PUBLIC_KEY, NULL, NULL);

    (void)OSSL_DECODER_from_data(ctx, &der.data, &der.len);
    OSSL_DECODER_CTX_free(ctx);
    return key;
}

static EVP_PKEY *parse_public_key(struct slice pem)
{
    CLEANUP(tls_file_fini) struct tls_file file = {0};
    struct tls_pem_block block;
    EVP_PKEY *key = NULL;

    for (struct slice rest = pem; !key && tls_pem_next(&rest, &block); tls_pem_block_fini(&block))
        if (slice_is(block.label, "PUBLIC KEY") || slice_is(block.label, "RSA PUBLIC KEY"))
            key = decode_public_key(buf_slice(&block.der));
    if (key)
        return key;
    tls_file_parse(pem, &file);
    return sk_X509_num(file.certificates) ? X509_get_pubkey(sk_X509_value(file.certificates, 0)) : NULL;
}

/* Checks the key's type, curve and size against the method. */
static bool key_matches_method(const struct method *m, const EVP_PKEY *key)
{
    char curve[64] = "";

    if (!EVP_PKEY_is_a(key, m->key_type))
        return false;
    if (m->curve)
        return EVP_PKEY_get_group_name(key, curve, sizeof curve, NULL) == 1 && strcmp(curve, m->curve) == 0;
    return m->family == ED25519 || EVP_PKEY_get_bits(key) >= RSA_BITS_MIN;
}

static enum status read_key(const struct method *m, const char *path, EVP_PKEY *(*parse)(struct slice pem), EVP_PKEY **ret_key,
                            struct error *ret_error)
{
    CLEANUP(secret_fini) struct buf file = {0};
    EVP_PKEY *key;

    RETURN_IF_ERROR(read_file(path, &file, ret_error));
    key = parse(buf_slice(&file));
    *ret_key = key; /* the signer frees it, also after a failure */
    if (!key)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s contains no unencrypted %s key in PEM format; check the path, or remove the passphrase with `openssl pkey`",
                         path, parse == parse_private_key ? "private" : "public");
    if (!key_matches_method(m, key))
        return error_set(ret_error, ST_BAD_ARGUMENT, "the key in %s has the wrong type for %s; change the key or sign-method", path,
                         m->name);
    return ST_OK;
}

static enum status read_keys(struct signer *s, const char *private_path, const char *public_path, struct error *ret_error)
{
    if (s->method->family == HMAC_SHA) {
        if (!private_path)
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s needs priv-key=FILE, where FILE contains the shared secret", s->method->name);
        return read_file(private_path, &s->secret, ret_error);
    }
    if (!private_path && !public_path)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s needs priv-key=FILE to sign tokens, or pub-key=FILE to only verify them",
                         s->method->name);
    if (private_path)
        RETURN_IF_ERROR(read_key(s->method, private_path, parse_private_key, &s->private_key, ret_error));
    if (public_path)
        RETURN_IF_ERROR(read_key(s->method, public_path, parse_public_key, &s->public_key, ret_error));
    if (!s->public_key) {
        s->public_key = s->private_key;
        EVP_PKEY_up_ref(s->public_key);
    }
    if (s->private_key && EVP_PKEY_eq(s->private_key, s->public_key) != 1)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the private key in %s does not match the public key in %s; use the two halves of one key pair", private_path,
                         public_path);
    return ST_OK;
}

DEFINE_POINTER_CLEANUP(struct signer *, signer_free)

enum status signer_open(const char *method, const char *private_path, const char *public_path, struct signer **ret_signer,
                        struct error *ret_error)
{
    CLEANUP(signer_free_cleanup) struct signer *s = mem_zero(sizeof *s);
    CLEANUP(buf_fini) struct buf signature = {0};

    for (size_t i = 0; i < COUNT_OF(methods); i++)
        if (strcmp(methods[i].name, method) == 0)
            s->method = &methods[i];
    if (!s->method)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "unknown sign-method \"%s\"; use EdDSA, or RS, PS, ES or HS followed by 256, 384 or 512", method);
    RETURN_IF_ERROR(read_keys(s, private_path, public_path, ret_error));
    /* A test signature detects a corrupt key, or one too short for the digest, at startup instead of at the first login. */
    if ((s->private_key || s->method->family == HMAC_SHA) &&
        !(signer_sign(s, slice_of_text("?"), &signature) && signer_verify(s, slice_of_text("?"), buf_slice(&signature))))
        return error_set(ret_error, ST_BAD_ARGUMENT, "cannot sign with the key in %s using %s; use a larger key or another sign-method",
                         private_path, method);
    *ret_signer = TAKE(s);
    return ST_OK;
}

void signer_free(struct signer *s)
{
    if (!s)
        return;
    EVP_PKEY_free(s->private_key);
    EVP_PKEY_free(s->public_key);
    secret_fini(&s->secret);
    free(s);
}

const char *signer_method(const struct signer *s)
{
    return s->method->name;
}
