/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl renew and raftctl certificate. */
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "ctl/certs/convergence.h"
#include "ctl/setup/agent/agent.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/issuing/renewal.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/credentials.h"
#include "ctl/setup/machine/member_config.h"
#include "ctl/setup/machine/socket_ban.h"
#include "net/tls/deny_list.h"
#include "proto/certificates.h"

static const struct option_row renew_rows[] = {
    SETUP_LIFETIME_ROWS,
    SETUP_SAN_ROW,
    {"watch", OPTION_BOOL, SETUP_FIELD(is_watching), "false", 0, 0,
     "Keep running: renew at half of the lifetime, and follow the members and raftctl rotate-ca."},
    SETUP_TIMEOUT_ROW,
};

static const struct option_row certificate_rows[] = {
    SETUP_LIFETIME_ROWS,
    {"renewable", OPTION_BOOL, SETUP_FIELD(is_renewable), "false", 0, 0, "Let the holder of the key run raftctl renew-certificate."},
};

static enum status run_renew(struct command_call *call, struct error *ret_error)
{
    const struct setup_arguments *a = call->conf;
    struct renewal_options options = {
        .is_forced = true, .sans = a->san, .lifetime_s = setup_get_lifetime_s(a, 0), .timeout_ns = a->timeout_ns};

    RETURN_IF_ERROR(setup_check_sans(a, ret_error));
    if (a->is_watching && options.sans)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--watch keeps the extra names; to change them, run raftctl renew without --watch");
    if (a->is_watching && options.lifetime_s)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--watch keeps the lifetime; to change it, run raftctl renew without --watch");
    if (access(MACHINE_CLIENT_CA, F_OK) < 0)
        return error_set(ret_error, ST_NOT_FOUND, MACHINE_CLIENT_CA " is missing; set up this machine with raftctl init or raftctl join");
    if (a->is_watching) {
        RETURN_IF_ERROR(socket_ban_start(ret_error));
        agent_run(AGENT_ENDPOINTS | AGENT_CERTIFICATES);
    }
    RETURN_IF_ERROR(renewal_run(&options, ret_error));
    member_config_warn_of_sans(a->san);
    return ST_OK;
}

static enum status write_file(const char *dir, const char *name, const char *suffix, const struct buf *content, enum machine_access mode,
                              struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0}, shown = {0};

    buf_printf(&path, "%s/%s.%s", dir, name, suffix);
    RETURN_IF_ERROR(machine_write(buf_text(&path), buf_slice(content), mode, ret_error));
    escape_name(buf_slice(&path), &shown);
    printf("wrote %s\n", buf_text(&shown));
    return ST_OK;
}

/* Keeps an existing key, so that a repeated command renews the certificate. Never replaces a file of another CA. */
static enum status read_existing(const char *dir, const char *user, const struct key_pair *ca, struct buf *key, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0}, found = {0};
    char id[TLS_KEY_ID_BYTES];

    buf_printf(&path, "%s/ca.pem", dir);
    RETURN_IF_ERROR(machine_read(buf_text(&path), &found, ret_error));
    if (buf_len(&found) && !bundle_overlaps(buf_slice(&found), buf_slice(&ca->certificate)))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s belongs to another CA, or to one that was replaced; delete the file, or choose another directory",
                         buf_text(&path));
    buf_clear(&path);
    buf_printf(&path, "%s/%s.key", dir, user);
    RETURN_IF_ERROR(machine_read(buf_text(&path), key, ret_error));
    if (buf_len(key) && !tls_get_key_id(buf_slice(key), id))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s is not a private key in PEM; move it away", buf_text(&path));
    return ST_OK;
}

/* During a rotation the new CA signs, so that the certificate outlasts it. */
static enum status issue(const char *user, const struct setup_arguments *a, struct key_pair *pair, struct error *ret_error)
{
    const struct tls_subject subject = {.common_name = user,
                                        .title = a->is_renewable ? CERT_RENEWABLE_TITLE : NULL,
                                        .key = buf_slice(&pair->key),
                                        .lifetime_s = setup_get_lifetime_s(a, LIFETIME_DEFAULT_S)};
    CLEANUP(credentials_fini) struct credentials own = {0};
    const struct key_pair *ca;

    RETURN_IF_ERROR(credentials_load(&own, ret_error));
    ca = buf_len(&own.next_ca.certificate) ? &own.next_ca : &own.ca;
    if (!tls_issue(&subject, buf_slice(&ca->certificate), buf_slice(&ca->key), &pair->certificate))
        return error_set(ret_error, ST_BAD_ARGUMENT, "cannot issue a certificate for \"%s\"; a name is 1 to 64 characters of UTF-8", user);
    return ST_OK;
}

static enum status add_removed_keys(struct buf *bundle, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf own = {0}, ids = {0};

    RETURN_IF_ERROR(machine_read(MACHINE_CLIENT_CA, &own, ret_error));
    tls_removed_keys_parse(buf_slice(&own), &ids);
    convergence_set_removed_keys(bundle,
                                 &(Raftfs__SignerResponse){.removed_keys = field_of_slice(buf_slice(&ids)), .has_removed_keys = true});
    return ST_OK;
}

static enum status run_certificate(struct command_call *call, struct error *ret_error)
{
    const struct setup_arguments *a = call->conf;
    CLEANUP(key_pair_fini) struct key_pair ca = {0}, pair = {0};
    const char *user = a->words[0], *dir = a->words[1];
    bool has_key;

    if (strchr(user, '/') || strcmp(user, "ca") == 0 || strcmp(user, "member") == 0 || strcmp(user, CERT_MEMBER_NAME) == 0 ||
        strcmp(user, CERT_INVITATION_NAME) == 0)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "\"%s\": USER must not contain '/', or be ca, member, " CERT_MEMBER_NAME " or " CERT_INVITATION_NAME, user);
    if (!*dir)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "DIR is empty; give the directory for the files");
    RETURN_IF_ERROR(authority_load(&ca, ret_error));
    RETURN_IF_ERROR(add_removed_keys(&ca.certificate, ret_error));
    RETURN_IF_ERROR(read_existing(dir, user, &ca, &pair.key, ret_error));
    has_key = buf_len(&pair.key) > 0;
    if (!has_key)
        tls_make_key(&pair.key);
    RETURN_IF_ERROR(issue(user, a, &pair, ret_error));
    RETURN_IF_ERROR(write_file(dir, "ca", "pem", &ca.certificate, MACHINE_PUBLIC, ret_error));
    if (!has_key)
        RETURN_IF_ERROR(write_file(dir, user, "key", &pair.key, MACHINE_ROOT, ret_error));
    return write_file(dir, user, "pem", &pair.certificate, MACHINE_PUBLIC, ret_error);
}

const struct command renew_command = {
    .name = "renew",
    .summary = "Renew the certificates of this machine.",
    .details = "raftfs-renew.service does this automatically. No restart is needed.",
    .example = "raftctl renew --lifetime 90d",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(renew_rows),
    .run_fn = run_renew,
};

const struct command certificate_command = {
    .name = "certificate",
    .arguments = "USER DIR",
    .summary = "Issue a client certificate.",
    .details = "It writes ca.pem, USER.pem and USER.key to DIR.",
    .example = "raftctl certificate deploy ./deploy-tls",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(certificate_rows),
    .run_fn = run_certificate,
};
