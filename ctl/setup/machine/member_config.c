/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/machine/member_config.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/env_file.h"
#include "ctl/setup/machine/authority.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/manager.h"
#include "raftd/datadir/data_dir.h"

#define OVERRIDES_FILE "/etc/default/raftd"
#define CORRUPT_CHECK_TIME "6h" /* each comparison reads the whole store */
#define FOUNDING_COMMENT "# raftctl init has not finished; run it again.\n"
#define KEEP_COMMENT "# The import had --keep-host-files.\n"

/* clang-format off */
static const char *const tls_settings[][2] = {
    {"ETCD_CERT_FILE", MACHINE_MEMBER_CERT},
    {"ETCD_KEY_FILE", MACHINE_MEMBER_KEY},
    {"ETCD_TRUSTED_CA_FILE", MACHINE_CA},
    {"ETCD_CLIENT_CERT_AUTH", "true"},
    {"ETCD_PEER_CERT_FILE", MACHINE_MEMBER_CERT},
    {"ETCD_PEER_KEY_FILE", MACHINE_MEMBER_KEY},
    {"ETCD_PEER_TRUSTED_CA_FILE", MACHINE_CA},
    {"ETCD_PEER_CLIENT_CERT_AUTH", "true"},
    {"ETCD_PEER_CERT_ALLOWED_CN", CERT_MEMBER_NAME},
};
/* With tls_settings, the variables that would make raftd another member than the one that raftctl sets up. */
static const char *const reserved_variables[] = {
    "ETCD_NAME", "ETCD_DATA_DIR", "ETCD_CONFIG_FILE", "ETCD_LISTEN_CLIENT_URLS", "ETCD_ADVERTISE_CLIENT_URLS", "ETCD_LISTEN_PEER_URLS",
    "ETCD_INITIAL_ADVERTISE_PEER_URLS", "ETCD_INITIAL_CLUSTER", "ETCD_INITIAL_CLUSTER_STATE", "ETCD_DISCOVERY_SRV", "ETCD_FORCE_NEW_CLUSTER",
};
/* clang-format on */

static bool has_setting(const struct env_file *file, const char *name, const char *value)
{
    const char *found = env_file_get(file, name);

    return found && value && strcmp(found, value) == 0;
}

static bool parse_host(const char *name, const char *peer_url, struct host *ret_host)
{
    struct error ignored;
    struct url url;

    return name && peer_url && url_parse(peer_url, &url, &ignored) == ST_OK && host_parse(name, url.host, ret_host, &ignored) == ST_OK;
}

enum status member_config_read(struct local_member *ret_member, struct error *ret_error)
{
    struct local_member m = {.has_data = data_dir_is_inhabited(MACHINE_DATA_DIR)};
    CLEANUP(env_file_fini) struct env_file file = {0};
    CLEANUP(buf_fini) struct buf text = {0};
    const char *peer_url;

    RETURN_IF_ERROR(env_file_read(&file, MACHINE_CLUSTER_ENV, ret_error));
    RETURN_IF_ERROR(machine_read(MACHINE_CLUSTER_ENV, &text, ret_error));
    peer_url = env_file_get(&file, "ETCD_INITIAL_ADVERTISE_PEER_URLS");
    m.is_configured = buf_len(&file.settings) > 0;
    m.is_tiebreaker = env_file_get(&file, "ETCD_TIEBREAKER") != NULL;
    m.binds_address = has_setting(&file, "ETCD_LISTEN_PEER_URLS", peer_url);
    m.is_hidden = has_setting(&file, "ETCD_LISTEN_CLIENT_URLS", MEMBER_HIDDEN_URL);
    m.is_founding = has_setting(&file, "ETCD_INITIAL_CLUSTER_STATE", "new") || strstr(buf_text(&text), FOUNDING_COMMENT);
    m.keeps_host_files = strstr(buf_text(&text), KEEP_COMMENT) != NULL;
    if (m.is_configured && !parse_host(env_file_get(&file, "ETCD_NAME"), peer_url, &m.host))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         MACHINE_CLUSTER_ENV ": ETCD_NAME or ETCD_INITIAL_ADVERTISE_PEER_URLS is missing or invalid; correct the file");
    *ret_member = m;
    return ST_OK;
}

bool local_member_is(const struct local_member *local, const struct host *host)
{
    return local->is_configured && strcmp(local->host.name, host->name) == 0 && strcmp(local->host.address, host->address) == 0;
}

bool local_member_has_lost_address(const struct local_member *local)
{
    return local->binds_address && host_is_floating(&local->host);
}

