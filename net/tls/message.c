/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/message.h"

#include <openssl/cms.h>
#include <openssl/err.h>

#include "net/tls/file.h"

bool tls_message_sign(struct slice key, const char *purpose, struct slice message, struct buf *out)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    struct tls_file file = {0};
    size_t len = 0;
    bool ok;

    tls_file_parse(key, &file);
    ok = context && file.key && EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, file.key) == 1 &&
         EVP_DigestSignUpdate(context, purpose, strlen(purpose) + 1) == 1 &&
         EVP_DigestSignUpdate(context, message.data, message.len) == 1 && EVP_DigestSignFinal(context, NULL, &len) == 1 &&
         EVP_DigestSignFinal(context, buf_reserve(out, len), &len) == 1;
    if (ok)
        buf_commit(out, len);
    EVP_MD_CTX_free(context);
    tls_file_fini(&file);
    ERR_clear_error();
    return ok;
}

bool tls_message_verify(struct slice certificate, const char *purpose, struct slice message, struct slice signature)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    struct tls_file file = {0};
    EVP_PKEY *key;
    bool ok;

    tls_file_parse(certificate, &file);
    key = X509_get0_pubkey(sk_X509_value(file.certificates, 0));
    ok = context && key && signature.len && EVP_DigestVerifyInit(context, NULL, EVP_sha256(), NULL, key) == 1 &&
         EVP_DigestVerifyUpdate(context, purpose, strlen(purpose) + 1) == 1 &&
         EVP_DigestVerifyUpdate(context, message.data, message.len) == 1 &&
         EVP_DigestVerifyFinal(context, signature.data, signature.len) == 1;
    EVP_MD_CTX_free(context);
    tls_file_fini(&file);
    ERR_clear_error();
    return ok;
}

bool tls_message_encrypt(struct slice certificate, struct slice message, struct buf *out)
{
    BIO *plain = BIO_new_mem_buf(message.data, (int)message.len);
    CMS_ContentInfo *content = NULL;
    struct tls_file file = {0};
    uint8_t *der = NULL;
    int len;

    tls_file_parse(certificate, &file);
    if (plain && sk_X509_num(file.certificates) == 1) /* each certificate would be a recipient */
        content = CMS_encrypt(file.certificates, plain, EVP_aes_256_gcm(), CMS_BINARY);
    len = content ? i2d_CMS_ContentInfo(content, &der) : 0;
    if (len > 0)
        buf_append(out, der, (size_t)len);
    OPENSSL_free(der);
    CMS_ContentInfo_free(content);
    BIO_free(plain);
    tls_file_fini(&file);
    ERR_clear_error();
    return len > 0;
}

bool tls_message_decrypt(struct slice key, struct slice ciphertext, struct buf *out)
{
    CMS_ContentInfo *content = d2i_CMS_ContentInfo(NULL, &ciphertext.data, (long)ciphertext.len);
    BIO *plain = BIO_new(BIO_s_secmem());
    struct tls_file file = {0};
    char *data = NULL;
    long len = 0;

    tls_file_parse(key, &file);
    if (content && plain && file.key && CMS_decrypt(content, file.key, NULL, NULL, plain, CMS_BINARY) == 1)
        len = BIO_get_mem_data(plain, &data);
    if (len > 0)
        buf_append(out, data, (size_t)len);
    CMS_ContentInfo_free(content);
    BIO_free(plain);
    tls_file_fini(&file);
    ERR_clear_error();
    return len > 0;
}
