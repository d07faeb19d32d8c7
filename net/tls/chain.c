/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/chain.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "common/invariant.h"
#include "net/tls/revoked.h"

#define SECURITY_BITS_MIN 112 /* excludes MD5, SHA-1 and curves below 224 bits */
#define RSA_BITS_MIN 1024
#define SIGNATURE_CHECKS_MAX 100u /* per chain, as in Go; also bounds the length of a path */

struct search {
    X509_STORE_CTX *store;
    const struct tls_revoked *revoked;
    bool is_server;
    int64_t now_s;
    STACK_OF(X509) * path; /* the leaf first; owns its certificates */
    unsigned signature_checks;
};

/* ---- one certificate ---- */

int64_t tls_time_s(const ASN1_TIME *time)
{
    struct tm tm;

    return ASN1_TIME_to_tm(time, &tm) == 1 ? timegm(&tm) : INT64_MAX;
}

bool tls_is_valid_at(const X509 *certificate, int64_t now_s)
{
    int64_t end_s = tls_time_s(X509_get0_notAfter(certificate));

    return tls_time_s(X509_get0_notBefore(certificate)) <= now_s && now_s <= end_s && end_s != INT64_MAX;
}

static bool names_issuer(const X509 *certificate, const X509 *issuer)
{
    return X509_NAME_cmp(X509_get_issuer_name(certificate), X509_get_subject_name(issuer)) == 0;
}

bool tls_is_issued_by(X509 *certificate, const X509 *issuer)
{
    EVP_PKEY *key = X509_get0_pubkey(issuer);

    return key && names_issuer(certificate, issuer) && X509_verify(certificate, key) == 1;
}

bool tls_allows_role(X509 *certificate, bool is_server)
{
    /* All bits are set if the extension is absent. */
    return X509_get_extended_key_usage(certificate) & (XKU_ANYEKU | (is_server ? XKU_SSL_SERVER : XKU_SSL_CLIENT));
}

static bool is_strong_key(const EVP_PKEY *key)
{
    size_t exponent;

    if (!key)
        return false;
    if (EVP_PKEY_get_security_bits(key) >= SECURITY_BITS_MIN && !EVP_PKEY_is_a(key, "RSA") && !EVP_PKEY_is_a(key, "RSA-PSS"))
        return true;
    /* Go limits the exponent to 31 bits. A huge one would make each signature check slow. */
    return EVP_PKEY_get_bits(key) >= RSA_BITS_MIN && EVP_PKEY_get_size_t_param(key, OSSL_PKEY_PARAM_RSA_E, &exponent) == 1 &&
           exponent <= INT32_MAX;
}

static bool has_strong_signature(X509 *certificate)
{
    int bits = 0;

    return X509_get_signature_info(certificate, NULL, NULL, &bits, NULL) == 1 && bits >= SECURITY_BITS_MIN;
}

/* The rules for every certificate of a path. */
static bool is_usable(const struct search *s, X509 *certificate)
{
    return !(X509_get_extension_flags(certificate) & (EXFLAG_INVALID | EXFLAG_CRITICAL | EXFLAG_PROXY)) &&
           tls_is_valid_at(certificate, s->now_s) && tls_allows_role(certificate, s->is_server) &&
           is_strong_key(X509_get0_pubkey(certificate)) && !tls_revoked_has(s->revoked, certificate);
}

/* A TRUSTED CERTIFICATE block can exclude a use. */
static bool is_distrusted(const struct search *s, X509 *anchor)
{
    return X509_check_trust(anchor, s->is_server ? X509_TRUST_SSL_SERVER : X509_TRUST_SSL_CLIENT, 0) == X509_TRUST_REJECTED;
}

/* ---- the search for a path ---- */

static bool contains(const STACK_OF(X509) * certificates, const X509 *certificate)
{
    for (int i = 0; i < sk_X509_num(certificates); i++)
        if (X509_cmp(sk_X509_value(certificates, i), certificate) == 0)
            return true;
    return false;
}

/* Go knows constraints on four types of names. It ignores the others if the extension is not critical. */
static void drop_unknown_constraints(STACK_OF(GENERAL_SUBTREE) * subtrees)
{
    for (int i = sk_GENERAL_SUBTREE_num(subtrees) - 1; i >= 0; i--) {
        int type = sk_GENERAL_SUBTREE_value(subtrees, i)->base->type;
        if (type != GEN_DNS && type != GEN_IPADD && type != GEN_EMAIL && type != GEN_URI)
            GENERAL_SUBTREE_free(sk_GENERAL_SUBTREE_delete(subtrees, i));
    }
}