static enum status check_unset(const struct env_file *overrides, const char *name, struct error *ret_error)
{
    if (!env_file_get(overrides, name))
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT, OVERRIDES_FILE " sets %s, which would override this command's setting; remove that line",
                     name);
}

static enum status check_overrides(struct error *ret_error)
{
    CLEANUP(env_file_fini) struct env_file file = {0};

    RETURN_IF_ERROR(env_file_read(&file, OVERRIDES_FILE, ret_error));
    for (size_t i = 0; i < COUNT_OF(reserved_variables); i++)
        RETURN_IF_ERROR(check_unset(&file, reserved_variables[i], ret_error));
    for (size_t i = 0; i < COUNT_OF(tls_settings); i++)
        RETURN_IF_ERROR(check_unset(&file, tls_settings[i][0], ret_error));
    return ST_OK;
}

static enum status check_data(const struct host *host, const struct local_member *local, struct error *ret_error)
{
    if (!local->is_configured)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         MACHINE_DATA_DIR " holds the data of a member, but " MACHINE_CLUSTER_ENV
                                          " is missing: either it was moved away, or "
                                          "raftctl did not set up that member; save a backup if you need the data "
                                          "(raftctl init --from takes one), stop raftd, and move " MACHINE_DATA_DIR "/member away");
    if (!local->is_founding && strcmp(local->host.name, host->name) == 0 && !local_member_is(local, host))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "this machine is already member %s at %s; to keep its data at the new address, run raftctl member move %s; if "
                         "it was removed or the cluster was restored, stop raftd, and move " MACHINE_DATA_DIR "/member away",
                         local->host.name, local->host.address, host->address);
    if (!local_member_is(local, host))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "this machine is already member %s at %s; to set it up again, remove that member, stop raftd, and "
                         "move " MACHINE_DATA_DIR "/member away",
                         local->host.name, local->host.address);
    return ST_OK;
}

/* The settings and the data must go together, or the next command refuses what is left. */
enum status member_config_check_ca(const struct local_member *local, struct slice certificate, struct error *ret_error)
{
    enum status st = authority_check_machine(certificate, ret_error);
    struct error cause = *ret_error;

    if (st != ST_BAD_ARGUMENT || !local->is_configured)
        return st;
    return error_set(ret_error, st,
                     "%.*s. This machine was set up as member %s. If that was a mistake, or it has left that cluster, stop its services "
                     "and set its settings and data aside, and then run the same command again. To do so: for unit in " MACHINE_MOUNT_UNIT
                     " raftfs-renew raftfs-signer raftd; do %s $unit; done && mv " MACHINE_SERVER_DIR
                     "%s%s \"$(mktemp -d /var/lib/raftfs-old.XXXXXX)\"",
                     (int)strcspn(cause.text, ";"), cause.text, local->host.name, manager_get_disable_command(),
                     access(CLIENT_DIR, F_OK) == 0 ? " " CLIENT_DIR : "", local->has_data ? " " MACHINE_DATA_DIR "/member" : "");
}

enum status member_config_refuse_unfinished(uint64_t id, const char *name, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "an earlier raftctl join of this machine as %s has not finished; to join with another address or name, run raftctl "
                     "member remove %" PRIx64 " on a voter, stop raftd here, move " MACHINE_DATA_DIR
                     "/member away, and join with a new invitation",
                     name, id);
}

enum status member_config_prepare(const struct host *host, struct local_member *local, struct error *ret_error)
{
    uid_t uid;
    gid_t gid;

    RETURN_IF_ERROR(machine_find_account(&uid, &gid, ret_error));
    if (!local->has_data)
        RETURN_IF_ERROR(check_overrides(ret_error));
    if (!local->has_data && local->is_configured) {
        RETURN_IF_ERROR(manager_do("stop", MACHINE_SERVICE, ret_error));
        local->has_data = data_dir_is_inhabited(MACHINE_DATA_DIR);
    }
    if (local->has_data)
        return check_data(host, local, ret_error);
    if (host_is_floating(host))
        fprintf(stderr,
                "raftctl: no interface of this machine has %s, so raftd will listen on all addresses; the network must forward the "
                "ports " HOST_CLIENT_PORT " and " HOST_PEER_PORT " here\n",
                host->address);
    return local_member_is(local, host) ? ST_OK : host_check_ports(host, ret_error);
}

