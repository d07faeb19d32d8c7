/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl renew-certificate. It needs only the files of raftctl certificate, and runs as any user who may replace them. */
#include <errno.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "ctl/admin/runner.h"
#include "ctl/certs/convergence.h"
#include "ctl/data/output_file.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/issuing/signer_call.h"

struct arguments {
    struct client_conf client;
    const char *words[2];
    bool is_forced;
};

static const struct option_row rows[] = {
    {"force", OPTION_BOOL, offsetof(struct arguments, is_forced), "false", 0, 0, "Renew the certificate even if that is not due."},
};

struct program {
    struct buf ca_path, certificate_path, key_path;
    struct credentials own;
};

static void program_fini(struct program *p)
{
    credentials_fini(&p->own);
    buf_fini(&p->ca_path);
    buf_fini(&p->certificate_path);
    buf_fini(&p->key_path);
}

static enum status read_file(const char *path, struct buf *content, struct error *ret_error)
{
    char id[TLS_KEY_ID_BYTES];

    RETURN_IF_ERROR(machine_read(path, content, ret_error));
    if (!tls_get_key_id(buf_slice(content), id))
        return error_set(ret_error, ST_NOT_FOUND, "%s is missing or damaged; give the USER and the DIR of raftctl certificate", path);
    return ST_OK;
}

/* Keeps the owner and the mode, so that the program can still read the file. */
static enum status replace_file(const char *path, struct slice content, struct error *ret_error)
{
    CLEANUP(output_file_close) struct output_file file = {.fd = -1, .dir_fd = -1};

    RETURN_IF_ERROR(output_file_open(&file, path, ret_error));
    if (!output_file_keep_access(&file) || !file_write_all(file.fd, content.data, content.len))
        return output_file_fail(&file, errno, ret_error);
    RETURN_IF_ERROR(output_file_commit(&file, ret_error));
    admin_print("wrote %s", path);
    return ST_OK;
}

static enum status renew(struct program *p, const struct arguments *a, struct error *ret_error)
{
    struct signer_call call = {.cluster = a->client, .credentials = &p->own, .certificate_count = 1};
    const Raftfs__SignerResponse *response = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    call.cluster.ca_file = buf_text(&p->ca_path);
    call.cluster.cert_file = buf_text(&p->certificate_path);
    call.cluster.key_file = buf_text(&p->key_path);
    raftfs__signer_request__init(&call.request);
    call.request.is_program = true;
    call.request.is_forced = a->is_forced;
    arena_init(&arena);
    RETURN_IF_ERROR(signer_call(&call, &arena, &response, ret_error));
    if (convergence_update_program(&p->own.ca.certificate, response))
        RETURN_IF_ERROR(replace_file(call.cluster.ca_file, buf_slice(&p->own.ca.certificate), ret_error));
    if (response->n_certificates)
        RETURN_IF_ERROR(replace_file(call.cluster.cert_file, slice_of_field(response->certificates[0]), ret_error));
    return ST_OK;
}

static enum status run_renew_certificate(struct command_call *call, struct error *ret_error)
{
    const struct arguments *a = call->conf;
    const char *user = a->words[0], *dir = a->words[1];
    CLEANUP(program_fini) struct program p = {0};

    buf_printf(&p.ca_path, "%s/ca.pem", dir);
    buf_printf(&p.certificate_path, "%s/%s.pem", dir, user);
    buf_printf(&p.key_path, "%s/%s.key", dir, user);
    RETURN_IF_ERROR(read_file(buf_text(&p.ca_path), &p.own.ca.certificate, ret_error));
    RETURN_IF_ERROR(read_file(buf_text(&p.certificate_path), &p.own.pairs[0].certificate, ret_error));
    RETURN_IF_ERROR(read_file(buf_text(&p.key_path), &p.own.pairs[0].key, ret_error));
    return renew(&p, a, ret_error);
}

const struct command renew_certificate_command = {
    .name = "renew-certificate",
    .arguments = "USER DIR",
    .summary = "Renew the certificate of a program.",
    .details = "Run it from a timer where the files of raftctl certificate --renewable are. It prints the files that it replaces.",
    .example = "raftctl renew-certificate deploy ./deploy-tls --endpoints 10.0.0.1:2379",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct arguments),
    COMMAND_ROWS(rows),
    .run_fn = run_renew_certificate,
};