static bool permits_names(const X509 *ca, const STACK_OF(X509) * path)
{
    int critical; /* -1: the extension is absent */
    NAME_CONSTRAINTS *constraints = X509_get_ext_d2i(ca, NID_name_constraints, &critical, NULL);
    bool permits = constraints || critical == -1;

    if (constraints && !critical) {
        drop_unknown_constraints(constraints->permittedSubtrees);
        drop_unknown_constraints(constraints->excludedSubtrees);
    }
    for (int i = 0; constraints && permits && i < sk_X509_num(path); i++)
        permits = NAME_CONSTRAINTS_check(sk_X509_value(path, i), constraints) == X509_V_OK;
    NAME_CONSTRAINTS_free(constraints);
    return permits;
}

/* Appends ca to the path if it has issued the last certificate, and was entitled to. */
static bool append_issuer(struct search *s, X509 *ca, bool is_anchor)
{
    int intermediates = sk_X509_num(s->path) - 1;
    X509 *last = sk_X509_value(s->path, intermediates);
    long intermediates_max;

    if (s->signature_checks == SIGNATURE_CHECKS_MAX || !names_issuer(last, ca) || contains(s->path, ca))
        return false;
    s->signature_checks++;
    /* A version 1 certificate has no extensions, so it is a CA only by being in the CA file. */
    if (X509_check_ca(ca) != 1 && !(is_anchor && X509_get_version(ca) == X509_VERSION_1))
        return false;
    intermediates_max = X509_get_pathlen(ca);
    if (intermediates_max >= 0 && intermediates > intermediates_max)
        return false;
    if (!is_usable(s, ca) || !has_strong_signature(last) || !tls_is_issued_by(last, ca) || !permits_names(ca, s->path))
        return false;
    INVARIANT(X509_add_cert(s->path, ca, X509_ADD_FLAG_UP_REF) == 1);
    return true;
}

/* Extends the path to a trust anchor, depth first. Leaves it unchanged on failure. */
static bool complete_path(struct search *s)
{
    const X509 *last = sk_X509_value(s->path, sk_X509_num(s->path) - 1);
    STACK_OF(X509) *anchors = X509_STORE_CTX_get1_certs(s->store, X509_get_issuer_name(last));
    const STACK_OF(X509) *presented = X509_STORE_CTX_get0_untrusted(s->store);
    bool is_complete = false;

    for (int i = 0; !is_complete && i < sk_X509_num(anchors); i++)
        is_complete = !is_distrusted(s, sk_X509_value(anchors, i)) && append_issuer(s, sk_X509_value(anchors, i), true);
    for (int i = 0; !is_complete && i < sk_X509_num(presented); i++) {
        /* A copy of an anchor was tried above, with the anchor's trust settings. */
        if (contains(anchors, sk_X509_value(presented, i)) || !append_issuer(s, sk_X509_value(presented, i), false))
            continue;
        is_complete = complete_path(s);
        if (!is_complete)
            X509_free(sk_X509_pop(s->path));
    }
    sk_X509_pop_free(anchors, X509_free);
    return is_complete;
}

static bool is_anchor(const struct search *s, const X509 *leaf)
{
    STACK_OF(X509) *anchors = X509_STORE_CTX_get1_certs(s->store, X509_get_subject_name(leaf));
    bool found = false;

    for (int i = 0; !found && i < sk_X509_num(anchors); i++)
        found = X509_cmp(sk_X509_value(anchors, i), leaf) == 0 && !is_distrusted(s, sk_X509_value(anchors, i));
    sk_X509_pop_free(anchors, X509_free);
    return found;
}

static bool find_path(struct search *s)
{
    X509 *leaf = X509_STORE_CTX_get0_cert(s->store);

    s->path = sk_X509_new_null();
    INVARIANT(s->path && X509_add_cert(s->path, leaf, X509_ADD_FLAG_UP_REF) == 1);
    if (is_usable(s, leaf) && (is_anchor(s, leaf) || complete_path(s))) {
        X509_STORE_CTX_set0_verified_chain(s->store, s->path);
        return true;
    }
    sk_X509_pop_free(s->path, X509_free);
    return false;
}

int tls_chain_verify(X509_STORE_CTX *store, bool is_server, const struct tls_revoked *revoked, int64_t now_s)
{
    struct search s = {.store = store, .revoked = revoked, .is_server = is_server, .now_s = now_s};
    int result = X509_V_OK;

    X509_STORE_CTX_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_time(store, 0, now_s);
    if (X509_verify_cert(store) != 1)
        result = X509_STORE_CTX_get_error(store) != X509_V_OK ? X509_STORE_CTX_get_error(store) : X509_V_ERR_UNSPECIFIED;
    else if (tls_revoked_has_any(revoked, X509_STORE_CTX_get0_chain(store)))
        result = X509_V_ERR_CERT_REVOKED;
    if (result != X509_V_OK && find_path(&s))
        result = X509_V_OK;
    ERR_clear_error();
    return result;
}
