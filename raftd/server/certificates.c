/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/certificates.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "net/tls/deny_list.h"
#include "net/tls/issue.h"
#include "proto/certificates.h"
#include "raftd/datadir/small_file.h"

#define DAYS_PER_YEAR 365
#define RELOAD_INTERVAL_NS (2 * NS_PER_S)

static void on_problem(void *arg, const char *text)
{
    struct certificates *c = arg;

    if (strcmp(text, c->last_problem.text) != 0)
        log_warning("tls.file_problem", "%s", text);
    error_set(&c->last_problem, ST_BAD_ARGUMENT, "%s", text);
    c->has_new_problem = true;
}

/* Returns the first URL that uses TLS, or NULL. */
static const struct url *find_https(const struct conf_urls *urls)
{
    for (unsigned i = 0; i < urls->count; i++)
        if (urls->list[i].tls)
            return &urls->list[i];
    return NULL;
}

/* Returns the client URLs that decide whether a certificate is needed, and which hosts a generated one is for. */
static const struct conf_urls *client_tls_urls(const struct conf *conf)
{
    if (find_https(&conf->listen_client))
        return &conf->listen_client;
    if (find_https(&conf->listen_client_http))
        return &conf->listen_client_http;
    return find_https(&conf->listen_metrics) ? &conf->listen_metrics : &conf->listen_client;
}

static bool has_files(const struct conf_tls *t)
{
    return *t->cert_file || *t->key_file || *t->trusted_ca_file;
}

_Static_assert(OPTION_FILES_MAX <= TLS_CRL_FILES_MAX, "a context must load every revocation file");

/* Returns the TLS options for a listener. */
static struct tls_options listener_options(struct certificates *c, const struct conf *conf, const struct conf_tls *t)
{
    return (struct tls_options){.is_server = true,
                                .cert_file = t->cert_file,
                                .key_file = t->key_file,
                                .ca_file = t->trusted_ca_file,
                                .crl_files = t->crl_files,
                                .crl_file_count = OPTION_FILES_MAX,
                                .requires_certificate = t->cert_auth || *t->trusted_ca_file,
                                .allowed_names = t->allowed_cn,
                                .allowed_hosts = t->allowed_hostname,
                                .min_version = conf->flags.tls_min_version,
                                .max_version = conf->flags.tls_max_version,
                                .ciphers = conf->flags.cipher_suites,
                                .restricted_name = CERT_INVITATION_NAME,
                                .deny_list = c->denied,
                                .problem_fn = on_problem,
                                .arg = c};
}

static enum status open_context(const char *purpose, const struct tls_options *options, struct tls_context **ret_context,
                                struct error *ret_error)
{
    struct error error;

    if (tls_context_new(options, ret_context, &error) == ST_OK)
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT, "TLS for %s: %s", purpose, error.text);
}

static void warn_of_plaintext(const char *prefix, const char *urls, const struct conf_tls *t)
{
    if (t->cert_auth)
        log_warning("tls.cert_auth_unused", "--%sclient-cert-auth has no effect, so connections need no certificate: use https:// in --%s",
                    prefix, urls);
    if (has_files(t))
        log_warning("tls.certificates_unused", "--%s has no https:// URL, so traffic is not encrypted and the certificates are not used",
                    urls);
}

static void warn_of_unused_crl(const char *name, const struct conf_urls *urls, const struct conf_tls *t)
{
    if (*t->crl_files[0] && !find_https(urls))
        log_warning("tls.crl_unused", "--%s-crl-file has no effect on incoming connections: use https:// in --listen-%s-urls", name, name);
    else if (*t->crl_files[0] && !t->cert_auth && !*t->trusted_ca_file)
        log_warning("tls.crl_unused",
                    "--%s-crl-file has no effect on incoming connections, which need no certificate: set --%strusted-ca-file", name,
                    strcmp(name, "peer") == 0 ? "peer-" : "");
}

/* ---- --auto-tls ---- */

static enum status write_self_signed(const char *directory, const struct conf_urls *urls, int days, struct error *ret_error)
{
    const char *hosts[CONF_URLS_MAX];
    CLEANUP(buf_fini) struct buf certificate = {0}, key = {0};
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    unsigned count = 0;
    enum status st;

