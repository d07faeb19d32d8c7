/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/issuing/enroll.h"

#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/issuing/signer_call.h"

struct enrollment {
    const Raftfs__Invitation *invitation;
    const struct host *host;
    const struct local_member *local;
    int64_t timeout_ns;
    enum machine_role role;
    struct credentials own;
    struct arena arena;
    const Raftfs__SignerResponse *response;
};

static enum status install_ca(const struct enrollment *e, struct error *ret_error)
{
    bool is_member = e->role != ROLE_MOUNT_ONLY;

    /* This comes first, so that raftctl init never finds the CA of this cluster on a machine that seems unused. */
    if (is_member && !e->local->has_data && (e->local->is_founding || !local_member_is(e->local, e->host)))
        RETURN_IF_ERROR(
            member_config_write(&(struct member_config){.host = e->host, .is_tiebreaker = e->role == ROLE_TIEBREAKER}, ret_error));
    return authority_install(slice_of_text(e->invitation->ca_certificate), slice_of_text(""), is_member, ret_error);
}

enum key_choice {
    KEYS_NEW,
    KEYS_STAGED,    /* those of an interrupted join, or else new ones */
    KEYS_INSTALLED, /* the staged ones, or else the installed ones, or else new ones */
};

/* A self-signed certificate carries the public key to the signer. */
static bool self_sign(struct key_pair *pair)
{
    buf_clear(&pair->certificate);
    return tls_issue_ca(&(struct tls_subject){.common_name = "request", .key = buf_slice(&pair->key)}, &pair->certificate);
}

/* A new key is stored before it is sent, because afterwards the invitation works only with that key. */
static enum status choose_key(const struct credential_files *files, enum key_choice choice, struct key_pair *pair, struct error *ret_error)
{
    RETURN_IF_ERROR(machine_read(files->staged_key, &pair->key, ret_error));
    if (!buf_len(&pair->key) && choice == KEYS_INSTALLED)
        RETURN_IF_ERROR(machine_read(files->key, &pair->key, ret_error));
    if (choice != KEYS_NEW && self_sign(pair))
        return ST_OK;
    buf_clear(&pair->key);
    tls_make_key(&pair->key);
    INVARIANT(self_sign(pair));
    return machine_write(files->staged_key, buf_slice(&pair->key), MACHINE_ROOT, ret_error);
}

/* TLS needs files, and the invitation's key should reach no disk. */
struct memory_file {
    int fd;
    char path[40];
};

static enum status memory_file_open(struct memory_file *f, const char *text, struct error *ret_error)
{
    f->fd = memfd_create("invitation", MFD_CLOEXEC);
    if (f->fd < 0 || fchmod(f->fd, 0600) < 0 || !file_write_all(f->fd, text, strlen(text)))
        return error_set(ret_error, ST_IO, "cannot store the invitation in memory: %s", strerror(errno));
    snprintf(f->path, sizeof f->path, "/proc/self/fd/%d", f->fd);
    return ST_OK;
}

static void memory_file_close(const struct memory_file *f)
{
    close_cleanup(&f->fd);
}

static enum status request_certificates(struct enrollment *e, enum key_choice choice, struct error *ret_error)
{
    const Raftfs__Invitation *v = e->invitation;
    CLEANUP(memory_file_close) struct memory_file ca = {.fd = -1}, certificate = {.fd = -1}, key = {.fd = -1};
    struct signer_call call = {.cluster = cluster_client_conf(v->endpoints, false),
                               .timeout_ns = e->timeout_ns,
                               .credentials = &e->own,
                               .certificate_count = role_certificate_count(e->role),
                               .invitation_key = slice_of_text(v->key)};
    CLEANUP(buf_fini) struct buf sans = {0};

    if (e->role != ROLE_MOUNT_ONLY)
        RETURN_IF_ERROR(credentials_choose_sans(e->host, &sans, ret_error));
    call.sans = buf_text(&sans);
    for (size_t i = 0; i < call.certificate_count; i++)
        RETURN_IF_ERROR(choose_key(&credential_files[i], choice, &e->own.pairs[i], ret_error));
    RETURN_IF_ERROR(memory_file_open(&ca, v->ca_certificate, ret_error));
    RETURN_IF_ERROR(memory_file_open(&certificate, v->certificate, ret_error));
    RETURN_IF_ERROR(memory_file_open(&key, v->key, ret_error));
    call.cluster.ca_file = ca.path;
    call.cluster.cert_file = certificate.path;
    call.cluster.key_file = key.path;
    raftfs__signer_request__init(&call.request);
    call.request.invitation = field_of_slice(slice_of_text(v->certificate));
    return signer_call(&call, &e->arena, &e->response, ret_error);
}

static enum status install_response(const struct enrollment *e, struct error *ret_error)
{
    bool has_changed = false;

    RETURN_IF_ERROR(install_ca(e, ret_error));
    if (e->role != ROLE_VOTER) { /* the machine may have been a voter before */
        RETURN_IF_ERROR(machine_remove(MACHINE_CA_KEY, ret_error));
        RETURN_IF_ERROR(machine_remove(MACHINE_NEXT_CA_KEY, ret_error));
    }
    for (size_t i = 0; i < role_certificate_count(e->role); i++)
        RETURN_IF_ERROR(machine_write(credential_files[i].key, buf_slice(&e->own.pairs[i].key), credential_files[i].key_access, ret_error));
    RETURN_IF_ERROR(credentials_install(&e->own, e->response, &has_changed, ret_error));
    for (size_t i = 0; i < KIND_COUNT; i++)
        RETURN_IF_ERROR(machine_remove(credential_files[i].staged_key, ret_error));
    return ST_OK;
}

static bool has_invited_name(const struct enrollment *e, const struct identity *id)
{
    char name[TLS_NAME_BYTES];

    identity_name_in_group(e->host->name, id->key_id, name);
    return strcmp(id->machine, e->invitation->is_for_group ? name : e->host->name) == 0;
}

/* A machine that joins again as itself keeps its keys, so that its connections continue. A copy of another machine does not. */
static enum status redeem(struct enrollment *e, struct error *ret_error)
{
    struct buf *installed = &e->own.pairs[KIND_MOUNT].certificate;
    struct identity id;
    enum status st;
    bool is_same;

    RETURN_IF_ERROR(machine_read(MACHINE_MOUNT_CERT, installed, ret_error));
    is_same = identity_read(buf_slice(installed), &id) && has_invited_name(e, &id) && (id.role == e->role || id.role == ROLE_UNKNOWN);
    buf_append_text(&e->own.ca.certificate, e->invitation->ca_certificate);
    st = request_certificates(e, is_same ? KEYS_INSTALLED : KEYS_STAGED, ret_error);
    if (st == ST_STALE)
        st = request_certificates(e, KEYS_NEW, ret_error);
    RETURN_IF_ERROR(st);
    return install_response(e, ret_error);
}

static void enrollment_fini(struct enrollment *e)
{
    arena_fini(&e->arena);
    credentials_fini(&e->own);
}

enum status enroll(const Raftfs__Invitation *invitation, const struct host *host, const struct local_member *local, int64_t timeout_ns,
                   struct error *ret_error)
{
    CLEANUP(close_cleanup) int lock = -1;
    CLEANUP(enrollment_fini) struct enrollment e = {.invitation = invitation, .host = host, .local = local, .timeout_ns = timeout_ns};

    e.role = (enum machine_role)invitation->role;
    arena_init(&e.arena);
    RETURN_IF_ERROR(credentials_lock_aloud(&lock, ret_error));
    return redeem(&e, ret_error);
}
