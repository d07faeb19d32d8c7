/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The option table: one row for each option of raftd, and of etcd 3.4 to 3.7.1. An unsupported option is refused if it asks for
 * protection or for cluster discovery, because ignoring it would expose the member or form a different cluster. The other unsupported
 * options are harmless, and are ignored.
 */
#include "raftd/config/conf.h"

#include <stddef.h>

#define PEER_DEFAULT "http://localhost:2380"
#define CLIENT_DEFAULT "http://localhost:2379"

/* Defaults from limits.h, repeated as plain numbers because the table needs them as strings. */
#define DEFAULT_TEXT(number) #number
#define DEFAULT_OF(number) DEFAULT_TEXT(number)
#define MEMTABLE_DEFAULT 67108864
#define REQUEST_DEFAULT 1572864
#define TXN_OPS_DEFAULT 128
#define STREAMS_DEFAULT 100000
#define COST_DEFAULT 10
#define TOKEN_TTL_DEFAULT 300
_Static_assert(MEMTABLE_DEFAULT == MEMTABLE_BYTES && REQUEST_DEFAULT == REQUEST_BYTES_MAX && TXN_OPS_DEFAULT == TXN_OPS_MAX &&
                   STREAMS_DEFAULT == CONN_STREAMS_MAX && COST_DEFAULT == BCRYPT_COST,
               "one default");

/* clang-format off */
#define TEXT(name, field, value, help) {name, OPTION_TEXT, offsetof(struct conf_flags, field), value, 0, 0, help}
#define FILE_PATH(name, field, value, help) {name, OPTION_FILE, offsetof(struct conf_flags, field), value, 0, 0, help}
#define IDLE(name, help) {name, OPTION_IDLE, 0, NULL, 0, 0, help}
#define IDLE_BOOL(name, help) {name, OPTION_IDLE_BOOL, 0, NULL, 0, 0, help}
#define REFUSED(name, value, help) {name, OPTION_REFUSED, 0, value, 0, 0, help}
#define REFUSED_BOOL(name, value, help) {name, OPTION_REFUSED_BOOL, 0, value, 0, 0, help}
/* clang-format on */

/* Why an option is refused or ignored. Each text ends a sentence that begins with the option's name. */
#define NO_ORIGINS "nobody is refused for where a request comes from. Leave it out where that is fine, or listen on 127.0.0.1 only"
#define NO_DISCOVERY "there is no discovery. Name all members in --initial-cluster"
#define NO_FILE "configuration files are not read. Give what it says as options, or in the environment"
#define NO_PROXY "this is no proxy. Point clients at the members"
#define NOT_BY_ADDRESS "members are judged by their certificates alone, wherever they come from"
#define OLD_CA "etcd has dropped it. Use --trusted-ca-file or --peer-trusted-ca-file"
#define NO_CLIENT "nothing here connects to the client URLs"
#define NOT_DISCOVERED "there is no discovery"
#define NOT_COMPACTED "compaction takes its own turns, and disturbs nobody"
#define NO_HTTP "of HTTP/1.1 there are health and version only, at the client URLs"
#define ONE_PLACE "the log is kept in --data-dir"
#define NO_BBOLT "the store is no bbolt file"
#define OWN_VALUE "raftd has a fixed value for it"
#define NO_V2 "there is no v2 API"
#define PLAIN_LOG "the log is lines of text on standard error"
#define NO_TRACING "there is no tracing"
#define ALWAYS_SYNCED "what is acknowledged is always on the disk"
#define NO_GATE "it switches something that is etcd's alone"

