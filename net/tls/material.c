/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/material.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/units.h"
#include "net/tls/chain.h"
#include "net/tls/revoked.h"

#define NEVER INT64_MAX
#define DAMAGED "the file has a truncated or corrupt block"

/* One attempt to read a part. */
struct attempt {
    struct tls_material *m;
    enum tls_part part;
    bool is_renewal;
    int64_t now_s;
    int64_t retry_s;
    struct tls_file file;
    struct error error;
};

PRINTF_LIKE(2, 3) static void report(const struct tls_material *m, const char *format, ...)
{
    struct error error;
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(error.text, sizeof error.text, format, arguments);
    va_end(arguments);
    if (m->options->problem_fn)
        m->options->problem_fn(m->options->arg, error.text);
}

/* Returns NULL if the part has no such file. */
static const char *path_of(const struct tls_material *m, enum tls_part part, unsigned index)
{
    const struct tls_options *o = m->options;
    const char *paths[TLS_PART_COUNT][2] = {{o->cert_file, o->key_file}, {o->ca_file}};

    for (unsigned i = 0; i < o->crl_file_count; i++)
        paths[TLS_LISTS + i][0] = o->crl_files[i];
    return paths[part][index] && *paths[part][index] ? paths[part][index] : NULL;
}

static int64_t not_before(const X509 *certificate)
{
    return tls_time_s(X509_get0_notBefore(certificate));
}

static const char *explain_missing_block(const struct tls_file *file, const char *otherwise)
{
    if (file->defect)
        return file->defect;
    return file->damaged ? DAMAGED : otherwise;
}

/* etcd skips damaged blocks, so they do not stop the start. In a renewal, a new one means that the file is still being written. */
static enum status read_certificates(struct attempt *a, enum tls_part part, const char *what)
{
    const char *path = path_of(a->m, part, 0);
    enum status st = tls_file_read(path, !a->is_renewal, &a->file, &a->error);
    bool is_empty = sk_X509_num(a->file.certificates) < 1;

    if (st != ST_OK)
        return st;
    if (is_empty && (a->file.key || a->file.has_encrypted_key) && !a->file.damaged)
        return error_set(&a->error, ST_BAD_ARGUMENT,
                         "%s: no usable %s: the file contains only a private key; check whether the certificate and key files are swapped",
                         path, what);
    if (is_empty || (a->is_renewal && a->file.damaged > a->m->parts[part].damaged))
        return error_set(&a->error, ST_BAD_ARGUMENT, "%s: no usable %s: %s", path, what,
                         explain_missing_block(&a->file, "the file has no PEM block of type CERTIFICATE"));
    if (a->file.damaged)
        report(a->m, "%s: " DAMAGED ", which is skipped", path);
    return ST_OK;
}

/* ---- the pair ---- */

static enum status read_key(struct attempt *a)
{
    const char *path = path_of(a->m, TLS_PAIR, 1);
    CLEANUP(tls_file_fini) struct tls_file file = {0};

    RETURN_IF_ERROR(tls_file_read(path, !a->is_renewal, &file, &a->error));
    if (!file.key && file.has_encrypted_key)
        return error_set(&a->error, ST_BAD_ARGUMENT, "%s: the private key is encrypted: remove its passphrase with `openssl pkey`", path);
    if (!file.key && !file.damaged && sk_X509_num(file.certificates) > 0)
        return error_set(&a->error, ST_BAD_ARGUMENT,
                         "%s: no usable private key: the file contains only certificates; give the key file instead", path);
    if (!file.key)
        return error_set(&a->error, ST_BAD_ARGUMENT, "%s: no usable private key: %s", path,
                         explain_missing_block(&file, "the file has no PEM block of type PRIVATE KEY"));
    if (X509_check_private_key(sk_X509_value(a->file.certificates, 0), file.key) != 1)
        return error_set(&a->error, ST_BAD_ARGUMENT,
                         "%s: the private key does not match the certificate in %s; use the key that the certificate was issued for", path,
                         path_of(a->m, TLS_PAIR, 0));
    EVP_PKEY_free(a->file.key);
    a->file.key = TAKE(file.key);
    return ST_OK;
}

