/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/deny_list.h"

#include <inttypes.h>
#include <openssl/x509.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/codec.h"
#include "common/mem.h"
#include "net/tls/digest.h"

struct tls_deny_list {
    pthread_mutex_t lock;
    struct buf ids; /* an array of uint64_t */
};

struct tls_deny_list *tls_deny_list_new(void)
{
    struct tls_deny_list *l = mem_zero(sizeof *l);

    INVARIANT(pthread_mutex_init(&l->lock, NULL) == 0);
    return l;
}

void tls_deny_list_free(struct tls_deny_list *l)
{
    if (!l)
        return;
    pthread_mutex_destroy(&l->lock);
    buf_fini(&l->ids);
    free(l);
}

bool tls_deny_list_set(struct tls_deny_list *l, const uint64_t *ids, size_t count)
{
    struct slice content = slice_of(ids, count * sizeof *ids);
    bool has_changed;

    pthread_mutex_lock(&l->lock);
    has_changed = !slice_equal(buf_slice(&l->ids), content);
    buf_clear(&l->ids);
    buf_append_slice(&l->ids, content);
    pthread_mutex_unlock(&l->lock);
    return has_changed;
}

static uint64_t key_id_of(const X509 *certificate)
{
    uint8_t digest[DIGEST_SHA256_BYTES], *der = NULL;
    int len = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), &der);

    digest_sha256(slice_of(der, len > 0 ? (size_t)len : 0), digest);
    OPENSSL_free(der);
    return get_be64(digest);
}

static int compare_ids(const void *left, const void *right)
{
    uint64_t l = *(const uint64_t *)left, r = *(const uint64_t *)right;

    return (l > r) - (l < r);
}

bool tls_deny_list_has(struct tls_deny_list *l, const X509 *certificate)
{
    uint64_t id;
    bool has;

    if (!l)
        return false;
    id = key_id_of(certificate);
    pthread_mutex_lock(&l->lock);
    has = buf_len(&l->ids) && bsearch(&id, l->ids.data, buf_len(&l->ids) / sizeof id, sizeof id, compare_ids);
    pthread_mutex_unlock(&l->lock);
    return has;
}

/* ---- the removed keys of a CA file ---- */

struct slice tls_removed_key_of(struct slice line)
{
    line = slice_trim(line);
    return slice_strip_prefix(&line, slice_of_text(TLS_REMOVED_KEY_BEGIN)) && line.len == TLS_KEY_ID_DIGITS ? line : slice_of(NULL, 0);
}

void tls_removed_keys_parse(struct slice text, struct buf *ids)
{
    while (text.len)
        buf_append_slice(ids, tls_removed_key_of(slice_cut_at(&text, '\n')));
}

bool tls_removed_keys_have(struct slice ids, const X509 *certificate)
{
    char id[TLS_KEY_ID_DIGITS + 1];

    if (!ids.len)
        return false;
    snprintf(id, sizeof id, "%016" PRIx64, key_id_of(certificate));
    for (; ids.len >= TLS_KEY_ID_DIGITS; ids = slice_behind(ids, TLS_KEY_ID_DIGITS))
        if (slice_has_prefix(ids, slice_of_text(id)))
            return true;
    return false;
}
