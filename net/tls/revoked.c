/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/revoked.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

#include "common/invariant.h"
#include "common/mem.h"
#include "net/tls/chain.h"

#define LISTED 1 /* result of X509_CRL_get0_by_*; 2 is an entry with the reason removeFromCRL */

struct tls_revoked {
    unsigned refs;
    STACK_OF(X509_CRL) * lists;
    /*
     * The indirect lists among them whose signer is not in the CA file. `openssl ca` cannot write the issuer of an entry, so an entry
     * without one matches by serial number alone, as in etcd.
     */
    STACK_OF(X509_CRL) * delegated;
    STACK_OF(X509) * cas;
    STACK_OF(X509) * revoked_cas; /* a subset of cas */
};

/* ---- queries ---- */

bool tls_revoked_has_lists(const struct tls_revoked *r)
{
    return sk_X509_CRL_num(r->lists) > 0;
}

bool tls_revoked_has(const struct tls_revoked *r, X509 *certificate)
{
    X509_REVOKED *entry;

    for (int i = 0; i < sk_X509_CRL_num(r->lists); i++)
        if (X509_CRL_get0_by_cert(sk_X509_CRL_value(r->lists, i), &entry, certificate) == LISTED)
            return true;
    for (int i = 0; i < sk_X509_CRL_num(r->delegated); i++)
        if (X509_CRL_get0_by_serial(sk_X509_CRL_value(r->delegated, i), &entry, X509_get0_serialNumber(certificate)) == LISTED)
            return true;
    for (int i = 0; i < sk_X509_num(r->revoked_cas); i++)
        if (X509_cmp(sk_X509_value(r->revoked_cas, i), certificate) == 0)
            return true;
    return false;
}

bool tls_revoked_has_any(const struct tls_revoked *r, const STACK_OF(X509) * certificates)
{
    for (int i = 0; i < sk_X509_num(certificates); i++)
        if (tls_revoked_has(r, sk_X509_value(certificates, i)))
            return true;
    return false;
}

/* ---- flaws ---- */

static bool has_trusted_issuer(const struct tls_revoked *r, X509_CRL *list, bool checks_signature)
{
    for (int i = 0; i < sk_X509_num(r->cas); i++) {
        const X509 *ca = sk_X509_value(r->cas, i);
        if (X509_NAME_cmp(X509_get_subject_name(ca), X509_CRL_get_issuer(list)) != 0)
            continue;
        if (!checks_signature || (X509_get0_pubkey(ca) && X509_CRL_verify(list, X509_get0_pubkey(ca)) == 1))
            return true;
    }
    return false;
}

static bool is_indirect(const X509_CRL *list)
{
    ISSUING_DIST_POINT *scope = X509_CRL_get_ext_d2i(list, NID_issuing_distribution_point, NULL, NULL);
    bool result = scope && scope->indirectCRL > 0;

    ISSUING_DIST_POINT_free(scope);
    return result;
}

static bool is_delta(const X509_CRL *list)
{
    return X509_CRL_get_ext_by_NID(list, NID_delta_crl, -1) >= 0;
}

static bool has_complete_list(const struct tls_revoked *r, const X509_CRL *delta)
{
    for (int i = 0; i < sk_X509_CRL_num(r->lists); i++)
        if (X509_CRL_cmp(sk_X509_CRL_value(r->lists, i), delta) == 0 && !is_delta(sk_X509_CRL_value(r->lists, i))) /* compares issuers */
            return true;
    return false;
}

static bool has_unknown_critical(const STACK_OF(X509_EXTENSION) * extensions)
{
    for (int i = 0; i < sk_X509_EXTENSION_num(extensions); i++) {
        X509_EXTENSION *e = sk_X509_EXTENSION_value(extensions, i);
        if (X509_EXTENSION_get_critical(e) && !X509V3_EXT_get(e))
            return true;
    }
    return false;
}

static bool releases_certificate(const X509_REVOKED *entry)
{
    ASN1_ENUMERATED *reason = X509_REVOKED_get_ext_d2i(entry, NID_crl_reason, NULL, NULL);
    bool releases = reason && ASN1_ENUMERATED_get(reason) == CRL_REASON_REMOVE_FROM_CRL;

    ASN1_ENUMERATED_free(reason);
    return releases;
}