/* Returns the time from which the leaf and the intermediate CAs that lead from it are valid. */
static int64_t chain_not_before(const STACK_OF(X509) * chain)
{
    X509 *last = sk_X509_value(chain, 0);
    int64_t begin_s = not_before(last);

    for (int depth = 1; last && depth < sk_X509_num(chain); depth++) {
        X509 *earliest = NULL;
        for (int i = 1; i < sk_X509_num(chain); i++) {
            X509 *ca = sk_X509_value(chain, i);
            if ((!earliest || not_before(ca) < not_before(earliest)) && tls_is_issued_by(last, ca))
                earliest = ca;
        }
        if (earliest && not_before(earliest) > begin_s)
            begin_s = not_before(earliest);
        last = earliest;
    }
    return begin_s;
}

static enum status check_dates(struct attempt *a)
{
    const char *path = path_of(a->m, TLS_PAIR, 0);
    int64_t begin_s = chain_not_before(a->file.certificates);
    int64_t end_s = tls_time_s(X509_get0_notAfter(sk_X509_value(a->file.certificates, 0)));

    if (a->now_s > end_s)
        return error_set(&a->error, ST_BAD_ARGUMENT, "%s: the certificate expired on %s: renew it", path, units_format_utc(end_s).text);
    if (a->now_s >= begin_s)
        return ST_OK;
    a->retry_s = begin_s;
    return error_set(&a->error, ST_BAD_ARGUMENT,
                     "%s: the certificate is not valid before %s by this machine's clock, and takes effect then", path,
                     units_format_utc(begin_s).text);
}

static enum status check_renewed_pair(struct attempt *a)
{
    const struct tls_material *m = a->m;
    const char *path = path_of(m, TLS_PAIR, 0);
    bool is_server = m->options->is_server;

    if (!tls_allows_role(sk_X509_value(a->file.certificates, 0), is_server) &&
        tls_allows_role(sk_X509_value(m->parts[TLS_PAIR].certificates, 0), is_server))
        return error_set(&a->error, ST_BAD_ARGUMENT, "%s: the certificate lacks the extended key usage %s: issue one that has it", path,
                         is_server ? "serverAuth" : "clientAuth");
    if (!m->can_handshake_fn(m->arg, &a->file))
        return error_set(&a->error, ST_BAD_ARGUMENT,
                         "%s: a test handshake with the certificate failed: use a key type that the TLS versions and cipher suites allow",
                         path);
    return check_dates(a);
}

static enum status read_pair(struct attempt *a)
{
    enum status st;

    RETURN_IF_ERROR(read_certificates(a, TLS_PAIR, "certificate"));
    RETURN_IF_ERROR(read_key(a));
    if (a->is_renewal)
        return check_renewed_pair(a);
    st = check_dates(a);
    if (st == ST_OK || a->m->options->needs_valid_dates)
        return st;
    report(a->m, "%s", a->error.text); /* as in etcd, the other side decides: its clock may differ, or it may not verify at all */
    return ST_OK;
}

/* ---- the CAs ---- */

/* A CA that was renewed with its key is the same CA, so its previous certificate bridges the time until the new one is valid. */
static void keep_predecessors(struct attempt *a)
{
    const STACK_OF(X509) *previous = a->m->parts[TLS_CAS].certificates;

    for (int i = 0, count = sk_X509_num(a->file.certificates); i < count; i++) {
        const X509 *ca = sk_X509_value(a->file.certificates, i);
        for (int k = 0; not_before(ca) > a->now_s && k < sk_X509_num(previous); k++) {
            X509 *old = sk_X509_value(previous, k);
            if (X509_subject_name_cmp(old, ca) != 0 || X509_PUBKEY_eq(X509_get_X509_PUBKEY(old), X509_get_X509_PUBKEY(ca)) != 1)
                continue;
            INVARIANT(X509_add_cert(a->file.certificates, old, X509_ADD_FLAG_UP_REF | X509_ADD_FLAG_NO_DUP) == 1);
            a->retry_s = not_before(ca) < a->retry_s ? not_before(ca) : a->retry_s;
        }
    }
}

