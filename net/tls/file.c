/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/file.h"

#include <errno.h>
#include <openssl/err.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/secret.h"
#include "net/tls/deny_list.h"
#include "net/tls/pem.h"

#define DER_SEQUENCE 0x30u

static bool ends_with(struct slice label, const char *word)
{
    size_t len = strlen(word);

    return label.len >= len && memcmp(label.data + label.len - len, word, len) == 0;
}

static bool add_certificate(struct tls_file *file, struct slice der)
{
    X509 *certificate = d2i_X509_AUX(NULL, &der.data, (long)der.len);

    INVARIANT(!certificate || sk_X509_push(file->certificates, certificate) > 0);
    return certificate != NULL;
}

/* Advances *der past the list. */
static bool add_list(struct tls_file *file, struct slice *der)
{
    const uint8_t *at = der->data;
    X509_CRL *list = d2i_X509_CRL(NULL, &at, (long)der->len);

    if (!list)
        return false;
    INVARIANT(sk_X509_CRL_push(file->lists, list) > 0);
    *der = slice_of(at, der->len - (size_t)(at - der->data));
    return true;
}

/* Returns false if the block is damaged. Blocks of other types, such as EC PARAMETERS, are skipped. */
static bool add_block(struct tls_file *file, const struct tls_pem_block *block)
{
    struct slice der = buf_slice(&block->der);

    if (block->is_damaged)
        return false;
    if (ends_with(block->label, "CERTIFICATE"))
        return add_certificate(file, der);
    if (ends_with(block->label, "CRL"))
        return add_list(file, &der) && !der.len;
    if (!ends_with(block->label, "PRIVATE KEY") || file->key)
        return true;
    if (block->is_encrypted)
        file->has_encrypted_key = true;
    else
        file->key = d2i_AutoPrivateKey(NULL, &der.data, (long)der.len);
    return block->is_encrypted || file->key;
}

/* A signed list is longer than 127 bytes, so its length has 1 to 4 bytes of its own. No text starts like that. */
static bool skip_to_der(struct slice *content)
{
    size_t at = 0;

    while (at < content->len && (content->data[at] == '\n' || content->data[at] == '\r'))
        at++;
    if (content->len - at < 2 || content->data[at] != DER_SEQUENCE || content->data[at + 1] < 0x81 || content->data[at + 1] > 0x84)
        return false;
    *content = slice_of(content->data + at, content->len - at);
    return true;
}

/* Text between blocks is a comment, unless it is binary (DER, UTF-16) or the rest of a list whose BEGIN line is damaged. */
static bool may_hide_list(struct slice skipped)
{
    static const char end[] = "\n-----END X509 CRL";

    return skipped.len && (memchr(skipped.data, 0, skipped.len) || memmem(skipped.data, skipped.len, end, sizeof end - 1));
}

/* Recognizes what secret stores and CI variables make of a PEM file. */
static const char *find_defect(struct slice content)
{
    static const char escaped_line_end[] = "-----\\";

    content = slice_trim(content);
    if (!content.len)
        return "the file is empty";
    if (slice_has_prefix(content, slice_of_text("LS0tLS1C")))
        return "the file is PEM in base64; decode it with base64 -d";
    if (memmem(content.data, content.len, escaped_line_end, sizeof escaped_line_end - 1))
        return "the file has \\n in place of its line ends; store the text without the escapes and quotes of JSON";
    if (slice_has_prefix(content, slice_of_text("\"-----")) || slice_has_prefix(content, slice_of_text("'-----")))
        return "the file's text is in quotes; remove them";
    return NULL;
}

void tls_file_parse(struct slice content, struct tls_file *ret_file)
{
    struct tls_file file = {.certificates = sk_X509_new_null(), .lists = sk_X509_CRL_new_null(), .defect = find_defect(content)};
    struct tls_pem_block block;

    INVARIANT(file.certificates && file.lists);
    tls_removed_keys_parse(content, &file.removed_keys);
    for (;;) {
        bool is_der = skip_to_der(&content);
        struct slice skipped = content;
        bool has_block;
        if (is_der && add_list(&file, &content))
            continue;
        file.damaged += is_der;
        has_block = tls_pem_next(&content, &block);
        if (has_block && block.label.len)
            skipped.len = (size_t)(block.label.data - skipped.data);
        file.may_hide_list |= may_hide_list(skipped) || (has_block && ends_with(block.label, "PKCS7"));
        if (!has_block)
            break;
        file.damaged += !add_block(&file, &block);
        tls_pem_block_fini(&block);
    }
    ERR_clear_error();
    *ret_file = file;
}

/* Returns NULL, or the reason for the failure. */
static const char *read_content(int fd, bool may_block, struct buf *ret_content)
{
    struct stat st;

    if (fstat(fd, &st) < 0)
        return strerror(errno);
    if (!may_block && !S_ISREG(st.st_mode))
        return "not a regular file";
    if (st.st_size > TLS_FILE_BYTES_MAX)
        return strerror(EFBIG);
    if (!file_read_with_stat(fd, &st, TLS_FILE_BYTES_MAX + 1, ret_content))
        return strerror(errno);
    return buf_len(ret_content) > TLS_FILE_BYTES_MAX ? strerror(EFBIG) : NULL;
}

enum status tls_file_read(const char *path, bool may_block, struct tls_file *ret_file, struct error *ret_error)
{
    int fd = file_open_configured(path, may_block);
    CLEANUP(secret_fini) struct buf content = {0};
    const char *why = fd < 0 ? strerror(errno) : read_content(fd, may_block, &content);

    if (fd >= 0)
        close(fd);
    if (!why)
        tls_file_parse(buf_slice(&content), ret_file);
    return why ? error_set(ret_error, ST_IO, "cannot read %s: %s", path, why) : ST_OK;
}

void tls_file_fini(struct tls_file *file)
{
    sk_X509_pop_free(file->certificates, X509_free);
    sk_X509_CRL_pop_free(file->lists, X509_CRL_free);
    EVP_PKEY_free(file->key);
    buf_fini(&file->removed_keys);
    *file = (struct tls_file){0};
}
