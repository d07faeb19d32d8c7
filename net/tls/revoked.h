/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The set of revoked certificates: the union of all revocation lists.
 *
 * A certificate is revoked if any list has an entry with its issuer and serial number. The lists are the operator's own files, so an entry
 * counts whatever the date, scope, signature or order of its list, as in etcd. OpenSSL's verification is not used for this: it selects one
 * list per CA, and rejects every certificate if it cannot use that list.
 *
 * A set never changes, and any thread may query it. References are counted on the loop only.
 */
#ifndef NET_TLS_REVOKED_H
#define NET_TLS_REVOKED_H

#include <openssl/x509.h>
#include <stdbool.h>
#include <stdint.h>

struct tls_revoked;

/* Takes references of its own to the lists of both stacks and to the CAs. Each stack may be NULL. */
struct tls_revoked *tls_revoked_new(const STACK_OF(X509_CRL) * lists, const STACK_OF(X509_CRL) * more_lists, const STACK_OF(X509) * cas);
struct tls_revoked *tls_revoked_ref(struct tls_revoked *r);
void tls_revoked_unref(struct tls_revoked *r); /* NULL is fine */

bool tls_revoked_has_lists(const struct tls_revoked *r);
/* Also true for a certificate of the CA file whose issuers in that file are all revoked. */
bool tls_revoked_has(const struct tls_revoked *r, X509 *certificate);
bool tls_revoked_has_any(const struct tls_revoked *r, const STACK_OF(X509) * certificates);

/* Returns why a list of the set may do less than the operator expects, or NULL. The text continues "the revocation list of NAME". */
const char *tls_revoked_find_flaw(const struct tls_revoked *r, X509_CRL *list);

#endif
