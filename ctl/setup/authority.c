/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/authority.h"

#include <stdio.h>
#include <unistd.h>

#include "ctl/setup/machine.h"

#define CA_DAYS 36500 /* replacing the CA would take a change on every machine at once, so it never expires in practice */

void key_pair_fini(struct key_pair *pair)
{
    if (pair->key.data)
        explicit_bzero(pair->key.data, pair->key.cap);
    buf_fini(&pair->key);
    buf_fini(&pair->certificate);
}

static enum status read_ca(struct key_pair *ca, struct error *ret_error)
{
    enum status st = machine_read(MACHINE_CA, &ca->certificate, ret_error);

    return st == ST_OK ? machine_read(MACHINE_CA_KEY, &ca->key, ret_error) : st;
}

enum status authority_load(struct key_pair *ca, struct error *ret_error)
{
    enum status st = read_ca(ca, ret_error);

    if (st != ST_OK)
        return st;
    if (!buf_len(&ca->key) || !buf_len(&ca->certificate))
        return error_set(ret_error, ST_NOT_FOUND,
                         "this machine does not have the cluster's CA (" MACHINE_CA_KEY "); run the command on a voting member that "
                         "raftctl init or raftctl join has set up");
    return authority_check_machine(buf_slice(&ca->certificate), ret_error);
}

enum status authority_load_or_create(struct key_pair *ca, struct error *ret_error)
{
    char id[TLS_KEY_ID_BYTES], name[sizeof "raftfs CA " + TLS_KEY_ID_BYTES];
    enum status st = read_ca(ca, ret_error);

    if (st != ST_OK)
        return st;
    if (!buf_len(&ca->key)) {
        tls_make_key(&ca->key);
        buf_clear(&ca->certificate);
    }
    if (!tls_get_key_id(buf_slice(&ca->key), id))
        return error_set(ret_error, ST_BAD_ARGUMENT, MACHINE_CA_KEY ": not a private key in PEM; copy the file from another member");
    snprintf(name, sizeof name, "raftfs CA %s", id);
    if (!buf_len(&ca->certificate) &&
        !tls_issue_ca(&(struct tls_subject){.common_name = name, .key = buf_slice(&ca->key), .days = CA_DAYS}, &ca->certificate))
        return error_set(ret_error, ST_BAD_ARGUMENT, MACHINE_CA_KEY ": cannot sign with this key; move the file away");
    return authority_check_machine(buf_slice(&ca->certificate), ret_error);
}

enum status authority_check_machine(struct slice certificate, struct error *ret_error)
{
    static const char *const paths[] = {MACHINE_CA, MACHINE_CA_KEY, MACHINE_CLIENT_CA};
    char wanted[TLS_KEY_ID_BYTES], found[TLS_KEY_ID_BYTES];
    struct buf content = {0};
    enum status st = ST_OK;

    if (!tls_get_key_id(certificate, wanted))
        return error_set(ret_error, ST_BAD_ARGUMENT, MACHINE_CA ": not a certificate in PEM; copy the file from another member");
    for (size_t i = 0; st == ST_OK && i < sizeof paths / sizeof *paths; i++) {
        st = machine_read(paths[i], &content, ret_error);
        if (st == ST_OK && buf_len(&content) && (!tls_get_key_id(buf_slice(&content), found) || strcmp(found, wanted) != 0))
            st = error_set(ret_error, ST_BAD_ARGUMENT,
                           "%s belongs to another cluster or is damaged; if this machine has left that cluster, move " MACHINE_SERVER_DIR
                           " and " CLIENT_DIR " away",
                           paths[i]);
    }
    buf_fini(&content);
    return st;
}

/* An existing file is kept, because the operator may have added CAs or revocation lists to it. */
static enum status write_if_missing(const char *path, struct slice content, enum machine_access mode, struct error *ret_error)
{
    return access(path, F_OK) == 0 ? ST_OK : machine_write(path, content, mode, ret_error);
}

enum status authority_install(struct slice certificate, struct slice key, bool is_member, struct error *ret_error)
{
    enum status st = key.len ? write_if_missing(MACHINE_CA_KEY, key, MACHINE_ROOT, ret_error) : ST_OK;

    if (st == ST_OK && is_member)
        st = write_if_missing(MACHINE_CA, certificate, MACHINE_PUBLIC, ret_error);
    return st == ST_OK ? write_if_missing(MACHINE_CLIENT_CA, certificate, MACHINE_PUBLIC, ret_error) : st;
}

enum status authority_issue(const struct key_pair *ca, const char *user, const char *address, int days, struct key_pair *pair,
                            struct error *ret_error)
{
    const char *hosts[] = {address, "127.0.0.1", "localhost"};
    struct tls_subject subject = {.common_name = address ? AUTHORITY_MEMBER_NAME : user,
                                  .hosts = hosts,
                                  .host_count = address ? sizeof hosts / sizeof *hosts : 0,
                                  .days = days};

    if (!buf_len(&pair->key))
        tls_make_key(&pair->key);
    subject.key = buf_slice(&pair->key);
    if (!tls_issue(&subject, buf_slice(&ca->certificate), buf_slice(&ca->key), &pair->certificate))
        return error_set(ret_error, ST_BAD_ARGUMENT, "cannot issue a certificate for \"%s\"; a name is 1 to 64 characters of UTF-8",
                         subject.common_name);
    return ST_OK;
}

struct installed_pair {
    const char *user, *address;
    const char *certificate_path, *key_path;
    enum machine_access key_access;
};

static enum status certify(const struct key_pair *ca, const struct installed_pair *p, int days, struct error *ret_error)
{
    char id[TLS_KEY_ID_BYTES];
    struct key_pair pair = {0};
    enum status st = machine_read(p->key_path, &pair.key, ret_error);

    if (!tls_get_key_id(buf_slice(&pair.key), id))
        buf_clear(&pair.key);
    if (st == ST_OK)
        st = authority_issue(ca, p->user, p->address, days, &pair, ret_error);
    if (st == ST_OK)
        st = machine_write(p->key_path, buf_slice(&pair.key), p->key_access, ret_error);
    if (st == ST_OK)
        st = machine_write(p->certificate_path, buf_slice(&pair.certificate), MACHINE_PUBLIC, ret_error);
    key_pair_fini(&pair);
    return st;
}

enum status authority_certify_voter(const struct key_pair *ca, const struct host *host, int days, struct error *ret_error)
{
    const struct installed_pair pairs[] = {
        {NULL, host->address, MACHINE_MEMBER_CERT, MACHINE_MEMBER_KEY, MACHINE_RAFTD},
        {host->user, NULL, MACHINE_MOUNT_CERT, MACHINE_MOUNT_KEY, MACHINE_ROOT},
        {"root", NULL, MACHINE_ROOT_CERT, MACHINE_ROOT_KEY, MACHINE_ROOT},
    };
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < sizeof pairs / sizeof *pairs; i++)
        st = certify(ca, &pairs[i], days, ret_error);
    return st;
}
