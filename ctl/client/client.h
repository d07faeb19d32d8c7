/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blocking client for a running cluster. It takes etcdctl's options, as flags or ETCDCTL_* variables, and sends one request at a time.
 * Error messages name the endpoint and never contain a password. Passwords on the command line are hidden from ps.
 */
#ifndef CTL_CLIENT_CLIENT_H
#define CTL_CLIENT_CLIENT_H

#include "common/options.h"
#include "fskeys/advice.h"
#include "net/grpc/grpc_client.h"
#include "proto/arena.h"

struct client_conf {
    const char *endpoints, *user, *password, *token;
    const char *ca_file, *cert_file, *key_file;
    bool skips_peer_verify, is_insecure; /* is_insecure defaults to true, as in etcdctl */
    int64_t connect_timeout_ns, timeout_ns;
};

#define CLIENT_ENVIRONMENT "ETCDCTL"
#define CLIENT_DIR "/etc/raftfs"
#define CLIENT_DEFAULTS_FILE CLIENT_DIR "/raftctl.env" /* written by raftctl init and raftctl join */
#define CLIENT_NS_MIN 1000000
#define CLIENT_NS_MAX (INT64_MAX / 4)

/* Option rows that fill the client_conf `field` of a command's struct `type`. */
/* clang-format off */
#define CLIENT_CONNECTION_OPTIONS(type, field)                                                                                                 \
    {"", OPTION_HEADING, 0, NULL, 0, 0, "Connection"},                                                                          \
    {"endpoints", OPTION_TEXT, offsetof(type, field.endpoints), "127.0.0.1:2379", 0, 0,                                         \
     "URLS\tClient URLs of the members, separated by commas."},                                                                 \
    {"dial-timeout", OPTION_DURATION, offsetof(type, field.connect_timeout_ns), "2s", CLIENT_NS_MIN, CLIENT_NS_MAX,             \
     "Timeout for the handshake with a member."},                                                                               \
    {"command-timeout", OPTION_DURATION, offsetof(type, field.timeout_ns), "5s", CLIENT_NS_MIN, CLIENT_NS_MAX,                  \
     "Timeout for each request."},                                                                                              \
    {"", OPTION_HEADING, 0, NULL, 0, 0, "Authentication"},                                                                      \
    {"user", OPTION_TEXT, offsetof(type, field.user), "", 0, 0, "NAME[:PASSWORD]\tUser to log in as."},                         \
    {"password", OPTION_TEXT, offsetof(type, field.password), "", 0, 0, "The user's password. Without one, raftctl prompts."},  \
    {"auth-jwt-token", OPTION_TEXT, offsetof(type, field.token), "", 0, 0, "TOKEN\tToken to use instead of a password."},       \
    {"", OPTION_HEADING, 0, NULL, 0, 0, "TLS"},                                                                                 \
    {"cacert", OPTION_FILE, offsetof(type, field.ca_file), "", 0, 0,                                                            \
     "CA certificates to verify the members with, instead of the system's."},                                                   \
    {"cert", OPTION_FILE, offsetof(type, field.cert_file), "", 0, 0, "Client certificate."},                                    \
    {"key", OPTION_FILE, offsetof(type, field.key_file), "", 0, 0, "Private key of the client certificate."},                   \
    {"insecure-skip-tls-verify", OPTION_BOOL, offsetof(type, field.skips_peer_verify), "false", 0, 0,                           \
     "Do not verify the members' certificates."},                                                                               \
    {"insecure-transport", OPTION_BOOL, offsetof(type, field.is_insecure), "true", 0, 0,                                        \
     "Connect without TLS to endpoints that have no scheme, unless another TLS option is given."}
