/* SPDX-License-Identifier: Apache-2.0 */
/* Certificates are written in reverse order. The mount's comes last, because a signer takes the name and the role from it. */
#include "ctl/setup/machine/credentials.h"

#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/certs/convergence.h"
#include "net/tls/message.h"

#define LOCK_FILE CLIENT_DIR "/.certificates.lock"

const struct credential_files credential_files[KIND_COUNT] = {
    [KIND_MOUNT] = {MACHINE_MOUNT_CERT, MACHINE_MOUNT_KEY, CLIENT_DIR "/mount.key.new", MACHINE_ROOT},
    [KIND_MEMBER] = {MACHINE_MEMBER_CERT, MACHINE_MEMBER_KEY, CLIENT_DIR "/member.key.new", MACHINE_RAFTD},
    [KIND_ROOT] = {MACHINE_ROOT_CERT, MACHINE_ROOT_KEY, CLIENT_DIR "/root.key.new", MACHINE_ROOT},
};

/* In this order, a reader without the lock finds a key that is moving from MACHINE_NEXT_CA_KEY to MACHINE_CA_KEY. */
enum status credentials_load(struct credentials *c, struct error *ret_error)
{
    RETURN_IF_ERROR(machine_read(MACHINE_NEXT_CA_KEY, &c->next_ca.key, ret_error));
    RETURN_IF_ERROR(machine_read(MACHINE_CA_KEY, &c->ca.key, ret_error));
    RETURN_IF_ERROR(machine_read(MACHINE_CLIENT_CA, &c->ca.certificate, ret_error));
    RETURN_IF_ERROR(machine_read(MACHINE_CA, &c->member_cas, ret_error));
    for (size_t i = 0; i < KIND_COUNT; i++) {
        RETURN_IF_ERROR(machine_read(credential_files[i].key, &c->pairs[i].key, ret_error));
        RETURN_IF_ERROR(machine_read(credential_files[i].certificate, &c->pairs[i].certificate, ret_error));
    }
    buf_clear(&c->next_ca.certificate);
    buf_append_slice(&c->next_ca.certificate, bundle_find_for_key(buf_slice(&c->ca.certificate), buf_slice(&c->next_ca.key)));
    return ST_OK;
}

void credentials_fini(struct credentials *c)
{
    for (size_t i = 0; i < KIND_COUNT; i++)
        key_pair_fini(&c->pairs[i]);
    key_pair_fini(&c->ca);
    key_pair_fini(&c->next_ca);
    buf_fini(&c->member_cas);
}

bool credentials_read_identity(struct identity *ret_identity)
{
    CLEANUP(buf_fini) struct buf pem = {0};
    struct error ignored;

    return machine_read(MACHINE_MOUNT_CERT, &pem, &ignored) == ST_OK && identity_read(buf_slice(&pem), ret_identity);
}

enum status credentials_choose_sans(const struct host *host, struct buf *out, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf pem = {0};

    if (host->sans) {
        buf_append_text(out, host->sans);
        return ST_OK;
    }
    RETURN_IF_ERROR(machine_read(MACHINE_MEMBER_CERT, &pem, ret_error));
    identity_list_sans(buf_slice(&pem), out);
    return ST_OK;
}

void credentials_append_held_cas(const struct credentials *c, struct buf *bundle)
{
    bundle_add(bundle, bundle_find_for_key(buf_slice(&c->ca.certificate), buf_slice(&c->ca.key)));
    bundle_add(bundle, buf_slice(&c->next_ca.certificate));
}

static bool has_id(const struct buf *key, const char *id)
{
    char found[TLS_KEY_ID_BYTES];

    return tls_get_key_id(buf_slice(key), found) && strcmp(found, id) == 0;
}

struct slice credentials_find_ca_key(const struct credentials *c, const char *id)
{
    if (has_id(&c->ca.key, id))
        return buf_slice(&c->ca.key);
    return has_id(&c->next_ca.key, id) ? buf_slice(&c->next_ca.key) : slice_of(NULL, 0);
}

bool credentials_has_key(const struct credentials *c, const char *id)
{
    for (size_t i = 0; i < KIND_COUNT; i++)
        if (has_id(&c->pairs[i].key, id))
            return true;
    return false;
}

enum status credentials_lock(int *ret_fd, struct error *ret_error)
{
    return machine_wait_for_lock(LOCK_FILE, ret_fd, ret_error);
}

enum status credentials_lock_aloud(int *ret_fd, struct error *ret_error)
{
    return machine_wait_for_lock_aloud(LOCK_FILE, "waiting for a renewal of this machine's certificates to end", ret_fd, ret_error);
}