/* clang-format off */
static const struct option_row rows[] = {
    TEXT("name", name, "default", "a name for this member, unique in its cluster"),
    TEXT("data-dir", data_dir, "", "where everything is kept (empty: NAME.etcd here)"),
    TEXT("listen-client-urls", listen_client_urls, CLIENT_DEFAULT, "where clients connect: http://IP:PORT or unix:///PATH, with commas"),
    TEXT("advertise-client-urls", advertise_client_urls, CLIENT_DEFAULT, "the same as clients elsewhere see it"),
    TEXT("listen-peer-urls", listen_peer_urls, PEER_DEFAULT, "where other members connect"),
    TEXT("initial-advertise-peer-urls", initial_advertise_peer_urls, PEER_DEFAULT, "the same as other members see it"),
    TEXT("initial-cluster", initial_cluster, "", "NAME=PEER-URL of every member of a new cluster, with commas (empty: only this one)"),
    TEXT("initial-cluster-state", initial_cluster_state, "new", "new: begin a cluster; existing: join one that this member was added to"),
    TEXT("initial-cluster-token", initial_cluster_token, "etcd-cluster", "tells clusters with equal URLs apart"),
    {"heartbeat-interval", OPTION_NUMBER, offsetof(struct conf_flags, heartbeat_ms), "100", 1, 10000, "milliseconds between a leader's heartbeats"},
    {"election-timeout", OPTION_NUMBER, offsetof(struct conf_flags, election_ms), "1000", 5, 50000, "milliseconds without a leader before an election; at least 5 heartbeats"},
    {"pre-vote", OPTION_BOOL, offsetof(struct conf_flags, pre_vote), "true", 0, 0, "ask before an election whether it could be won (always on)"},
    {"strict-reconfig-check", OPTION_BOOL, offsetof(struct conf_flags, strict_reconfig_check), "true", 0, 0, "refuse changes of the members that could cost the quorum"},
    {"force-new-cluster", OPTION_BOOL, offsetof(struct conf_flags, force_new_cluster), "false", 0, 0, "go on as the only member, with this data directory: when the others are lost for good"},
    {"hold-cluster-version", OPTION_BOOL, offsetof(struct conf_flags, hold_cluster_version), "false", 0, 0, "while any member says so, the cluster uses nothing that the version before does not know: there is a way back to it"},
    {"max-learners", OPTION_NUMBER, offsetof(struct conf_flags, max_learners), DEFAULT_OF(LEARNERS_MAX_DEFAULT), 1, 15, "members that do not vote, at most"},
    {"max-request-bytes", OPTION_NUMBER, offsetof(struct conf_flags, request_bytes_max), DEFAULT_OF(REQUEST_DEFAULT), 1, UINT32_MAX, "a request of a client, at most"},
    {"max-txn-ops", OPTION_NUMBER, offsetof(struct conf_flags, txn_ops_max), DEFAULT_OF(TXN_OPS_DEFAULT), 1, UINT32_MAX, "operations in a transaction, at most"},
    {"max-client-requests-per-second", OPTION_NUMBER, offsetof(struct conf_flags, client_rates.requests), "0", 0, 1000000000, "of each client, for long (0: as many as fit)"},
    {"max-client-requests-burst", OPTION_NUMBER, offsetof(struct conf_flags, client_rates.requests_burst), "0", 0, 1000000000, "of them at once (0: those of a second)"},
    {"max-client-bytes-per-second", OPTION_NUMBER, offsetof(struct conf_flags, client_rates.bytes), "0", 0, 1000000000000, "the same for bytes, of requests and answers"},
    {"max-client-bytes-burst", OPTION_NUMBER, offsetof(struct conf_flags, client_rates.bytes_burst), "0", 0, 1000000000000, "of them at once (0: those of a second)"},
    FILE_PATH("client-limits-file", client_limits_file, "", "where the four limits above stand, as in the environment; read again at SIGHUP"),
    {"max-concurrent-streams", OPTION_NUMBER, offsetof(struct conf_flags, streams_max), DEFAULT_OF(STREAMS_DEFAULT), 1, UINT32_MAX, "calls that a client may have under way on one connection, at most"},
    {"grpc-keepalive-min-time", OPTION_DURATION, offsetof(struct conf_flags, ping_interval_ns), "5s", 0, INT64_MAX / 2, "a client that pings more often than this, and for no reason, is shown out (0s: it may)"},
    {"grpc-keepalive-interval", OPTION_DURATION, offsetof(struct conf_flags, silence_ns), "2h", 0, INT64_MAX / 2, "a client that has said nothing for so long is asked whether it is there (0s: never)"},
    {"grpc-keepalive-timeout", OPTION_DURATION, offsetof(struct conf_flags, reply_ns), "20s", 0, INT64_MAX / 2, "how long it has to answer (0s: it is not asked)"},
    {"snapshot-count", OPTION_NUMBER, offsetof(struct conf_flags, snapshot_count), DEFAULT_OF(SNAPSHOT_COUNT_DEFAULT), 1, 1000000000, "entries that are kept for members which are behind, beside the catch-up ones"},
    {"snapshot-catchup-entries", OPTION_NUMBER, offsetof(struct conf_flags, snapshot_catchup), DEFAULT_OF(SNAPSHOT_CATCHUP_DEFAULT), 1, 1000000000, "entries that stay when older ones go; a member behind them gets a snapshot"},
    {"memtable-bytes", OPTION_NUMBER, offsetof(struct conf_flags, memtable_bytes), DEFAULT_OF(MEMTABLE_DEFAULT), MEMTABLE_BYTES_MIN, 1073741824, "changes that are held in memory before they go into a segment of the store"},
    TEXT("auto-compaction-mode", compaction_mode, "periodic", "periodic: --auto-compaction-retention is a time; revision: a number of revisions"),
    TEXT("auto-compaction-retention", compaction_retention, "0", "how much history stays: 5m or 72h, a number alone means hours (0: all, until somebody compacts)"),
    {"quota-backend-bytes", OPTION_NUMBER, offsetof(struct conf_flags, quota_bytes), "0", INT64_MIN, INT64_MAX, "what the store may take on disk; history gives way before writes are refused (0: what the disk has)"},
    {"corrupt-check-time", OPTION_DURATION, offsetof(struct conf_flags, corrupt_check_ns), "0s", 0, INT64_MAX / 2, "the leader has members compare what they hold this often (0s: never)"},
    {"initial-corrupt-check", OPTION_BOOL, offsetof(struct conf_flags, initial_corrupt_check), "false", 0, 0, "compare what is stored with the other members' before serving clients"},
    {"watch-progress-notify-interval", OPTION_DURATION, offsetof(struct conf_flags, progress_notify_ns), "10m", 0, INT64_MAX / 2, "a watch that asks for it is told this often that nothing has changed (at least 100ms)"},
    {"scrub-time", OPTION_DURATION, offsetof(struct conf_flags, scrub_ns), "24h", 0, INT64_MAX / 2, "the store is read from the disk, to find damage, this often (0s: never)"},
    TEXT("backup-dir", backup_dir, "", "this member makes backups by itself, and keeps them there (empty: none)"),
    {"backup-interval", OPTION_DURATION, offsetof(struct conf_flags, backup_ns), "24h", 1000000000, INT64_MAX / 4, "how often"},
    {"backup-count", OPTION_NUMBER, offsetof(struct conf_flags, backup_count), "7", 1, 100000, "how many are kept: the newest"},
    TEXT("auth-token", auth_token, "simple", "what clients get for a password: simple tokens, or jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m"),
    {"auth-token-ttl", OPTION_NUMBER, offsetof(struct conf_flags, auth_token_ttl), DEFAULT_OF(TOKEN_TTL_DEFAULT), 0, UINT32_MAX, "seconds that a simple token lives on after it was used (0: 300)"},
    {"bcrypt-cost", OPTION_NUMBER, offsetof(struct conf_flags, bcrypt_cost), DEFAULT_OF(COST_DEFAULT), BCRYPT_COST_MIN, BCRYPT_COST_MAX, "of hashing passwords: one more takes twice as long, for whoever guesses, too"},
    FILE_PATH("cert-file", client_tls.cert_file, "", "for https:// at the client URLs: the certificate that is shown there, in PEM"),
    FILE_PATH("key-file", client_tls.key_file, "", "its private key"),
    FILE_PATH("trusted-ca-file", client_tls.trusted_ca_file, "", "clients must show a certificate that one of these CAs has issued"),
    {"client-cert-auth", OPTION_BOOL, offsetof(struct conf_flags, client_tls.cert_auth), "false", 0, 0, "the same, and its common name is the user's name"},
    FILE_PATH("client-crl-file", client_tls.crl_file, "", "certificates of clients that are revoked"),
    TEXT("client-cert-allowed-hostname", client_tls.allowed_hostname, "", "clients' certificates must be for one of these hosts, with commas"),
    FILE_PATH("peer-cert-file", peer_tls.cert_file, "", "for https:// between members: the certificate that is shown to them, in PEM"),
    FILE_PATH("peer-key-file", peer_tls.key_file, "", "its private key"),
    FILE_PATH("peer-trusted-ca-file", peer_tls.trusted_ca_file, "", "members must show a certificate that one of these CAs has issued"),
    {"peer-client-cert-auth", OPTION_BOOL, offsetof(struct conf_flags, peer_tls.cert_auth), "false", 0, 0, "the same, with the system's CAs if there is no such file"},
    TEXT("peer-cert-allowed-cn", peer_tls.allowed_cn, "", "members' certificates must have one of these common names, with commas"),
    TEXT("peer-cert-allowed-hostname", peer_tls.allowed_hostname, "", "members' certificates must be for one of these hosts, with commas"),
    FILE_PATH("peer-client-cert-file", peer_tls.client_cert_file, "", "another certificate for members that are dialled"),
    FILE_PATH("peer-client-key-file", peer_tls.client_key_file, "", "its private key"),
    FILE_PATH("peer-crl-file", peer_tls.crl_file, "", "certificates of members that are revoked"),
    {"auto-tls", OPTION_BOOL, offsetof(struct conf_flags, client_tls.auto_tls), "false", 0, 0, "https:// at the client URLs with a certificate that this member makes itself: encryption, and no proof of who is there"},
    {"peer-auto-tls", OPTION_BOOL, offsetof(struct conf_flags, peer_tls.auto_tls), "false", 0, 0, "the same between members"},
    {"self-signed-cert-validity", OPTION_NUMBER, offsetof(struct conf_flags, self_signed_years), "1", 1, 100, "years that such a certificate is valid; the first start after that makes another"},
    TEXT("tls-min-version", tls_min_version, "TLS1.2", "the oldest version of TLS that is spoken: TLS1.2 or TLS1.3"),
    TEXT("tls-max-version", tls_max_version, "", "the newest one, likewise (empty: no limit)"),
    TEXT("cipher-suites", cipher_suites, "", "ciphers of TLS 1.2, by their IANA names, with commas (empty: all that are strong)"),
    TEXT("feature-gates", feature_gates, "", "NAME=BOOL of etcd's, with commas; InitialCorruptCheck is the name of --initial-corrupt-check in newer versions, others change nothing"),
    TEXT("log-level", log_level, "info", "error, warn, notice, info or debug; panic and fatal are error"),
    TEXT("run-as", run_as, "", "a user, by name or number: root goes on as that one (empty: it stays root, without root's rights)"),
    {"sandbox", OPTION_BOOL, offsetof(struct conf_flags, sandbox), "true", 0, 0, "give up all that a member does not need: capabilities, other files, system calls, debuggers"},
    {"version", OPTION_BOOL, offsetof(struct conf_flags, version), "false", 0, 0, "print the version and exit"},
    {"help", OPTION_BOOL, offsetof(struct conf_flags, help), "false", 0, 0, "print this and exit"},

    REFUSED("ca-file", "", OLD_CA),
    REFUSED("peer-ca-file", "", OLD_CA),
    REFUSED("cors", "*", NO_ORIGINS),
    REFUSED("host-whitelist", "*", NO_ORIGINS),
    REFUSED("discovery", "", NO_DISCOVERY),
    REFUSED("discovery-token", "", NO_DISCOVERY),
    REFUSED("discovery-endpoints", "", NO_DISCOVERY),
    REFUSED("discovery-srv", "", NO_DISCOVERY),
    REFUSED("discovery-srv-name", "", NO_DISCOVERY),
    REFUSED_BOOL("discovery-insecure-transport", "true", NO_DISCOVERY),
    REFUSED("discovery-cert", "", NO_DISCOVERY),
    REFUSED("discovery-key", "", NO_DISCOVERY),
    REFUSED("discovery-cacert", "", NO_DISCOVERY),
    REFUSED("discovery-user", "", NO_DISCOVERY),
    REFUSED("discovery-password", "", NO_DISCOVERY),
    REFUSED("config-file", "", NO_FILE),
    REFUSED("proxy", "off", NO_PROXY),

    IDLE_BOOL("peer-skip-client-san-verification", NOT_BY_ADDRESS),
    IDLE("client-cert-file", NO_CLIENT),
    IDLE("client-key-file", NO_CLIENT),
    IDLE("discovery-dial-timeout", NOT_DISCOVERED),
    IDLE("discovery-request-timeout", NOT_DISCOVERED),
    IDLE("discovery-keepalive-time", NOT_DISCOVERED),
    IDLE("discovery-keepalive-timeout", NOT_DISCOVERED),
    IDLE_BOOL("discovery-insecure-skip-tls-verify", NOT_DISCOVERED),
    IDLE("discovery-fallback", NOT_DISCOVERED),
    IDLE("discovery-proxy", NOT_DISCOVERED),
    IDLE("compaction-batch-limit", NOT_COMPACTED),
    IDLE("compaction-sleep-interval", NOT_COMPACTED),
    IDLE("compact-hash-check-time", NOT_COMPACTED),
    IDLE_BOOL("compact-hash-check-enabled", NOT_COMPACTED),
    IDLE("listen-client-http-urls", NO_HTTP),
    IDLE("listen-metrics-urls", NO_HTTP),
    IDLE("metrics", NO_HTTP),
    IDLE_BOOL("enable-pprof", NO_HTTP),
    IDLE_BOOL("enable-grpc-gateway", NO_HTTP),
    IDLE("wal-dir", ONE_PLACE),
    IDLE("backend-bbolt-freelist-type", NO_BBOLT),
    IDLE("backend-batch-interval", NO_BBOLT),
    IDLE("backend-batch-limit", NO_BBOLT),
    IDLE("bootstrap-defrag-threshold-megabytes", NO_BBOLT),
    IDLE_BOOL("memory-mlock", NO_BBOLT),
    IDLE("max-snapshots", OWN_VALUE),
    IDLE("max-wals", OWN_VALUE),
    IDLE("raft-read-timeout", OWN_VALUE),
    IDLE("raft-write-timeout", OWN_VALUE),
    IDLE_BOOL("initial-election-tick-advance", OWN_VALUE),
    IDLE_BOOL("socket-reuse-port", OWN_VALUE),
    IDLE_BOOL("socket-reuse-address", OWN_VALUE),
    IDLE("warning-apply-duration", OWN_VALUE),
    IDLE("warning-unary-request-duration", OWN_VALUE),
    IDLE("downgrade-check-time", OWN_VALUE),
    IDLE("v2-deprecation", NO_V2),
    IDLE_BOOL("enable-v2", NO_V2),
    IDLE("enable-v2v3", NO_V2),
    IDLE("proxy-failure-wait", NO_V2),
    IDLE("proxy-refresh-interval", NO_V2),
    IDLE("proxy-dial-timeout", NO_V2),
    IDLE("proxy-write-timeout", NO_V2),
    IDLE("proxy-read-timeout", NO_V2),
    IDLE("logger", PLAIN_LOG),
    IDLE("log-outputs", PLAIN_LOG),
    IDLE("log-format", PLAIN_LOG),
    IDLE("log-package-levels", PLAIN_LOG),
    IDLE_BOOL("debug", PLAIN_LOG),
    IDLE_BOOL("enable-log-rotation", PLAIN_LOG),
    IDLE("log-rotation-config-json", PLAIN_LOG),
    IDLE_BOOL("enable-distributed-tracing", NO_TRACING),
    IDLE("distributed-tracing-address", NO_TRACING),
    IDLE("distributed-tracing-service-name", NO_TRACING),
    IDLE("distributed-tracing-instance-id", NO_TRACING),
    IDLE("distributed-tracing-sampling-rate", NO_TRACING),
    IDLE_BOOL("unsafe-no-fsync", ALWAYS_SYNCED),
    IDLE_BOOL("enable-lease-checkpoint", NO_GATE),
    IDLE_BOOL("enable-lease-checkpoint-persist", NO_GATE),
    IDLE_BOOL("stop-grpc-service-on-defrag", NO_GATE),
    IDLE_BOOL("txn-mode-write-with-shared-buffer", NO_GATE),
    IDLE_BOOL("set-member-localaddr", NO_GATE),
};
/* clang-format on */

const struct option_table conf_options = {
    .rows = rows, .row_count = sizeof rows / sizeof *rows, .env_prefix = "ETCD", .old_prefix = "experimental-"};
