/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The option table: one row for each option of raftd, and of etcd 3.4 to 3.7.1. An unsupported option is refused if it asks for
 * protection or for cluster discovery, because ignoring it would expose the member or form a different cluster. The other unsupported
 * options are harmless, and are ignored.
 */
#include "raftd/config/conf.h"

#include <stddef.h>

#include "common/array.h"

#define PEER_DEFAULT "http://localhost:2380"
#define CLIENT_DEFAULT "http://localhost:2379"

/* Defaults from limits.h, repeated as plain numbers because the table needs them as strings. */
#define DEFAULT_TEXT(number) #number
#define DEFAULT_OF(number) DEFAULT_TEXT(number)
#define TXN_OPS_DEFAULT 128
#define STREAMS_DEFAULT 100000
#define COST_DEFAULT 10
#define TOKEN_TTL_DEFAULT 300
#define MEMTABLE_DEFAULT "64MiB"
#define REQUEST_DEFAULT "1.5MiB"
_Static_assert(MEMTABLE_BYTES == 64 << 20 && REQUEST_BYTES_MAX == 3 << 19 && TXN_OPS_DEFAULT == TXN_OPS_MAX &&
                   STREAMS_DEFAULT == CONN_STREAMS_MAX && COST_DEFAULT == BCRYPT_COST,
               "one default");

#define DURATION_MAX (INT64_MAX / 2)

/* clang-format off */
#define ROW(kind, name, field, value, min, max, help) {name, kind, offsetof(struct conf_flags, field), value, min, max, help}
#define HEADING(title) {"", OPTION_HEADING, 0, NULL, 0, 0, title}
#define TEXT(name, field, value, help) ROW(OPTION_TEXT, name, field, value, 0, 0, help)
#define LIST(name, field, value, help) ROW(OPTION_LIST, name, field, value, 0, 0, help)
#define FILES(name, field, value, help) ROW(OPTION_FILES, name, field, value, 0, 0, help)
#define FILE_PATH(name, field, value, help) ROW(OPTION_FILE, name, field, value, 0, 0, help)
#define SWITCH(name, field, value, help) ROW(OPTION_BOOL, name, field, value, 0, 0, help)
#define NUMBER(...) ROW(OPTION_NUMBER, __VA_ARGS__)
#define SIZE(...) ROW(OPTION_SIZE, __VA_ARGS__)
#define MILLISECONDS(...) ROW(OPTION_MILLISECONDS, __VA_ARGS__)
#define SECONDS(...) ROW(OPTION_SECONDS, __VA_ARGS__)
#define DURATION(...) ROW(OPTION_DURATION, __VA_ARGS__)
#define IDLE(name, help) {name, OPTION_IDLE, 0, NULL, 0, 0, help}
#define IDLE_BOOL(name, help) {name, OPTION_IDLE_BOOL, 0, NULL, 0, 0, help}
#define REFUSED(name, value, help) {name, OPTION_REFUSED, 0, value, 0, 0, help}
#define REFUSED_BOOL(name, value, help) {name, OPTION_REFUSED_BOOL, 0, value, 0, 0, help}
/* clang-format on */

/* Why an option is refused or ignored. Each text ends a sentence that begins with the option's name. */
#define NO_DISCOVERY "raftd does not support a discovery service. List all members in --initial-cluster"
#define NO_PROXY "raftd has no proxy mode. Point clients at the members"
#define NOT_BY_ADDRESS "raftd checks a peer's certificate, but never its source address"
#define OLD_CA "etcd has removed this option. Use --trusted-ca-file or --peer-trusted-ca-file"
#define NO_CLIENT "raftd never connects to its own client URLs"
#define NOT_DISCOVERED "raftd does not use a discovery service"
#define NOT_COMPACTED "raftd paces compaction itself"
#define NO_HASH_CHECK "raftd compares members as set by --corrupt-check-time"
#define NO_BBOLT "raftd does not use bbolt"
#define OWN_VALUE "this setting is fixed in raftd"
#define NO_V2 "raftd has no v2 API"
#define PLAIN_LOG "raftd's log is set by --log-level, --log-format and --log-outputs"
#define NO_TRACING "raftd does not support tracing"
#define ALWAYS_SYNCED "raftd always syncs a write before it acknowledges it"
#define NO_GATE "raftd does not have this feature gate"