static const char *find_flaw(const struct tls_revoked *r, X509_CRL *list)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(list);
    bool has_unknown = has_unknown_critical(X509_CRL_get0_extensions(list)), releases = false;

    for (int i = 0; i < sk_X509_REVOKED_num(entries); i++) {
        has_unknown |= has_unknown_critical(X509_REVOKED_get0_extensions(sk_X509_REVOKED_value(entries, i)));
        releases |= releases_certificate(sk_X509_REVOKED_value(entries, i));
    }
    if (is_delta(list) && !has_complete_list(r, list))
        return "is a delta without its base list, so earlier revocations are unknown: add the base list to the file";
    if (!is_indirect(list) && !has_trusted_issuer(r, list, false))
        return "was not issued by a trusted CA: it applies only to certificates of an intermediate CA with that name";
    if (!is_indirect(list) && !has_trusted_issuer(r, list, true))
        return "is not signed by the trusted CA with that name: its entries apply, but check where it came from";
    if (has_unknown)
        return "has an unknown critical extension, which is ignored: all of its entries apply";
    if (releases)
        return "releases a certificate from hold, which stays revoked while another list names it: install a new complete list";
    return NULL;
}

const char *tls_revoked_find_flaw(const struct tls_revoked *r, X509_CRL *list)
{
    const char *flaw = find_flaw(r, list);

    ERR_clear_error();
    return flaw;
}

/* ---- lifetime ---- */

static void add_lists(struct tls_revoked *r, const STACK_OF(X509_CRL) * lists)
{
    ASN1_INTEGER *serial = ASN1_INTEGER_new();

    INVARIANT(serial != NULL);
    for (int i = 0; i < sk_X509_CRL_num(lists); i++) {
        X509_CRL *list = sk_X509_CRL_value(lists, i);
        X509_REVOKED *entry;
        (void)X509_CRL_get0_by_serial(list, &entry, serial); /* the first lookup sorts the entries: do it before threads share them */
        INVARIANT(X509_CRL_up_ref(list) == 1 && sk_X509_CRL_push(r->lists, list) > 0);
        if (is_indirect(list) && !has_trusted_issuer(r, list, false))
            INVARIANT(sk_X509_CRL_push(r->delegated, list) > 0);
    }
    ASN1_INTEGER_free(serial);
}

static bool has_only_revoked_issuers(const struct tls_revoked *r, X509 *ca)
{
    bool has_issuer = false;

    for (int i = 0; i < sk_X509_num(r->cas); i++) {
        if (!tls_is_issued_by(ca, sk_X509_value(r->cas, i)))
            continue;
        if (!tls_revoked_has(r, sk_X509_value(r->cas, i)))
            return false;
        has_issuer = true;
    }
    return has_issuer;
}

/* A verified chain ends at the first certificate of the CA file, so it does not show a revoked CA further up. */
static void add_revoked_cas(struct tls_revoked *r)
{
    for (bool has_grown = tls_revoked_has_any(r, r->cas); has_grown;) {
        has_grown = false;
        for (int i = 0; i < sk_X509_num(r->cas); i++) {
            X509 *ca = sk_X509_value(r->cas, i);
            if (tls_revoked_has(r, ca) || !has_only_revoked_issuers(r, ca))
                continue;
            INVARIANT(sk_X509_push(r->revoked_cas, ca) > 0);
            has_grown = true;
        }
    }
}

struct tls_revoked *tls_revoked_new(const STACK_OF(X509_CRL) * lists, const STACK_OF(X509_CRL) * more_lists, const STACK_OF(X509) * cas)
{
    struct tls_revoked *r = mem_zero(sizeof *r);

    *r = (struct tls_revoked){.refs = 1,
                              .lists = sk_X509_CRL_new_null(),
                              .delegated = sk_X509_CRL_new_null(),
                              .cas = sk_X509_new_null(),
                              .revoked_cas = sk_X509_new_null()};
    INVARIANT(r->lists && r->delegated && r->cas && r->revoked_cas);
    for (int i = 0; i < sk_X509_num(cas); i++)
        INVARIANT(X509_add_cert(r->cas, sk_X509_value(cas, i), X509_ADD_FLAG_UP_REF) == 1);
    add_lists(r, lists);
    add_lists(r, more_lists);
    add_revoked_cas(r);
    ERR_clear_error();
    return r;
}

struct tls_revoked *tls_revoked_ref(struct tls_revoked *r)
{
    r->refs++;
    return r;
}

void tls_revoked_unref(struct tls_revoked *r)
{
    if (!r || --r->refs)
        return;
    sk_X509_CRL_free(r->delegated);
    sk_X509_CRL_pop_free(r->lists, X509_CRL_free);
    sk_X509_free(r->revoked_cas);
    sk_X509_pop_free(r->cas, X509_free);
    free(r);
}
