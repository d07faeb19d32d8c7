/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/discovery.h"

#include <stdio.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/log.h"
#include "net/socket/srv.h"

static bool is_self(const struct conf *conf, const struct url *url)
{
    for (unsigned i = 0; i < conf->advertise_peer.count; i++)
        if (url_is_same_place(url, &conf->advertise_peer.list[i]))
            return true;
    return false;
}

/*
 * Appends NAME=URL for each record. Another member is named HOST:PORT until it publishes its name. A target that does not resolve yet is
 * a member all the same: leaving it out would form a different cluster.
 */
static enum status append_service(const struct conf *conf, bool is_tls, struct buf *cluster, bool *has_self, struct error *ret_error)
{
    const char *suffix = conf->flags.discovery_srv_name;
    struct srv_records records;
    CLEANUP(buf_fini) struct buf name = {0};
    struct error why;
    enum status st;

    buf_printf(&name, "_etcd-server%s%s%s._tcp.%s", is_tls ? "-ssl" : "", *suffix ? "-" : "", suffix, conf->flags.discovery_srv);
    st = srv_look_up(buf_text(&name), &records, &why);
    if (st != ST_OK)
        return error_set(ret_error, st, "--discovery-srv: cannot look up %s: %s; check the name server and its records", buf_text(&name),
                         why.text);
    for (unsigned i = 0; i < records.count; i++) {
        struct url url = {.tls = is_tls, .port = records.list[i].port};

        snprintf(url.host, sizeof url.host, "%s", records.list[i].host);
        if (buf_len(cluster))
            buf_append_byte(cluster, ',');
        if (is_self(conf, &url)) {
            buf_append_text(cluster, conf->flags.name);
            *has_self = true;
        } else {
            buf_printf(cluster, "%s:%u", url.host, url.port);
        }
        buf_printf(cluster, "=%s://%s:%u", is_tls ? "https" : "http", url.host, url.port);
    }
    return ST_OK;
}

enum status discovery_run(struct conf *conf, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf cluster = {0};
    bool has_self = false;
    struct error why;

    RETURN_IF_ERROR(append_service(conf, true, &cluster, &has_self, ret_error));
    RETURN_IF_ERROR(append_service(conf, false, &cluster, &has_self, ret_error));
    if (!buf_len(&cluster))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--discovery-srv: %s has no SRV records for _etcd-server-ssl._tcp or _etcd-server._tcp; check the domain and "
                         "--discovery-srv-name",
                         conf->flags.discovery_srv);
    if (!has_self)
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "--discovery-srv: no SRV record matches --initial-advertise-peer-urls %s; check the scheme, host and port. Found: %s",
            conf->flags.initial_advertise_peer_urls, buf_text(&cluster));
    if (conf_set_cluster(conf, buf_text(&cluster), &why) != ST_OK)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--discovery-srv: the SRV records are not a valid cluster: %s", why.text);
    log_info("config.members_discovered", "found the initial cluster in DNS members=%s", buf_text(&cluster));
    return ST_OK;
}