#define CLIENT_OPTIONS(type, field)                                                                                      \
    CLIENT_CONNECTION_OPTIONS(type, field),                                                                              \
    {"keepalive-time", OPTION_IDLE, 0, NULL, 0, 0, "raftctl detects a silent member by itself"},                         \
    {"keepalive-timeout", OPTION_IDLE, 0, NULL, 0, 0, "raftctl detects a silent member by itself"},                      \
    {"max-request-bytes", OPTION_IDLE, 0, NULL, 0, 0, "only the members limit the size of messages"},                    \
    {"max-recv-bytes", OPTION_IDLE, 0, NULL, 0, 0, "only the members limit the size of messages"},                       \
    {"debug", OPTION_IDLE_BOOL, 0, NULL, 0, 0, "raftctl has no debug log"},                                              \
    {"insecure-discovery", OPTION_IDLE_BOOL, 0, NULL, 0, 0, "raftctl does not look up SRV records"},                     \
    {"discovery-srv", OPTION_REFUSED, 0, NULL, 0, 0, "SRV records are not supported: list the members in --endpoints"},  \
    {"discovery-srv-name", OPTION_REFUSED, 0, NULL, 0, 0, "SRV records are not supported: list the members in --endpoints"}, \
    {"write-out", OPTION_REFUSED, 0, "simple", 0, 0, "raftctl has one output format: leave the option out"},             \
    {"w", OPTION_REFUSED, 0, "simple", 0, 0, "raftctl has one output format: leave the option out"},                     \
    {"hex", OPTION_REFUSED_BOOL, 0, NULL, 0, 0, "raftctl has one output format: leave the option out"}
/* The option table of a command whose struct `type` has an array `words` for its arguments, of which `min` are required. */
#define CLIENT_OPTION_TABLE(type, list, min)                                                          \
    {.rows = (list), .row_count = sizeof(list) / sizeof *(list), .env_prefix = CLIENT_ENVIRONMENT,    \
     .words_offset = offsetof(type, words), .word_count_min = (min), .word_count_max = sizeof((type *)0)->words / sizeof(char *)}
/* clang-format on */

/*
 * Parses a command's options like options_parse. Ignores variables that only etcdctl uses. Repeated --endpoints add up, as in etcdctl.
 * If no endpoints are given, CLIENT_DEFAULTS_FILE supplies them and the TLS files. Fails with ST_NOT_UNDERSTOOD.
 */
enum status client_parse(const struct option_table *table, void *conf, int argc, char **argv, struct error *ret_error) MUST_CHECK;

/* Overwrites passwords and tokens where ps reads them, and puts copies into argv. client_parse does this itself. */
void client_hide_secrets(const struct option_table *table, int argc, char **argv);

struct client {
    const struct client_conf *conf;
    struct loop *loop;
    struct tls_context *tls;
    struct grpc_channel *channel;
    struct url endpoints[16];
    unsigned endpoint_count;
    unsigned connected;          /* index in endpoints */
    struct slice scope;          /* the key or prefix that the command reads, for error messages; may be empty */
    struct slice user, password; /* to renew the token; empty if no password was given */
};

/* Connects and authenticates. Call client_close even after a failure. */
enum status client_open(struct client *c, const struct client_conf *conf, struct error *ret_error) MUST_CHECK;
void client_close(struct client *c);

/* Sends a unary request and waits. The response replaces the contents of ret_response. */
enum status client_call(struct client *c, const char *path, struct slice request, struct buf *ret_response,
                        struct error *ret_error) MUST_CHECK;
/* Returns whether the store has rejected the request for a missing, invalid or outdated token. */
bool status_is_token_rejection(enum status st);
/* Authenticates again if st is the rejection of a token. Returns true if the request should be repeated. *renewals starts at 0. */
bool client_renew_token(struct client *c, enum status st, unsigned *renewals);
/* Parses a watch's cancel reason, such as "rpc error: code = PermissionDenied desc = etcdserver: permission denied". */
enum status client_status_of_cancel_reason(const char *reason);
/* Sets the message for a denied request on `key`. Returns ST_PERMISSION_DENIED. */
enum status client_explain_denial(const struct client *c, enum advice_permission permission, struct slice key, struct error *ret_error);
/*
 * Sets the error message for st from the server's text or, without a connection, from the connection failures. Returns st. After a timeout
 * it runs the loop for a quorum check (fskeys/quorum_check.h), so cancel the request and its timers first.
 */
enum status client_explain(const struct client *c, enum status st, struct slice text, struct error *ret_error);

#endif