/* raftd reads the removed keys from the store, and they would only make invitations larger. */
static enum status update_bundle(const char *path, const Raftfs__SignerResponse *response, bool *has_changed, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf bundle = {0};
    bool differs;

    RETURN_IF_ERROR(machine_read(path, &bundle, ret_error));
    if (!buf_len(&bundle))
        return ST_OK;
    differs = convergence_set_cas(&bundle, response);
    if (strcmp(path, MACHINE_CLIENT_CA) == 0)
        differs |= convergence_set_removed_keys(&bundle, response);
    *has_changed |= differs;
    return differs ? machine_write(path, buf_slice(&bundle), MACHINE_PUBLIC, ret_error) : ST_OK;
}

static enum status install_trust(const struct credentials *c, const Raftfs__SignerResponse *response, bool *has_changed,
                                 struct error *ret_error)
{
    const Raftfs__Rotation *rotation = response->rotation;

    RETURN_IF_ERROR(update_bundle(MACHINE_CA, response, has_changed, ret_error));
    RETURN_IF_ERROR(update_bundle(MACHINE_CLIENT_CA, response, has_changed, ret_error)); /* second, because the machine reports this file */
    if (!rotation || rotation->phase < RAFTFS__ROTATION__PHASE__REISSUE || !has_id(&c->next_ca.key, rotation->id))
        return ST_OK;
    *has_changed = true;
    RETURN_IF_ERROR(machine_write(MACHINE_CA_KEY, buf_slice(&c->next_ca.key), MACHINE_ROOT, ret_error));
    return machine_remove(MACHINE_NEXT_CA_KEY, ret_error);
}

static enum status install_ca_key(const struct credentials *c, const char *path, ProtobufCBinaryData ciphertext, struct error *ret_error)
{
    CLEANUP(key_pair_fini) struct key_pair ca = {0};

    if (!tls_message_decrypt(buf_slice(&c->pairs[KIND_MOUNT].key), slice_of_field(ciphertext), &ca.key))
        return error_set(ret_error, ST_BAD_MESSAGE, "cannot decrypt the CA's key; install the members' release of raftfs");
    return machine_write(path, buf_slice(&ca.key), MACHINE_ROOT, ret_error);
}

enum status credentials_install(const struct credentials *c, const Raftfs__SignerResponse *response, bool *has_changed,
                                struct error *ret_error)
{
    INVARIANT(response->n_certificates <= KIND_COUNT);
    *has_changed |= response->ca_key.len || response->next_key.len || response->n_certificates;
    RETURN_IF_ERROR(install_trust(c, response, has_changed, ret_error));
    if (response->ca_key.len)
        RETURN_IF_ERROR(install_ca_key(c, MACHINE_CA_KEY, response->ca_key, ret_error));
    if (response->next_key.len)
        RETURN_IF_ERROR(install_ca_key(c, MACHINE_NEXT_CA_KEY, response->next_key, ret_error));
    for (size_t i = response->n_certificates; i--;)
        RETURN_IF_ERROR(
            machine_write(credential_files[i].certificate, slice_of_field(response->certificates[i]), MACHINE_PUBLIC, ret_error));
    return ST_OK;
}

static enum status certify(const struct key_pair *ca, const struct machine_terms *terms, enum certificate_kind kind,
                           struct error *ret_error)
{
    const struct credential_files *files = &credential_files[kind];
    char id[TLS_KEY_ID_BYTES];
    CLEANUP(key_pair_fini) struct key_pair pair = {0};

    RETURN_IF_ERROR(machine_read(files->key, &pair.key, ret_error));
    if (!tls_get_key_id(buf_slice(&pair.key), id)) {
        buf_clear(&pair.key);
        tls_make_key(&pair.key);
    }
    if (!identity_issue(terms, kind, buf_slice(&pair.key), buf_slice(&ca->certificate), buf_slice(&ca->key), &pair.certificate))
        return error_set(ret_error, ST_BAD_ARGUMENT, AUTHORITY_CANNOT_SIGN);
    /* This also corrects the owner and mode of a key that was copied here. */
    RETURN_IF_ERROR(machine_write(files->key, buf_slice(&pair.key), files->key_access, ret_error));
    return machine_write(files->certificate, buf_slice(&pair.certificate), MACHINE_PUBLIC, ret_error);
}

enum status credentials_certify_voter(const struct host *host, int64_t lifetime_s, struct error *ret_error)
{
    struct machine_terms terms = {host->name, host->address, ROLE_VOTER, lifetime_s, NULL};
    CLEANUP(key_pair_fini) struct key_pair ca = {0};
    CLEANUP(buf_fini) struct buf sans = {0};

    RETURN_IF_ERROR(authority_load(&ca, ret_error));
    RETURN_IF_ERROR(credentials_choose_sans(host, &sans, ret_error));
    terms.sans = buf_text(&sans);
    for (size_t i = KIND_COUNT; i--;)
        RETURN_IF_ERROR(certify(&ca, &terms, (enum certificate_kind)i, ret_error));
    return ST_OK;
}