    if (fd < 0)
        return error_set(ret_error, ST_IO, "cannot store a self-signed certificate in %s: %s", directory, strerror(errno));
    for (unsigned i = 0; i < urls->count; i++)
        if (urls->list[i].tls)
            hosts[count++] = urls->list[i].host;
    tls_make_self_signed(hosts, count, days, &certificate, &key);
    st = small_file_replace(fd, "key.pem", key.data, buf_len(&key), ret_error);
    if (st == ST_OK)
        st = small_file_replace(fd, "cert.pem", certificate.data, buf_len(&certificate), ret_error);
    explicit_bzero(key.data, key.cap);
    close(fd);
    return st;
}

/* Points t at self-signed files if auto TLS applies. Reuses existing files while they are valid, and generates new ones otherwise. */
static enum status prepare_auto_tls(const struct conf *conf, const char *purpose, const struct conf_urls *urls, struct conf_tls *t,
                                    struct auto_tls_files *files, struct error *ret_error)
{
    struct tls_options options = {.cert_file = files->cert, .key_file = files->key, .skips_peer_verify = true, .needs_valid_dates = true};
    struct tls_context *context = NULL;
    char directory[4200];
    struct error why;

    if (!t->auto_tls)
        return ST_OK;
    if (*t->cert_file || *t->key_file) {
        log_warning("tls.auto_tls_ignored", "ignoring %s auto TLS since certs given; remove one of the two settings", purpose);
        return ST_OK;
    }
    snprintf(directory, sizeof directory, "%s/fixtures", conf->data_dir);
    (void)mkdir(directory, 0700);
    snprintf(directory, sizeof directory, "%s/fixtures/%s", conf->data_dir, purpose);
    (void)mkdir(directory, 0700);
    snprintf(files->cert, sizeof files->cert, "%s/fixtures/%s/cert.pem", conf->data_dir, purpose);
    snprintf(files->key, sizeof files->key, "%s/fixtures/%s/key.pem", conf->data_dir, purpose);
    t->cert_file = files->cert;
    t->key_file = files->key;
    if (tls_context_new(&options, &context, &why) == ST_OK) {
        tls_context_free(context);
        return ST_OK;
    }
    log_notice("tls.self_signed_created", "generated a self-signed certificate path=%s years=%d", directory,
               (int)conf->flags.self_signed_years);
    return write_self_signed(directory, urls, (int)conf->flags.self_signed_years * DAYS_PER_YEAR, ret_error);
}

/*
 * Turns off peer verification under auto TLS: no CA has issued the certificates, so members would refuse each other. etcd always does
 * so. raftd keeps verifying if there is a CA file, which may hold the self-signed certificates themselves.
 */
static void relax_for_auto_tls(struct conf_tls *t)
{
    if (*t->client_cert_file)
        return;
    if (*t->trusted_ca_file) {
        log_warning("tls.auto_tls_untrusted", "--peer-auto-tls: members reject each other unless their certificates are in "
                                              "--peer-trusted-ca-file: add them, or remove that flag");
        return;
    }
    if (t->cert_auth || *t->allowed_cn || *t->allowed_hostname)
        log_warning("tls.peers_unauthenticated", "--peer-auto-tls: --peer-client-cert-auth and --peer-cert-allowed-* have no effect, so "
                                                 "members are not authenticated: use --peer-cert-file and --peer-trusted-ca-file");
    t->cert_auth = false;
    t->allowed_cn = t->allowed_hostname = "";
}

/* ---- contexts ---- */

static enum status open_for_clients(struct certificates *c, const struct conf *conf, struct error *ret_error)
{
    const struct conf_tls *t = &c->client_flags;
    const struct url *url = find_https(client_tls_urls(conf));
    struct tls_options options = listener_options(c, conf, t);
    char text[300];

    if (!find_https(&conf->listen_client) && (t->cert_auth || !find_https(&conf->listen_metrics)))
        warn_of_plaintext("", "listen-client-urls", t); /* otherwise the certificates are meant for the metrics alone */
    if (!url)
        return ST_OK;
    url_format(url, text, sizeof text);
    if (!*t->cert_file && !*t->key_file)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "TLS key/cert (--cert-file, --key-file) must be provided for client url %s with HTTPS scheme", text);
    options.extracts_common_name = t->cert_auth;
    options.exception = TLS_EXCEPT_EXPIRED;
    options.protocols[0] = "h2";
    options.protocols[1] = "http/1.1";
    return open_context("clients", &options, &c->clients, ret_error);
}

/* Creates the server and client contexts for peers. The same identity checks apply in both directions. */
static enum status open_for_peers(struct certificates *c, const struct conf *conf, struct error *ret_error)
{
    const struct conf_tls *t = &c->peer_flags;
    const struct url *url = find_https(&conf->listen_peer);
    struct tls_options options = listener_options(c, conf, t);
    enum status st = ST_OK;
    char text[300];

