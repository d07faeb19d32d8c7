/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl renew and raftctl certificate. They need only this machine's files, so they work when no certificate is valid any more. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/escape.h"
#include "ctl/setup/arguments.h"
#include "ctl/setup/authority.h"
#include "ctl/setup/commands.h"
#include "ctl/setup/machine.h"
#include "ctl/setup/member_config.h"

static const struct option_row rows[] = {SETUP_DAYS_ROW};

static enum status run_renew(struct command_call *call, struct error *ret_error)
{
    const struct setup_arguments *a = call->conf;
    struct local_member local = {0};
    struct key_pair ca = {0};
    enum status st = authority_load(&ca, ret_error);

    if (st == ST_NOT_FOUND && access(CLIENT_DEFAULTS_FILE, F_OK) == 0)
        error_set(ret_error, st,
                  "only a voting member has the CA's key; to renew this machine's certificates, repeat its raftctl invite on a voting "
                  "member, and raftctl join here");
    if (st == ST_OK)
        st = machine_lock(ret_error);
    if (st == ST_OK)
        st = member_config_read(&local, ret_error);
    if (st == ST_OK && !local.is_configured)
        st = error_set(ret_error, ST_NOT_FOUND, MACHINE_CLUSTER_ENV " is missing; finish raftctl init or raftctl join first");
    if (st == ST_OK)
        st = authority_certify_voter(&ca, &local.host, (int)a->days, ret_error);
    if (st == ST_OK)
        printf("renewed the certificates of %s for %" PRId64 " days; new connections use them\n", local.host.name, a->days);
    key_pair_fini(&ca);
    return st;
}

static enum status write_file(const char *dir, const char *name, const char *suffix, const struct buf *content, enum machine_access mode,
                              struct error *ret_error)
{
    struct buf path = {0}, shown = {0};
    enum status st;

    buf_printf(&path, "%s/%s.%s", dir, name, suffix);
    st = machine_write(buf_text(&path), buf_slice(content), mode, ret_error);
    escape_name(buf_slice(&path), &shown);
    if (st == ST_OK)
        printf("wrote %s\n", buf_text(&shown));
    buf_fini(&path);
    buf_fini(&shown);
    return st;
}

/* Keeps an existing key, so that a repeated command renews the certificate. Never replaces a file of another CA. */
static enum status read_existing(const char *dir, const char *user, const struct key_pair *ca, struct buf *key, struct error *ret_error)
{
    struct buf path = {0}, found = {0};
    char ids[2][TLS_KEY_ID_BYTES];
    enum status st;

    buf_printf(&path, "%s/ca.pem", dir);
    st = machine_read(buf_text(&path), &found, ret_error);
    if (st == ST_OK && buf_len(&found) &&
        !(tls_get_key_id(buf_slice(&found), ids[0]) && tls_get_key_id(buf_slice(&ca->certificate), ids[1]) && strcmp(ids[0], ids[1]) == 0))
        st = error_set(ret_error, ST_BAD_ARGUMENT, "%s belongs to another CA; choose another directory", buf_text(&path));
    buf_clear(&path);
    buf_printf(&path, "%s/%s.key", dir, user);
    if (st == ST_OK)
        st = machine_read(buf_text(&path), key, ret_error);
    if (st == ST_OK && buf_len(key) && !tls_get_key_id(buf_slice(key), ids[0]))
        st = error_set(ret_error, ST_BAD_ARGUMENT, "%s is not a private key in PEM; move it away", buf_text(&path));
    buf_fini(&path);
    buf_fini(&found);
    return st;
}

static enum status run_certificate(struct command_call *call, struct error *ret_error)
{
    const struct setup_arguments *a = call->conf;
    struct key_pair ca = {0}, pair = {0};
    enum status st;
    const char *user = a->words[0], *dir = a->words[1];
    bool has_key;

    if (strchr(user, '/') || strcmp(user, "ca") == 0 || strcmp(user, "member") == 0 || strcmp(user, AUTHORITY_MEMBER_NAME) == 0)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "\"%s\": USER must not contain '/', or be ca, member or " AUTHORITY_MEMBER_NAME,
                         user);
    if (!*dir)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "DIR is empty; give the directory for the files");
    st = authority_load(&ca, ret_error);
    if (st == ST_OK)
        st = read_existing(dir, user, &ca, &pair.key, ret_error);
    has_key = buf_len(&pair.key) > 0;
    if (st == ST_OK)
        st = authority_issue(&ca, user, NULL, (int)a->days, &pair, ret_error);
    if (st == ST_OK)
        st = write_file(dir, "ca", "pem", &ca.certificate, MACHINE_PUBLIC, ret_error);
    if (st == ST_OK && !has_key)
        st = write_file(dir, user, "key", &pair.key, MACHINE_ROOT, ret_error);
    if (st == ST_OK)
        st = write_file(dir, user, "pem", &pair.certificate, MACHINE_PUBLIC, ret_error);
    key_pair_fini(&ca);
    key_pair_fini(&pair);
    return st;
}

const struct command renew_command = {
    .name = "renew",
    .summary = "Renew the certificates of this member.",
    .details = "It needs no other machine, and no restart.",
    .example = "raftctl renew --days 90",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(rows),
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
    COMMAND_ROWS(rows),
    .run_fn = run_certificate,
};
