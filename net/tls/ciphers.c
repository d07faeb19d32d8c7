/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/ciphers.h"

#include <openssl/ssl.h>
#include <string.h>

#include "common/array.h"

#define ALWAYS_ENABLED "" /* TLS 1.3 suites cannot be configured */

struct cipher {
    const char *name, *openssl;
};

static const struct cipher strong_ciphers[] = {
    {"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"},
    {"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"},
    {"TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"},
    {"TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", "ECDHE-ECDSA-CHACHA20-POLY1305"},
    {"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"},
    {"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"},
    {"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"},
    {"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "ECDHE-RSA-CHACHA20-POLY1305"},
    {"TLS_AES_128_GCM_SHA256", ALWAYS_ENABLED},
    {"TLS_AES_256_GCM_SHA384", ALWAYS_ENABLED},
    {"TLS_CHACHA20_POLY1305_SHA256", ALWAYS_ENABLED},
};

/* The others that etcd knows, in order of preference: they use CBC or lack forward secrecy. NULL: OpenSSL is usually built without it. */
static const struct cipher weak_ciphers[] = {
    {"TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", "ECDHE-ECDSA-AES128-SHA"},
    {"TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", "ECDHE-ECDSA-AES256-SHA"},
    {"TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256", "ECDHE-ECDSA-AES128-SHA256"},
    {"TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", "ECDHE-RSA-AES128-SHA"},
    {"TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", "ECDHE-RSA-AES256-SHA"},
    {"TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", "ECDHE-RSA-AES128-SHA256"},
    {"TLS_RSA_WITH_AES_128_GCM_SHA256", "AES128-GCM-SHA256"},
    {"TLS_RSA_WITH_AES_256_GCM_SHA384", "AES256-GCM-SHA384"},
    {"TLS_RSA_WITH_AES_128_CBC_SHA", "AES128-SHA"},
    {"TLS_RSA_WITH_AES_256_CBC_SHA", "AES256-SHA"},
    {"TLS_RSA_WITH_AES_128_CBC_SHA256", "AES128-SHA256"},
    {"TLS_ECDHE_ECDSA_WITH_RC4_128_SHA", NULL},
    {"TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA", NULL},
    {"TLS_ECDHE_RSA_WITH_RC4_128_SHA", NULL},
    {"TLS_RSA_WITH_3DES_EDE_CBC_SHA", NULL},
    {"TLS_RSA_WITH_RC4_128_SHA", NULL},
};
#define STRONG_COUNT COUNT_OF(strong_ciphers)
#define WEAK_COUNT COUNT_OF(weak_ciphers)

static void add_word(struct buf *list, char separator, const char *word)
{
    if (buf_len(list))
        buf_append_byte(list, (uint8_t)separator);
    buf_append_text(list, word);
}

/* Returns count if the table lacks the name. */
static size_t find_cipher(const struct cipher *table, size_t count, struct slice name)
{
    size_t i = 0;

    while (i < count && !slice_equal(name, slice_of_text(table[i].name)))
        i++;
    return i;
}

enum status tls_parse_ciphers(const char *names, struct buf *ret_list, struct buf *ret_weak, struct error *ret_error)
{
    bool is_named[WEAK_COUNT] = {false};

    for (struct slice rest = slice_of_text(names); rest.len;) {
        struct slice name = slice_trim(slice_cut_at(&rest, ','));
        size_t strong = find_cipher(strong_ciphers, STRONG_COUNT, name), weak = find_cipher(weak_ciphers, WEAK_COUNT, name);

        if (weak < WEAK_COUNT)
            is_named[weak] = true;
        else if (strong == STRONG_COUNT)
            return error_set(ret_error, ST_BAD_ARGUMENT, "unexpected TLS cipher suite \"%.*s\"", (int)name.len, (const char *)name.data);
        else if (*strong_ciphers[strong].openssl)
            add_word(ret_list, ':', strong_ciphers[strong].openssl);
    }
    for (size_t i = 0; i < WEAK_COUNT; i++) {
        if (is_named[i])
            add_word(ret_weak, ',', weak_ciphers[i].name);
        if (is_named[i] && weak_ciphers[i].openssl)
            add_word(ret_list, ':', weak_ciphers[i].openssl);
    }
    return ST_OK;
}

enum status tls_parse_version(const char *name, int *ret_version, struct error *ret_error)
{
    if (strcmp(name, "TLS1.2") == 0)
        *ret_version = TLS1_2_VERSION;
    else if (strcmp(name, "TLS1.3") == 0)
        *ret_version = TLS1_3_VERSION;
    else if (*name)
        return error_set(ret_error, ST_BAD_ARGUMENT, "unexpected TLS version \"%s\" (must be one of: TLS1.2, TLS1.3)", name);
    else
        *ret_version = 0;
    return ST_OK;
}
