/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/options.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/mem.h"
#include "fskeys/machine_endpoints.h"

extern char **environ;

static const struct option_row rows[] = {
    {"", OPTION_HEADING, 0, NULL, 0, 0, "Connection"},
    {"endpoints", OPTION_FALLBACKS, offsetof(struct client_conf, endpoints), CLIENT_DEFAULT_ENDPOINT, 0, 0,
     "URLS\tClient URLs of the members, separated by commas."},
    {"dial-timeout", OPTION_DURATION, offsetof(struct client_conf, connect_timeout_ns), "2s", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "Timeout for the handshake with a member."},
    {"command-timeout", OPTION_DURATION, offsetof(struct client_conf, timeout_ns), "5s", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "Deadline for each request. The default does not end a transfer that makes progress."},
    {"", OPTION_HEADING, 0, NULL, 0, 0, "Authentication"},
    {"user", OPTION_TEXT, offsetof(struct client_conf, user), "", 0, 0, "NAME[:PASSWORD]\tUser to log in as."},
    {"password", OPTION_TEXT, offsetof(struct client_conf, password), "", 0, 0, "The user's password. Without one, raftctl prompts."},
    {"auth-jwt-token", OPTION_TEXT, offsetof(struct client_conf, token), "", 0, 0, "TOKEN\tToken to use instead of a password."},
    {"", OPTION_HEADING, 0, NULL, 0, 0, "TLS"},
    {"cacert", OPTION_FILE, offsetof(struct client_conf, ca_file), "", 0, 0,
     "CA certificates to verify the members with, instead of the system's."},
    {"cert", OPTION_FILE, offsetof(struct client_conf, cert_file), "", 0, 0, "Client certificate."},
    {"key", OPTION_FILE, offsetof(struct client_conf, key_file), "", 0, 0, "Private key of the client certificate."},
    {"insecure-skip-tls-verify", OPTION_BOOL, offsetof(struct client_conf, skips_peer_verify), "false", 0, 0,
     "Do not verify the members' certificates."},
    {"insecure-transport", OPTION_BOOL, offsetof(struct client_conf, is_insecure), "true", 0, 0,
     "Connect without TLS to endpoints that have no scheme, unless another TLS option is given."},
    {"keepalive-time", OPTION_IDLE, 0, NULL, 0, 0, "raftctl detects a silent member by itself"},
    {"keepalive-timeout", OPTION_IDLE, 0, NULL, 0, 0, "raftctl detects a silent member by itself"},
    {"max-request-bytes", OPTION_IDLE, 0, NULL, 0, 0, "only the members limit the size of messages"},
    {"max-recv-bytes", OPTION_IDLE, 0, NULL, 0, 0, "only the members limit the size of messages"},
    {"debug", OPTION_IDLE_BOOL, 0, NULL, 0, 0, "raftctl has no debug log"},
    {"insecure-discovery", OPTION_IDLE_BOOL, 0, NULL, 0, 0, "raftctl does not look up SRV records"},
    {"discovery-srv", OPTION_REFUSED, 0, NULL, 0, 0, "SRV records are not supported: list the members in --endpoints"},
    {"discovery-srv-name", OPTION_REFUSED, 0, NULL, 0, 0, "SRV records are not supported: list the members in --endpoints"},
    {"write-out", OPTION_REFUSED, 0, "simple", 0, 0, "raftctl has one output format: leave the option out"},
    {"w", OPTION_REFUSED, 0, "simple", 0, 0, "raftctl has one output format: leave the option out"},
    {"hex", OPTION_REFUSED_BOOL, 0, NULL, 0, 0, "raftctl has one output format: leave the option out"},
};
#define ROW_COUNT COUNT_OF(rows)
#define UNSUPPORTED_ROW_COUNT 11 /* from keepalive-time on */
const struct option_table client_connection_options = {.rows = rows, .row_count = ROW_COUNT - UNSUPPORTED_ROW_COUNT};
const struct option_table client_options = {.rows = rows, .row_count = ROW_COUNT, .env_prefix = CLIENT_ENVIRONMENT};