static enum status read_cas(struct attempt *a)
{
    const char *path = path_of(a->m, TLS_CAS, 0);
    enum status st = read_certificates(a, TLS_CAS, "CA certificate");

    if (st != ST_OK || !a->is_renewal)
        return st;
    keep_predecessors(a);
    for (int i = 0; i < sk_X509_num(a->file.certificates); i++)
        if (tls_is_valid_at(sk_X509_value(a->file.certificates, i), a->now_s))
            return ST_OK;
    for (int i = 0; i < sk_X509_num(a->file.certificates); i++) {
        int64_t begin_s = not_before(sk_X509_value(a->file.certificates, i));
        if (begin_s > a->now_s && begin_s < a->retry_s)
            a->retry_s = begin_s;
    }
    if (a->retry_s == NEVER)
        return error_set(&a->error, ST_BAD_ARGUMENT, "%s: every CA certificate in it has expired: renew them", path);
    return error_set(&a->error, ST_BAD_ARGUMENT, "%s: its CAs are not valid before %s by this machine's clock, and take effect then", path,
                     units_format_utc(a->retry_s).text);
}

/* ---- the revocation lists ---- */

static void keep_previous_lists(struct attempt *a)
{
    const STACK_OF(X509_CRL) *previous = a->m->parts[a->part].lists;

    for (int i = 0; i < sk_X509_CRL_num(previous); i++) {
        X509_CRL *old = sk_X509_CRL_value(previous, i);
        bool is_there = false;
        for (int k = 0; k < sk_X509_CRL_num(a->file.lists); k++)
            is_there |= X509_CRL_match(old, sk_X509_CRL_value(a->file.lists, k)) == 0;
        if (!is_there)
            INVARIANT(X509_CRL_up_ref(old) == 1 && sk_X509_CRL_push(a->file.lists, old) > 0);
    }
}

/* A damaged block may have been a list. So it stops the start, and a renewal that has one can only add revocations. */
static enum status read_lists(struct attempt *a)
{
    const char *path = path_of(a->m, a->part, 0);

    RETURN_IF_ERROR(tls_file_read(path, !a->is_renewal, &a->file, &a->error));
    if (sk_X509_CRL_num(a->file.lists) < 1)
        return error_set(&a->error, ST_BAD_ARGUMENT, "%s: no revocation list: %s", path,
                         a->file.damaged ? DAMAGED : "it is neither DER nor PEM of type X509 CRL");
    if (!a->file.damaged)
        return ST_OK;
    if (!a->m->parts[a->part].lists)
        return error_set(&a->error, ST_BAD_ARGUMENT, "%s: " DAMAGED ", so revocations may be missing: replace the file", path);
    keep_previous_lists(a);
    report(a->m, "%s: " DAMAGED ": replace the file; its other revocation lists apply, and so do the previous ones", path);
    return ST_OK;
}

static void report_list(const struct tls_material *m, enum tls_part part, const X509_CRL *list, const char *flaw)
{
    char issuer[256] = "";

    (void)X509_NAME_oneline(X509_CRL_get_issuer(list), issuer, sizeof issuer); /* escapes control characters */
    report(m, "%s: the revocation list of %s %s", path_of(m, part, 0), issuer, flaw);
}

static void report_expired_lists(struct tls_material *m, int64_t now_s)
{
    for (enum tls_part part = TLS_CAS; part < TLS_PART_COUNT && now_s != m->lists_checked_s; part++)
        for (int i = 0; i < sk_X509_CRL_num(m->parts[part].lists); i++) {
            const X509_CRL *list = sk_X509_CRL_value(m->parts[part].lists, i);
            int64_t end_s = X509_CRL_get0_nextUpdate(list) ? tls_time_s(X509_CRL_get0_nextUpdate(list)) : NEVER;
            if (m->lists_checked_s <= end_s && end_s < now_s)
                report_list(m, part, list,
                            "is past its next update: its entries apply, but later revocations are unknown; install a new list");
        }
    m->lists_checked_s = now_s;
}

