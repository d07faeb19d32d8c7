/* SPDX-License-Identifier: Apache-2.0 */
/* Debian's OpenSSL in a static program on any distribution. The linker's --wrap sends the library's calls here. */
#include <dlfcn.h>
#include <openssl/crypto.h>
#include <openssl/x509.h>
#include <unistd.h>

#include "common/array.h"
#include "common/invariant.h"

__typeof__(X509_get_default_cert_file) __real_X509_get_default_cert_file, __wrap_X509_get_default_cert_file;
__typeof__(dlopen) __wrap_dlopen;

/* The host's openssl.cnf is written for another OpenSSL, and can name providers, which are shared libraries. */
__attribute__((constructor)) static void ignore_host_configuration(void)
{
    INVARIANT(OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1);
}

/* A shared library of the host would bring a second, different glibc into the process. */
void *__wrap_dlopen(const char *file, int mode)
{
    (void)file;
    (void)mode;
    return NULL;
}

/* OpenSSL calls this unless SSL_CERT_FILE is set. */
const char *__wrap_X509_get_default_cert_file(void)
{
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Red Hat, Fedora, Amazon Linux */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/cert.pem",                                 /* LibreSSL */
    };

    for (size_t i = 0; i < COUNT_OF(bundles); i++)
        if (access(bundles[i], R_OK) == 0)
            return bundles[i];
    return __real_X509_get_default_cert_file();
}