/* raftd listens only on this machine's IP addresses, so a member with a host name or a floating address listens on all of them. */
static void append_urls(const struct host *host, bool is_hidden, struct buf *out)
{
    const char *wildcard = host_get_wildcard(host);

    if (is_hidden)
        buf_append_text(out, "ETCD_LISTEN_CLIENT_URLS=" MEMBER_HIDDEN_URL "\n");
    else if (wildcard)
        buf_printf(out, "ETCD_LISTEN_CLIENT_URLS=https://%s:" HOST_CLIENT_PORT "\n", wildcard);
    else
        buf_printf(out, "ETCD_LISTEN_CLIENT_URLS=%s%s\n", host->client_url,
                   strcmp(host->client_url, HOST_LOCAL_URL) == 0 ? "" : "," HOST_LOCAL_URL);
    if (wildcard)
        buf_printf(out, "ETCD_LISTEN_PEER_URLS=https://%s:" HOST_PEER_PORT "\n", wildcard);
    else
        buf_printf(out, "ETCD_LISTEN_PEER_URLS=%s\n", host->peer_url);
    buf_printf(out, "ETCD_ADVERTISE_CLIENT_URLS=%s\nETCD_INITIAL_ADVERTISE_PEER_URLS=%s\n", host->client_url, host->peer_url);
}

enum status member_config_write(const struct member_config *config, struct error *ret_error)
{
    const struct host *host = config->host;
    CLEANUP(buf_fini) struct buf text = {0};

    buf_append_text(&text, "# Written by raftctl. Put your own settings in " OVERRIDES_FILE ", which overrides this file.\n");
    if (config->is_founding)
        buf_append_text(&text, FOUNDING_COMMENT);
    if (config->comments)
        buf_append_text(&text, config->comments);
    if (config->keeps_host_files)
        buf_append_text(&text, KEEP_COMMENT);
    buf_printf(&text, "ETCD_NAME=%s\n", host->name);
    append_urls(host, config->is_hidden, &text);
    if (config->initial_cluster)
        buf_printf(&text, "ETCD_INITIAL_CLUSTER=%s\n", config->initial_cluster);
    else
        buf_printf(&text, "ETCD_INITIAL_CLUSTER=%s=%s\n", host->name, host->peer_url);
    if (config->is_tiebreaker)
        buf_append_text(&text, "ETCD_TIEBREAKER=true\n");
    if (config->token)
        buf_printf(&text, "ETCD_INITIAL_CLUSTER_TOKEN=%s\n", config->token);
    buf_printf(&text, "ETCD_INITIAL_CLUSTER_STATE=%s\n", config->creates_cluster ? "new" : "existing");
    buf_append_text(&text, "ETCD_CORRUPT_CHECK_TIME=" CORRUPT_CHECK_TIME "\n");
    for (size_t i = 0; i < COUNT_OF(tls_settings); i++)
        buf_printf(&text, "%s=%s\n", tls_settings[i][0], tls_settings[i][1]);
    return machine_write(MACHINE_CLUSTER_ENV, buf_slice(&text), MACHINE_PUBLIC, ret_error);
}

static void read_listen_urls(const char *path, struct buf *urls)
{
    struct env_file file;
    struct error ignored;

    if (env_file_read(&file, path, &ignored) == ST_OK && env_file_get(&file, "ETCD_LISTEN_CLIENT_URLS")) {
        buf_clear(urls);
        buf_append_text(urls, env_file_get(&file, "ETCD_LISTEN_CLIENT_URLS"));
    }
    env_file_fini(&file);
}

/* The address may move to another machine, as that of a load balancer does, and raftd could then not start. So the user decides. */
void member_config_warn_of_sans(const char *sans)
{
    CLEANUP(buf_fini) struct buf urls = {0}, name = {0};

    if (!sans)
        return;
    read_listen_urls(MACHINE_CLUSTER_ENV, &urls);
    read_listen_urls(OVERRIDES_FILE, &urls);
    if (strstr(buf_text(&urls), "https://0.0.0.0:") || strstr(buf_text(&urls), "https://[::]:")) /* both serve IPv4 and IPv6 */
        sans = "";
    for (struct slice rest = slice_of_text(sans); rest.len;) {
        struct error ignored;
        struct host extra;
        buf_clear(&name);
        buf_append_slice(&name, slice_cut_at(&rest, ','));
        if (host_parse("extra", buf_text(&name), &extra, &ignored) != ST_OK || host_classify_address(extra.address) != ADDRESS_OWN ||
            strstr(buf_text(&urls), extra.client_url))
            continue;
        buf_printf(&urls, ",%s", extra.client_url);
        fprintf(stderr,
                "raftctl: warning: the certificate names %s, but raftd does not listen there; to change that, add the line "
                "ETCD_LISTEN_CLIENT_URLS=%s to " OVERRIDES_FILE ", and run %s restart raftd\n",
                extra.address, buf_text(&urls), manager_get_command());
    }
}