static void rebuild_revoked(struct tls_material *m)
{
    STACK_OF(X509_CRL) *lists = sk_X509_CRL_new_null();

    INVARIANT(lists != NULL);
    for (enum tls_part part = TLS_LISTS; part < TLS_PART_COUNT; part++)
        for (int i = 0; i < sk_X509_CRL_num(m->parts[part].lists); i++)
            INVARIANT(sk_X509_CRL_push(lists, sk_X509_CRL_value(m->parts[part].lists, i)) > 0);
    tls_revoked_unref(m->revoked);
    m->revoked = tls_revoked_new(lists, m->parts[TLS_CAS].lists, m->parts[TLS_CAS].certificates);
    sk_X509_CRL_free(lists);
    m->lists_checked_s = INT64_MIN;
    for (enum tls_part part = TLS_CAS; part < TLS_PART_COUNT; part++)
        for (int i = 0; i < sk_X509_CRL_num(m->parts[part].lists); i++) {
            X509_CRL *list = sk_X509_CRL_value(m->parts[part].lists, i);
            const char *flaw = tls_revoked_find_flaw(m->revoked, list);
            if (flaw)
                report_list(m, part, list, flaw);
        }
}

/* ---- all parts ---- */

/* Returns true if a file of the part has changed since the last call. A pipe has no versions: it can be read only once. */
static bool update_versions(struct tls_material *m, enum tls_part part)
{
    struct tls_file_version now[2];
    bool has_changed;

    memset(now, 0, sizeof now); /* also the padding */
    for (unsigned i = 0; i < 2; i++) {
        struct stat st;
        if (path_of(m, part, i) && stat(path_of(m, part, i), &st) == 0 && !S_ISFIFO(st.st_mode))
            now[i] = (struct tls_file_version){st.st_dev, st.st_ino, st.st_size, st.st_mtim, st.st_ctim};
    }
    has_changed = memcmp(now, m->sources[part].versions, sizeof now) != 0;
    memcpy(m->sources[part].versions, now, sizeof now);
    return has_changed;
}

static void report_warnings(const struct tls_material *m, enum tls_part part, const struct tls_file *file)
{
    const char *path = path_of(m, part, 0);

    if (part != TLS_PAIR && file->may_hide_list && !file->damaged)
        report(m, "%s: it has data that is skipped and may be a revocation list: convert each list to PEM of type X509 CRL", path);
    /* OpenSSL has no option to ignore this key usage in TLS 1.2. */
    if (part == TLS_PAIR && m->options->is_server && EVP_PKEY_is_a(file->key, "EC") &&
        !(X509_get_key_usage(sk_X509_value(file->certificates, 0)) & KU_DIGITAL_SIGNATURE))
        report(m, "%s: the certificate works with TLS 1.3 only: for TLS 1.2, issue one with the key usage digitalSignature", path);
}

static enum status load_part(struct tls_material *m, enum tls_part part, bool is_renewal, int64_t now_s, struct error *ret_error)
{
    static enum status (*const read_fns[])(struct attempt * a) = {read_pair, read_cas, read_lists};
    struct attempt a = {.m = m, .part = part, .is_renewal = is_renewal, .now_s = now_s, .retry_s = NEVER};
    enum status st = path_of(m, part, 0) ? read_fns[MIN(part, TLS_LISTS)](&a) : ST_OK;

