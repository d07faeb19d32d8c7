/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What raftd is told: etcd's flags, environment variables (ETCD_*) and rules for them, and the initial cluster that follows.
 */
#ifndef RAFTD_CONFIG_CONF_H
#define RAFTD_CONFIG_CONF_H

#include "common/error.h"
#include "common/limits.h"
#include "common/options.h"
#include "net/socket/url.h"
#include "raftd/api/core/limiter.h"
#include "raftd/config/conf_file.h"
#include "raftd/node/core/retention.h"
#include "raftd/state/members/members.h"

#define CONF_URLS_MAX MEMBER_URLS_MAX

/* TLS at the client URLs, or between members. */
struct conf_tls {
    const char *cert_file, *key_file, *client_cert_file, *client_key_file, *trusted_ca_file, *crl_files[OPTION_FILES_MAX];
    const char *allowed_cn, *allowed_hostname;
    bool cert_auth, auto_tls;
};

struct conf_flags {
    const char *config_file;
    const char *name, *data_dir, *wal_dir;
    const char *listen_client_urls, *listen_client_http_urls, *advertise_client_urls;
    const char *listen_peer_urls, *initial_advertise_peer_urls;
    const char *initial_cluster, *initial_cluster_state, *initial_cluster_token;
    const char *discovery_srv, *discovery_srv_name;
    const char *listen_metrics_urls;
    const char *feature_gates;
    const char *log_level, *log_format, *log_outputs;
    struct conf_tls client_tls, peer_tls;
    const char *tls_min_version, *tls_max_version, *cipher_suites;
    int64_t self_signed_years;
    bool enable_gateway, enable_ui;
    const char *cors, *host_whitelist;
    const char *run_as;
    const char *auth_token;
    int64_t auth_token_ttl, bcrypt_cost;
    int64_t heartbeat_ms, election_ms;
    int64_t snapshot_count, snapshot_catchup, memtable_bytes, memory_bytes;
    int64_t max_learners;
    int64_t request_bytes_max, txn_ops_max;
    struct limiter_rates client_rates;
    const char *client_limits_file;
    int64_t streams_max, ping_interval_ns, silence_ns, reply_ns; /* of clients' connections: net/grpc/grpc_server.h */
    const char *compaction_mode, *compaction_retention;
    int64_t quota_bytes;
    int64_t corrupt_check_ns;
    int64_t progress_notify_ns;
    int64_t scrub_ns;
    int64_t slow_apply_ns, slow_request_ns;
    const char *backup_dir, *snapshot_format;
    int64_t backup_ns, backup_count;
    bool tiebreaker;
    bool initial_corrupt_check, pre_vote, strict_reconfig_check, force_new_cluster, hold_cluster_version, sandbox, version, help;
};

/* conf_options.c: what may be given, and what becomes of it. */
extern const struct option_table conf_options;

struct conf_urls {
    struct url list[CONF_URLS_MAX];
    unsigned count;
};

struct conf {
    char **argv;        /* as it was called */
    struct option_texts texts; /* flags point into them */
    char **environment; /* what of it is for us; flags point into it */
    struct conf_flags flags;
    struct conf_file file; /* --config-file; flags point into it */
    char data_dir[4096];
    struct retention retention; /* --auto-compaction-retention */
    struct conf_urls listen_client, advertise_client, listen_peer, advertise_peer;
    struct conf_urls listen_client_http;
    struct conf_urls listen_metrics; /* may be empty */
    /* By the flags; a data directory that exists knows better, and so does a cluster that is joined. Ids are etcd's. */
    uint64_t cluster_id, member_id;
    struct members initial;
    struct error cluster_error; /* what is wrong with --initial-cluster: no matter where a data directory knows better */
    bool join;          /* --initial-cluster-state existing */
    bool tells_cluster; /* an option says which cluster this is: it does not follow from defaults */
    struct buf warnings; /* a line each, with its newline: what was taken and does not do what it says */
};

/* ST_BAD_ARGUMENT with words. conf_fini in any case. */
enum status conf_parse(struct conf *c, int argc, char **argv, char **envp, struct error *ret_error) MUST_CHECK;
/* Of a member that is to be born, as etcd: its name must be in a valid --initial-cluster with exactly the advertised peer URLs. */
enum status conf_check_self(const struct conf *c, struct error *ret_error) MUST_CHECK;
/* Replaces the initial cluster with one in the syntax of --initial-cluster, and checks it as conf_check_self does. */
enum status conf_set_cluster(struct conf *c, const char *cluster, struct error *ret_error) MUST_CHECK;
void conf_fini(struct conf *c);
void conf_print_help(void);

/*
 * etcd's ids: a member's is the first 8 bytes, big-endian, of the SHA-1 of its peer URLs, sorted and concatenated, and
 * the token; a cluster's of its members' ids, sorted, 8 bytes big-endian each.
 */
uint64_t conf_member_id(char *const *peer_urls, unsigned count, const char *token);
uint64_t conf_cluster_id(const struct members *members);

#endif