/* etcdctl's variables that raftctl ignores without a warning, because etcdctl users have them in their environment. */
static const char *const ignored_variables[] = {"API",
                                                "WRITE_OUT",
                                                "HEX",
                                                "DEBUG",
                                                "KEEPALIVE_TIME",
                                                "KEEPALIVE_TIMEOUT",
                                                "INSECURE_DISCOVERY",
                                                "DISCOVERY_SRV",
                                                "DISCOVERY_SRV_NAME",
                                                "MAX_REQUEST_BYTES",
                                                "MAX_RECV_BYTES",
                                                "WATCH_KEY",
                                                "WATCH_RANGE_END"};

static const struct {
    const char *name, *variable;
} default_options[] = {{"endpoints", "ETCDCTL_ENDPOINTS"}, {"cacert", "ETCDCTL_CACERT"}, {"cert", "ETCDCTL_CERT"}, {"key", "ETCDCTL_KEY"}};

static bool is_ignored_variable(const char *variable)
{
    const char *name = variable + sizeof CLIENT_ENVIRONMENT; /* skips the '_' too */
    size_t len = strcspn(name, "=");

    for (size_t i = 0; i < COUNT_OF(ignored_variables); i++)
        if (strlen(ignored_variables[i]) == len && memcmp(ignored_variables[i], name, len) == 0)
            return true;
    return false;
}

void client_hide_secrets(const struct option_table *table, int argc, char **argv)
{
    struct option_scanner s;
    struct option_argument a;

    option_scanner_init(&s, table, argc, argv);
    while (option_scanner_next(&s, &a))
        if (a.value && (slice_is(a.name, "user") || slice_is(a.name, "password") || slice_is(a.name, "auth-jwt-token"))) {
            char **last = &argv[a.first + a.count - 1], *value = *last + (a.value - *last);
            *last = mem_text(*last);
            memset(value, 'x', strlen(value));
        }
}

/* Sets the options that CLIENT_DEFAULTS_FILE has and that the user has not given. */
static enum status apply_defaults(const struct option_table *table, void *conf, int argc, char **argv, struct client_sources *sources,
                                  struct error *ret_error)
{
    struct env_file *file = &sources->defaults;
    char **variables = sources->variables;

    if (options_given(table, argc, argv, variables, "endpoints")) /* this machine's certificate is not for arbitrary servers */
        return ST_OK;
    if (access(CLIENT_DEFAULTS_FILE, F_OK) < 0) /* also EACCES: the directory may be private, and hold only the files of a mount */
        return ST_OK;
    ((struct client_conf *)conf)->uses_defaults = true;
    RETURN_IF_ERROR(env_file_read(file, CLIENT_DEFAULTS_FILE, ret_error));
    for (size_t i = 0; i < COUNT_OF(default_options); i++) {
        const char *name = default_options[i].name, *value = env_file_get(file, default_options[i].variable);
        if (strcmp(name, "endpoints") == 0)
            value = machine_endpoints_text(file);
        if (value && !options_given(table, argc, argv, variables, name))
            RETURN_IF_ERROR(
                options_apply(options_find(table, slice_of_text(name)), conf, CLIENT_DEFAULTS_FILE ": ", value, NULL, ret_error));
    }
    return ST_OK;
}

enum status client_parse(const struct option_table *table, void *conf, int argc, char **argv, struct option_texts *texts,
                         struct client_sources *sources, struct buf *ret_warnings, struct error *ret_error)
{
    char **variables = options_environment(table, environ);
    size_t kept = 0;

    sources->variables = variables;
    client_hide_secrets(table, argc, argv);
    for (size_t i = 0; variables[i]; i++)
        if (!is_ignored_variable(variables[i]))
            variables[kept++] = variables[i];
    variables[kept] = NULL;
    RETURN_IF_ERROR(options_parse(table, conf, argc, argv, variables, texts, ret_warnings, ret_error));
    ((struct client_conf *)conf)->counts_silence = !options_given(table, argc, argv, variables, "command-timeout");
    return apply_defaults(table, conf, argc, argv, sources, ret_error);
}

void client_sources_fini(struct client_sources *s)
{
    free(s->variables);
    env_file_fini(&s->defaults);
}