    ERR_clear_error();
    m->sources[part].retry_s = is_renewal ? a.retry_s : NEVER;
    m->sources[part].rejected_s = st == ST_OK ? INT64_MIN : now_s;
    m->sources[part].is_unreadable = st == ST_IO;
    if (st != ST_OK) {
        tls_file_fini(&a.file);
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s", a.error.text);
    }
    report_warnings(m, part, &a.file);
    tls_file_fini(&m->parts[part]);
    m->parts[part] = a.file;
    return ST_OK;
}

bool tls_material_awaits_lists(const struct tls_material *m)
{
    for (enum tls_part part = TLS_LISTS; m->options->requires_certificate && part < TLS_PART_COUNT; part++)
        if (!m->parts[part].lists && path_of(m, part, 0))
            return true;
    return false;
}

static const char *effect_of_failure(const struct tls_material *m, enum tls_part part)
{
    if (m->parts[part].lists)
        return "the previous version stays in use";
    return tls_material_awaits_lists(m) ? "all certificates are rejected until the file is usable" : "none of its revocations apply";
}

enum status tls_material_load(struct tls_material *m, struct error *ret_error)
{
    const char *cert = path_of(m, TLS_PAIR, 0), *key = path_of(m, TLS_PAIR, 1);
    int64_t now_s = clock_wall_ns() / NS_PER_S;
    struct error error;
    struct stat st;

    if ((cert || key || m->options->is_server) && (!cert || !key))
        return error_set(ret_error, ST_BAD_ARGUMENT, "KeyFile and CertFile must both be present[key: %s, cert: %s]", key ? key : "",
                         cert ? cert : "");
    for (enum tls_part part = TLS_PAIR; part < TLS_PART_COUNT; part++) {
        (void)update_versions(m, part);
        if (load_part(m, part, false, now_s, &error) == ST_OK)
            continue;
        /* etcd reads the revocation file only when a certificate arrives, so the file may appear after the start. */
        if (part < TLS_LISTS || (m->options->requires_certificate && !m->sources[part].is_unreadable))
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s", error.text);
        report(m, "%s; %s", error.text, effect_of_failure(m, part));
    }
    if (key && stat(key, &st) == 0 && st.st_mode & (S_IROTH | S_IWOTH))
        report(m, "%s: every user of this machine can read or replace the key: run chmod 600 on it", key);
    rebuild_revoked(m);
    report_expired_lists(m, now_s);
    return ST_OK;
}

static bool refresh_part(struct tls_material *m, enum tls_part part, int64_t now_s)
{
    const struct tls_source *source = &m->sources[part];
    bool has_changed = update_versions(m, part), was_unreadable = source->is_unreadable;
    struct error error;

    if (!has_changed && !was_unreadable && source->rejected_s <= now_s && now_s < source->retry_s)
        return false;
    if (load_part(m, part, true, now_s, &error) == ST_OK)
        return true;
    if (has_changed || !was_unreadable || !source->is_unreadable)
        report(m, "%s; %s", error.text, effect_of_failure(m, part));
    return false;
}

bool tls_material_refresh(struct tls_material *m)
{
    int64_t now_s = clock_wall_ns() / NS_PER_S;
    bool has_new_pair = refresh_part(m, TLS_PAIR, now_s), has_new_cas = refresh_part(m, TLS_CAS, now_s);
    bool has_new_lists = false;

    for (enum tls_part part = TLS_LISTS; part < TLS_PART_COUNT; part++)
        has_new_lists |= refresh_part(m, part, now_s);
    if (has_new_cas || has_new_lists)
        rebuild_revoked(m);
    report_expired_lists(m, now_s);
    return has_new_pair || has_new_cas || has_new_lists;
}

bool tls_material_refresh_cas(struct tls_material *m)
{
    if (!refresh_part(m, TLS_CAS, clock_wall_ns() / NS_PER_S))
        return false;
    rebuild_revoked(m);
    return true;
}

void tls_material_fini(struct tls_material *m)
{
    for (enum tls_part part = TLS_PAIR; part < TLS_PART_COUNT; part++)
        tls_file_fini(&m->parts[part]);
    tls_revoked_unref(m->revoked);
    m->revoked = NULL;
}
