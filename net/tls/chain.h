/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies a certificate chain. A chain is accepted if OpenSSL or etcd would accept it, and no certificate in it is revoked.
 *
 * OpenSSL builds one path and verifies that. If it fails, every path is tried by the rules of Go's crypto/x509, which differ as follows:
 *   - An issuer is found by name and signature alone. Key identifiers and the order of certificates do not matter.
 *   - A leaf may have the same subject as its CA.
 *   - The key usage of a leaf and the Netscape certificate type are ignored. anyExtendedKeyUsage allows every use.
 *   - Name constraints do not apply to the common name. Those on directory names apply only if the extension is critical.
 *   - RSA keys need 1024 bits, not 2048.
 * In both cases every certificate in the CA file is a trust anchor, whether it is a root, an intermediate CA or the leaf itself.
 *
 * Times are seconds since 1970. The functions may run on any thread.
 */
#ifndef NET_TLS_CHAIN_H
#define NET_TLS_CHAIN_H

#include <openssl/x509.h>
#include <stdbool.h>
#include <stdint.h>

struct tls_revoked;

/* Returns X509_V_OK and leaves the verified chain in `store`, or returns an X509_V_ERR_ code. is_server: the leaf is a server's. */
int tls_chain_verify(X509_STORE_CTX *store, bool is_server, const struct tls_revoked *revoked, int64_t now_s);

bool tls_is_issued_by(X509 *certificate, const X509 *issuer); /* by name and signature */
bool tls_is_valid_at(const X509 *certificate, int64_t now_s);
bool tls_allows_role(X509 *certificate, bool is_server); /* by its extended key usage */
/* Returns INT64_MAX for a malformed time. */
int64_t tls_time_s(const ASN1_TIME *time);

#endif