/* clang-format off */
static const struct option_row rows[] = {
    HEADING("Member"),
    FILE_PATH("config-file", config_file, "",
        "Read the options from this YAML file, in etcd's format. etcd's options on the command line and in the environment are then ignored."),
    TEXT("name", name, "default", "NAME\tName of this member, unique in its cluster."),
    TEXT("data-dir", data_dir, "",
        "DIR\tDirectory for the member's data. If it is not set, raftd uses NAME.etcd in the working directory."),
    TEXT("wal-dir", wal_dir, "",
        "DIR\tDirectory for the write-ahead log, usually on a disk of its own. If it is not set, the log is in the data directory."),

    HEADING("Addresses"),
    TEXT("listen-client-urls", listen_client_urls, CLIENT_DEFAULT, "URLS\tURLs to listen on for clients."),
    TEXT("listen-client-http-urls", listen_client_http_urls, "", "URLS\tAdditional URLs that serve the HTTP endpoints, but not gRPC."),
    TEXT("advertise-client-urls", advertise_client_urls, CLIENT_DEFAULT,
        "URLS\tURLs at which clients reach this member. Required if --listen-client-urls is set."),
    TEXT("listen-peer-urls", listen_peer_urls, PEER_DEFAULT, "URLS\tURLs to listen on for other members."),
    TEXT("initial-advertise-peer-urls", initial_advertise_peer_urls, PEER_DEFAULT,
        "URLS\tURLs at which other members reach this member. Used only at the first start."),
    TEXT("listen-metrics-urls", listen_metrics_urls, "",
        "URLS\tMore URLs for /metrics, /health, /livez and /readyz. They respond during startup too, and serve no keys."),

    HEADING("Cluster bootstrap (first start only)"),
    TEXT("initial-cluster", initial_cluster, "",
        "NAME=URL,...\tPeer URLs of all members, including this one. If it is not set, the cluster has only this member."),
    TEXT("initial-cluster-state", initial_cluster_state, "new",
        "STATE\tUse new to create a cluster, or existing to join one after etcdctl member add."),
    TEXT("initial-cluster-token", initial_cluster_token, "etcd-cluster", "TOKEN\tDistinguishes clusters that use the same peer URLs."),
    TEXT("discovery-srv", discovery_srv, "", "DOMAIN\tFind the members in the DNS SRV records of this domain, instead of --initial-cluster."),
    TEXT("discovery-srv-name", discovery_srv_name, "", "NAME\tSuffix of the SRV service names, for several clusters in one domain."),

    HEADING("Membership and upgrades"),
    SWITCH("strict-reconfig-check", strict_reconfig_check, "true", "Reject membership changes that could lose the quorum."),
    NUMBER("max-learners", max_learners, DEFAULT_OF(LEARNERS_MAX_DEFAULT), 0, PLAIN_LEARNERS_MAX,
        "Maximum number of learners (non-voting members), 0 to 15."),
    SWITCH("tiebreaker", tiebreaker, "false",
        "Vote and store all data, but hand the leadership to a healthy ordinary voter."),
    SWITCH("hold-cluster-version", hold_cluster_version, "false",
        "Do not raise the cluster version, so that a downgrade to the previous release stays possible."),
    SWITCH("force-new-cluster", force_new_cluster, "false",
        "Remove all other members and continue alone with this member's data. Use it for one start, after the quorum is permanently "
        "lost."),

    HEADING("Elections"),
    MILLISECONDS("heartbeat-interval", heartbeat_ms, "100", 1, 10000, "Time between the leader's heartbeats, 1 to 10000 milliseconds."),
    MILLISECONDS("election-timeout", election_ms, "1000", 5, 50000,
        "Time without a leader before an election starts, 5 to 50000 milliseconds and at least 5 heartbeat intervals."),
    SWITCH("pre-vote", pre_vote, "true", "Check that an election can be won before starting it. It cannot be turned off."),

    HEADING("Request limits and rate limits"),
    SIZE("max-request-bytes", request_bytes_max, REQUEST_DEFAULT, 0, UINT32_MAX,
        "Maximum size of a request. Values above 15MiB are reduced to that, with a warning."),
    NUMBER("max-txn-ops", txn_ops_max, DEFAULT_OF(TXN_OPS_DEFAULT), 0, UINT32_MAX,
        "Maximum number of operations in a transaction. Values above 4096 are reduced to that, with a warning."),
    NUMBER("max-client-requests-per-second", client_rates.requests, "0", 0, 1000000000,
        "Rate limit for the requests of each client at this member. 0 is unlimited."),
    NUMBER("max-client-requests-burst", client_rates.requests_burst, "0", 0, 1000000000,
        "Number of requests that a client can send at once. 0 means one second's worth."),
    SIZE("max-client-bytes-per-second", client_rates.bytes, "0", 0, 1000000000000,
        "Rate limit for the request and response bytes of each client at this member. 0 is unlimited."),
    SIZE("max-client-bytes-burst", client_rates.bytes_burst, "0", 0, 1000000000000,
        "Number of bytes that a client can transfer at once. 0 means one second's worth."),
    FILE_PATH("client-limits-file", client_limits_file, "",
        "Read the four rate limits from this file instead of the options, and reload it on SIGHUP."),

    HEADING("Client connections"),
    NUMBER("max-concurrent-streams", streams_max, DEFAULT_OF(STREAMS_DEFAULT), 0, UINT32_MAX,
        "Maximum number of concurrent calls on one connection. The default is also the highest value."),
    DURATION("grpc-keepalive-min-time", ping_interval_ns, "5s", 0, DURATION_MAX,
        "Minimum time between a client's keepalive pings. 0 allows any rate."),
    DURATION("grpc-keepalive-interval", silence_ns, "2h", 0, DURATION_MAX,
        "Idle time after which raftd pings a client. 0 disables these pings."),
    DURATION("grpc-keepalive-timeout", reply_ns, "20s", 0, DURATION_MAX,
        "Time to wait for a response to that ping before closing the connection. 0 disables these pings."),
    DURATION("watch-progress-notify-interval", progress_notify_ns, "10m", 0, DURATION_MAX,
        "Time between progress notifications on idle watches that request them, at least 100ms."),

    HEADING("HTTP"),
    SWITCH("enable-grpc-gateway", enable_gateway, "true", "Serve the API over plain HTTP at the client URLs."),
    SWITCH("enable-ui", enable_ui, "true", "Serve the read-only web page at /ui/ of the client URLs. It needs the gateway."),
    LIST("cors", cors, "", "ORIGIN,...\tAccept HTTP requests from web pages of these origins, or of all with *. Others are rejected."),
    LIST("host-whitelist", host_whitelist, "",
        "HOST,...\tWithout TLS, accept only HTTP requests for these host names or addresses, or for all with *."),

    HEADING("Storage and compaction"),
    SIZE("quota-backend-bytes", quota_bytes, "0", INT64_MIN, INT64_MAX,
        "Maximum size of the store on disk, without the write-ahead log. With 0, only the disk limits it."),
    TEXT("auto-compaction-mode", compaction_mode, "periodic",
        "MODE\tUnit of --auto-compaction-retention: periodic for a time, or revision for a number of revisions."),
    TEXT("auto-compaction-retention", compaction_retention, "0",
        "AMOUNT\tHistory to keep: a duration or a number of hours, or a number of revisions. 0 disables automatic compaction."),
    SIZE("memory-bytes", memory_bytes, "0", 0, INT64_MAX,
        "Memory that this member stays within, which also limits one change. 0 means the limit of its cgroup or machine."),
    SIZE("memtable-bytes", memtable_bytes, MEMTABLE_DEFAULT, MEMTABLE_BYTES_MIN, 1073741824,
        "Amount of changes held in memory before they are flushed to a segment, 64KiB to 1GiB."),
    NUMBER("snapshot-count", snapshot_count, DEFAULT_OF(SNAPSHOT_COUNT_DEFAULT), 0, 1000000000,
        "Number of applied log entries kept in memory for slow followers, in addition to the catch-up entries."),
    NUMBER("snapshot-catchup-entries", snapshot_catchup, DEFAULT_OF(SNAPSHOT_CATCHUP_DEFAULT), 0, 1000000000,
        "Number of log entries that remain when the log in memory is truncated. A follower that needs older ones gets a snapshot."),

    HEADING("Corruption checks"),
    DURATION("corrupt-check-time", corrupt_check_ns, "0s", 0, DURATION_MAX,
        "Time between comparisons of all members' data by the leader. 0 disables them."),
    SWITCH("initial-corrupt-check", initial_corrupt_check, "false",
        "Compare this member's data with the other members' before serving clients."),
    DURATION("scrub-time", scrub_ns, "24h", 0, DURATION_MAX, "Time between checksum scans of this member's store. 0 disables them."),

    HEADING("Backups"),
    TEXT("backup-dir", backup_dir, "", "DIR\tWrite periodic backups to this directory."),
    DURATION("backup-interval", backup_ns, "24h", 1000000000, INT64_MAX / 4, "Time between backups, at least 1s."),
    NUMBER("backup-count", backup_count, "7", 1, 100000, "Number of backups to keep."),
    TEXT("snapshot-format", snapshot_format, "raftd",
        "FORMAT\tFormat of the files of etcdctl and raftctl snapshot save: raftd, or etcd for jobs that use etcdutl."),

    HEADING("Authentication"),
    TEXT("auth-token", auth_token, "simple",
        "TYPE\tType of the tokens that clients get at login: simple, or jwt,sign-method=METHOD,priv-key=FILE,pub-key=FILE,ttl=5m."),
    SECONDS("auth-token-ttl", auth_token_ttl, DEFAULT_OF(TOKEN_TTL_DEFAULT), 0, UINT32_MAX,
        "Time after its last use at which a simple token expires. 0 selects the default."),
    NUMBER("bcrypt-cost", bcrypt_cost, DEFAULT_OF(COST_DEFAULT), 0, BCRYPT_COST_MAX,
        "Cost of hashing new passwords, 4 to 31. Each step doubles the time."),

    HEADING("TLS for clients"),
    FILE_PATH("cert-file", client_tls.cert_file, "", "Server certificate for https:// client URLs, followed by its intermediate CAs."),
    FILE_PATH("key-file", client_tls.key_file, "", "Private key for --cert-file."),
    FILE_PATH("trusted-ca-file", client_tls.trusted_ca_file, "", "Require client certificates that are issued by one of these CAs."),
    SWITCH("client-cert-auth", client_tls.cert_auth, "false", "Require client certificates, and use their common name as the user name."),
    FILES("client-crl-file", client_tls.crl_files, "", "Certificate revocation lists for clients, in PEM or DER."),
    LIST("client-cert-allowed-hostname", client_tls.allowed_hostname, "",
        "HOST,...\tAccept only client certificates for one of these host names or addresses."),
    SWITCH("auto-tls", client_tls.auto_tls, "false",
        "Generate a self-signed certificate for the client URLs. It encrypts traffic, but does not authenticate the server."),

    HEADING("TLS between members"),
    FILE_PATH("peer-cert-file", peer_tls.cert_file, "",
        "Certificate for https:// peer URLs. It must be valid for both server and client authentication."),
    FILE_PATH("peer-key-file", peer_tls.key_file, "", "Private key for --peer-cert-file."),
    FILE_PATH("peer-trusted-ca-file", peer_tls.trusted_ca_file, "", "Require peer certificates that are issued by one of these CAs."),
    SWITCH("peer-client-cert-auth", peer_tls.cert_auth, "false",
        "Require peer certificates. Without --peer-trusted-ca-file, the system's CAs are trusted."),
    LIST("peer-cert-allowed-cn", peer_tls.allowed_cn, "", "NAME,...\tAccept only peer certificates with one of these common names."),
    LIST("peer-cert-allowed-hostname", peer_tls.allowed_hostname, "",
        "HOST,...\tAccept only peer certificates for one of these host names or addresses."),
    FILE_PATH("peer-client-cert-file", peer_tls.client_cert_file, "",
        "Certificate for outgoing peer connections, instead of --peer-cert-file."),
    FILE_PATH("peer-client-key-file", peer_tls.client_key_file, "", "Private key for --peer-client-cert-file."),
    FILES("peer-crl-file", peer_tls.crl_files, "", "Certificate revocation lists for members, in PEM or DER."),
    SWITCH("peer-auto-tls", peer_tls.auto_tls, "false", "Generate a self-signed certificate for the peer URLs."),

    HEADING("TLS for both"),
    NUMBER("self-signed-cert-validity", self_signed_years, "1", 0, 100,
        "YEARS\tValidity of generated certificates, 1 to 100 years. The first start after they expire replaces them."),
    TEXT("tls-min-version", tls_min_version, "TLS1.2", "VERSION\tLowest TLS version: TLS1.2 or TLS1.3."),
    TEXT("tls-max-version", tls_max_version, "", "VERSION\tHighest TLS version: TLS1.2 or TLS1.3."),
    TEXT("cipher-suites", cipher_suites, "",
        "NAME,...\tAllow only these TLS 1.2 cipher suites, such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256."),

    HEADING("Privileges"),
    TEXT("run-as", run_as, "", "USER\tSwitch to this user, by name or number, when started as root."),
    SWITCH("sandbox", sandbox, "true", "Drop capabilities, and restrict file access, system calls and debugging."),

    HEADING("Logging"),
    TEXT("log-level", log_level, "info", "LEVEL\tLowest severity to log: error, warn, notice, info or debug."),
    TEXT("log-format", log_format, "console", "FORMAT\tFormat of the log: console for text, or json."),
    TEXT("log-outputs", log_outputs, "stderr", "OUTPUT,...\tDestinations of the log: stderr, stdout, or files to append to."),
    DURATION("warning-apply-duration", slow_apply_ns, "0s", 0, DURATION_MAX,
        "Log a warning if applying one log entry takes longer than this. 0 disables the warning."),
    DURATION("warning-unary-request-duration", slow_request_ns, "0s", 0, DURATION_MAX,
        "Log a warning if a request that is not a stream takes longer than this. 0 disables the warning."),

    HEADING("Other"),
    LIST("feature-gates", feature_gates, "",
        "NAME=BOOL,...\tetcd's feature gates. InitialCorruptCheck sets --initial-corrupt-check; the others are ignored with a warning."),
    SWITCH("version", version, "false", "Print the version and exit."),
    SWITCH("help", help, "false", "Print the options and exit. -h does the same."),

    REFUSED("ca-file", "", OLD_CA),
    REFUSED("peer-ca-file", "", OLD_CA),
    REFUSED("discovery", "", NO_DISCOVERY),
    REFUSED("discovery-token", "", NO_DISCOVERY),
    REFUSED("discovery-endpoints", "", NO_DISCOVERY),
    REFUSED_BOOL("discovery-insecure-transport", "true", NO_DISCOVERY),
    REFUSED("discovery-cert", "", NO_DISCOVERY),
    REFUSED("discovery-key", "", NO_DISCOVERY),
    REFUSED("discovery-cacert", "", NO_DISCOVERY),
    REFUSED("discovery-user", "", NO_DISCOVERY),
    REFUSED("discovery-password", "", NO_DISCOVERY),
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
    IDLE("compact-hash-check-time", NO_HASH_CHECK),
    IDLE_BOOL("compact-hash-check-enabled", NO_HASH_CHECK),
    IDLE("metrics", "raftd always exports all of its metrics, including the latency histograms"),
    IDLE_BOOL("enable-pprof", "raftd is not a Go program; profile it with perf"),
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

const struct option_table conf_options = {.rows = rows, .row_count = COUNT_OF(rows), .env_prefix = "ETCD", .old_prefix = "experimental-"};