    options.exception = TLS_EXCEPT_DENIED;
    options.protocols[0] = "raftd";
    if (url) {
        url_format(url, text, sizeof text);
        if (!*t->cert_file && !*t->key_file)
            return error_set(ret_error, ST_BAD_ARGUMENT,
                             "TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer url %s with HTTPS scheme", text);
        st = open_context("members", &options, &c->peers, ret_error);
    } else {
        warn_of_plaintext("peer-", "listen-peer-urls", t);
    }
    if (st != ST_OK || !has_files(t))
        return st;
    options.is_server = false;
    options.skips_peer_verify = t->cert_file == c->peer_files.cert;
    if (*t->client_cert_file || *t->client_key_file) {
        options.cert_file = t->client_cert_file;
        options.key_file = t->client_key_file;
    }
    return open_context("members", &options, &c->peer_dialer, ret_error);
}

enum status certificates_open(struct certificates *c, const struct conf *conf, struct error *ret_error)
{
    c->denied = tls_deny_list_new();
    c->client_flags = conf->flags.client_tls;
    c->peer_flags = conf->flags.peer_tls;
    warn_of_unused_crl("client", client_tls_urls(conf), &c->client_flags);
    warn_of_unused_crl("peer", &conf->listen_peer, &c->peer_flags);
    RETURN_IF_ERROR(prepare_auto_tls(conf, "client", client_tls_urls(conf), &c->client_flags, &c->client_files, ret_error));
    RETURN_IF_ERROR(prepare_auto_tls(conf, "peer", &conf->listen_peer, &c->peer_flags, &c->peer_files, ret_error));
    if (c->peer_flags.cert_file == c->peer_files.cert)
        relax_for_auto_tls(&c->peer_flags);
    RETURN_IF_ERROR(open_for_clients(c, conf, ret_error));
    return open_for_peers(c, conf, ret_error);
}

enum status certificates_open_for_startup(const struct certificates *c, const struct conf *conf, struct tls_context **ret_context,
                                          struct error *ret_error)
{
    struct tls_options options;

    if (!find_https(&conf->listen_metrics))
        return ST_OK;
    options = *tls_context_options(c->clients);
    options.problem_fn = NULL; /* c->clients reports the same problems, on the main thread */
    return open_context("metrics", &options, ret_context, ret_error);
}

static void reload(void *arg)
{
    struct certificates *c = arg;
    struct tls_context *all[] = {c->clients, c->peers, c->peer_dialer};

    c->has_new_problem = false;
    for (size_t i = 0; i < COUNT_OF(all); i++)
        if (all[i])
            tls_context_refresh(all[i]);
    if (!c->has_new_problem) /* the problem is gone, so log it again if it returns */
        *c->last_problem.text = 0;
    loop_timer_set(c->loop, &c->reload, loop_now_ns(c->loop) + RELOAD_INTERVAL_NS);
}

void certificates_start(struct certificates *c, struct loop *l)
{
    if (c->clients || c->peers)
        loop_workers_start(&c->threads, l, workers_default_count(), UINT_MAX); /* the connection limits bound the queue */
    if (c->clients)
        tls_context_use_workers(c->clients, c->threads.workers);
    if (c->peers)
        tls_context_use_workers(c->peers, c->threads.workers);
    if (!c->clients && !c->peers && !c->peer_dialer)
        return;
    c->loop = l;
    loop_timer_init(&c->reload, reload, c);
    reload(c);
}

void certificates_deny(struct certificates *c, const uint64_t *ids, size_t count)
{
    struct tls_context *all[] = {c->clients, c->peers, c->peer_dialer};

    if (!tls_deny_list_set(c->denied, ids, count))
        return;
    log_info("tls.deny_list_changed", "refusing the keys of removed machines keys=%zu", count);
    for (size_t i = 0; i < COUNT_OF(all); i++)
        if (all[i])
            tls_context_check_connections(all[i]);
}

void certificates_close(struct certificates *c)
{
    if (c->loop)
        loop_timer_cancel(c->loop, &c->reload);
    while (!loop_workers_stop(&c->threads))
        continue; /* handshakes are short, but the machine may be busy */
    tls_context_free(c->clients);
    tls_context_free(c->peers);
    tls_context_free(c->peer_dialer);
    tls_deny_list_free(c->denied);
}
