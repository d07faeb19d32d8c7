/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/names.h"

#include <arpa/inet.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <strings.h>

#include "common/cleanup.h"
#include "common/principal.h"

#define HOST_BYTES_MAX 256u

const char *tls_common_name(const X509 *certificate, struct buf *ret_name)
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1), len;
    const char *why = NULL;
    unsigned char *text = NULL;

    if (at < 0)
        return NULL;
    for (int next = at; next >= 0; next = X509_NAME_get_index_by_NID(subject, NID_commonName, at))
        at = next;
    len = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    if (len < 0 || !slice_is_utf8(slice_of(text, (size_t)len)))
        why = "its common name is not valid UTF-8";
    else if ((unsigned)len > PRINCIPAL_NAME_BYTES_MAX)
        why = "its common name is too long";
    for (int i = 0; !why && i < len; i++)
        if (text[i] < ' ' || text[i] == 0x7f)
            why = "its common name contains a control character";
    if (!why)
        buf_append(ret_name, text, (size_t)len);
    OPENSSL_free(text);
    return why;
}

bool tls_has_name(const X509 *certificate, const char *names)
{
    CLEANUP(buf_fini) struct buf name = {0};
    bool found = false;

    if (!tls_common_name(certificate, &name) && buf_len(&name))
        for (struct slice rest = slice_of_text(names); !found && rest.len;)
            found = slice_equal(slice_trim(slice_cut_at(&rest, ',')), buf_slice(&name));
    return found;
}

/* Returns an IPv4 address in its IPv6 form, so that both forms compare equal. */
static bool parse_address(const char *host, struct in6_addr *ret_address)
{
    struct in6_addr mapped = {.s6_addr = {[10] = 0xff, [11] = 0xff}};

    if (inet_pton(AF_INET, host, &mapped.s6_addr[12]) != 1)
        return inet_pton(AF_INET6, host, ret_address) == 1;
    *ret_address = mapped;
    return true;
}

bool tls_is_address(const char *host)
{
    struct in6_addr address;

    return parse_address(host, &address);
}

/*
 * Matches as Go does: a first label "*" stands for one label, and the host may end with a dot. X509_check_host is stricter, and rejects
 * wildcards such as *.local and *.my_zone.example.
 */
static bool matches_name(const ASN1_IA5STRING *name, const char *host)
{
    struct slice pattern = slice_of(ASN1_STRING_get0_data(name), (size_t)ASN1_STRING_length(name)), rest = slice_of_text(host);

    if (rest.len && host[rest.len - 1] == '.' && pattern.len && pattern.data[pattern.len - 1] != '.')
        rest.len--;
    if (pattern.len > 2 && slice_has_prefix(pattern, slice_of_text("*.")) && *host != '.' && strcspn(host, ".") < rest.len) {
        pattern = slice_behind(pattern, 1);
        rest = slice_behind(rest, strcspn(host, "."));
    }
    return rest.len && pattern.len == rest.len && strncasecmp((const char *)pattern.data, (const char *)rest.data, rest.len) == 0;
}

bool tls_is_for_host(X509 *certificate, const char *host)
{
    struct in6_addr address;
    GENERAL_NAMES *names;
    bool found = false;

    if (parse_address(host, &address))
        return X509_check_ip(certificate, address.s6_addr, sizeof address, 0) == 1 ||
               (IN6_IS_ADDR_V4MAPPED(&address) && X509_check_ip(certificate, &address.s6_addr[12], sizeof(struct in_addr), 0) == 1);
    names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; !found && i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        found = name->type == GEN_DNS && matches_name(name->d.dNSName, host);
    }
    GENERAL_NAMES_free(names);
    return found;
}

bool tls_has_host(X509 *certificate, const char *hosts)
{
    bool found = false;

    for (struct slice rest = slice_of_text(hosts); !found && rest.len;) {
        struct slice word = slice_trim(slice_cut_at(&rest, ','));
        char host[HOST_BYTES_MAX];
        if (!word.len || word.len >= sizeof host)
            continue;
        memcpy(host, word.data, word.len);
        host[word.len] = 0;
        /* X509_check_host adds the form .example.org, which allows every host of a domain. */
        found = tls_is_for_host(certificate, host) ||
                X509_check_host(certificate, host, word.len, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS,
                                NULL) == 1;
    }
    return found;
}

bool tls_is_cluster_ca(const X509_NAME *issuer)
{
    static const char prefix[] = "raftfs CA ";
    int index = X509_NAME_get_index_by_NID(issuer, NID_commonName, -1);
    const ASN1_STRING *name = index < 0 ? NULL : X509_NAME_ENTRY_get_data(X509_NAME_get_entry(issuer, index));

    return name && slice_has_prefix(slice_of(ASN1_STRING_get0_data(name), (size_t)ASN1_STRING_length(name)), slice_of_text(prefix));
}
