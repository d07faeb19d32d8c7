/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/machine/authority.h"

#include <stdio.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/secret.h"
#include "ctl/certs/convergence.h"
#include "proto/certificates.h"

#define CA_LIFETIME_S (36500 * DAY_S) /* a rotation needs every machine, so no expiry forces one */

void key_pair_fini(struct key_pair *pair)
{
    secret_fini(&pair->key);
    buf_fini(&pair->certificate);
}

static enum status read_ca(struct key_pair *ca, struct error *ret_error)
{
    RETURN_IF_ERROR(machine_read(MACHINE_CA, &ca->certificate, ret_error));
    return machine_read(MACHINE_CA_KEY, &ca->key, ret_error);
}

enum status authority_load(struct key_pair *ca, struct error *ret_error)
{
    RETURN_IF_ERROR(read_ca(ca, ret_error));
    if (!buf_len(&ca->key) || !buf_len(&ca->certificate))
        return error_set(ret_error, ST_NOT_FOUND,
                         "this machine does not have the cluster's CA (" MACHINE_CA_KEY "); run the command on a voting member that "
                         "raftctl init or raftctl join has set up, and that is not a tiebreaker");
    return authority_check_machine(buf_slice(&ca->certificate), ret_error);
}

enum status authority_check_held(struct error *ret_error)
{
    CLEANUP(key_pair_fini) struct key_pair ca = {0};

    return authority_load(&ca, ret_error);
}

bool authority_sign_successor(struct key_pair *ca, struct slice predecessor)
{
    const struct lineage lineage = lineage_of(predecessor);
    const char *host = lineage.name;
    char id[TLS_KEY_ID_BYTES], name[sizeof CERT_CA_NAME_BEGIN + TLS_KEY_ID_BYTES];

    if (!tls_get_key_id(buf_slice(&ca->key), id))
        return false;
    snprintf(name, sizeof name, CERT_CA_NAME_BEGIN "%s", id);
    return tls_issue_ca(
        &(struct tls_subject){
            .common_name = name, .hosts = &host, .host_count = 1, .key = buf_slice(&ca->key), .lifetime_s = CA_LIFETIME_S},
        &ca->certificate);
}

bool authority_self_sign(struct key_pair *ca)
{
    return authority_sign_successor(ca, buf_slice(&ca->key));
}

enum status authority_load_or_create(struct key_pair *ca, struct error *ret_error)
{
    char id[TLS_KEY_ID_BYTES];

    RETURN_IF_ERROR(read_ca(ca, ret_error));
    if (!buf_len(&ca->key)) {
        tls_make_key(&ca->key);
        buf_clear(&ca->certificate);
    }
    if (!tls_get_key_id(buf_slice(&ca->key), id))
        return error_set(ret_error, ST_BAD_ARGUMENT, MACHINE_CA_KEY ": not a private key in PEM; copy the file from another member");
    if (!buf_len(&ca->certificate) && !authority_self_sign(ca))
        return error_set(ret_error, ST_BAD_ARGUMENT, MACHINE_CA_KEY ": cannot sign with this key; move the file away");
    return authority_check_machine(buf_slice(&ca->certificate), ret_error);
}

char **authority_list_others(struct slice bundle, const char *id, struct arena *arena, size_t *ret_count)
{
    CLEANUP(buf_fini) struct buf related = {0};

    convergence_select_cas(bundle, bundle_find(bundle, id), &related);
    bundle_remove(&related, id);
    return bundle_list_ids(buf_slice(&related), arena, ret_count);
}

enum status authority_check_machine(struct slice certificate, struct error *ret_error)
{
    static const char *const paths[] = {MACHINE_CA, MACHINE_CA_KEY, MACHINE_CLIENT_CA};
    char id[TLS_KEY_ID_BYTES];
    CLEANUP(buf_fini) struct buf content = {0};

    if (!tls_get_key_id(certificate, id))
        return error_set(ret_error, ST_BAD_ARGUMENT, MACHINE_CA ": not a certificate in PEM; copy the file from another member");
    for (size_t i = 0; i < COUNT_OF(paths); i++) {
        RETURN_IF_ERROR(machine_read(paths[i], &content, ret_error));
        if (buf_len(&content) && !bundle_find_for_key(certificate, buf_slice(&content)).len &&
            !bundle_overlaps(certificate, buf_slice(&content)))
            return error_set(ret_error, ST_BAD_ARGUMENT,
                             "%s belongs to another cluster or to a replaced CA, or is damaged; if this machine has left that cluster, "
                             "unmount /mnt/raftfs, and move " MACHINE_SERVER_DIR " and " CLIENT_DIR " away",
                             paths[i]);
    }
    return ST_OK;
}

/* An existing file is kept, because the operator may have added CAs or revocation lists to it. */
static enum status write_if_missing(const char *path, struct slice content, enum machine_access mode, struct error *ret_error)
{
    return access(path, F_OK) == 0 ? ST_OK : machine_write(path, content, mode, ret_error);
}

enum status authority_install(struct slice certificate, struct slice key, bool is_member, struct error *ret_error)
{
    if (key.len)
        RETURN_IF_ERROR(write_if_missing(MACHINE_CA_KEY, key, MACHINE_ROOT, ret_error));
    if (is_member)
        RETURN_IF_ERROR(write_if_missing(MACHINE_CA, certificate, MACHINE_PUBLIC, ret_error));
    return write_if_missing(MACHINE_CLIENT_CA, certificate, MACHINE_PUBLIC, ret_error);
}
