/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/client.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/escape.h"
#include "common/limits.h"
#include "common/mem.h"
#include "common/env_file.h"
#include "fskeys/private_store.h"
#include "fskeys/request.h"
#include "proto/rpc.pb-c.h"
#include "proto/wire.h"

#define PROBE_NS (1 * NS_PER_S)
#define IDLE_PROBE_NS (10 * NS_PER_S)
#define LOCAL_HANDSHAKE_NS (250 * NS_PER_MS)
#define DEFAULT_ENDPOINT "127.0.0.1:2379"
#define CHANNEL_POLL_MS 20 /* a channel has no callback for the end of a lookup, or for a refused connection */

extern char **environ;

/* ---- options ---- */

static const struct option_row rows[] = {
    {"", OPTION_HEADING, 0, NULL, 0, 0, "Connection"},
    {"endpoints", OPTION_FALLBACKS, offsetof(struct client_conf, endpoints), DEFAULT_ENDPOINT, 0, 0,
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
#define ROW_COUNT (sizeof rows / sizeof *rows)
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

    for (size_t i = 0; i < sizeof ignored_variables / sizeof *ignored_variables; i++)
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
    enum status st;

    if (options_given(table, argc, argv, variables, "endpoints")) /* this machine's certificate is not for arbitrary servers */
        return ST_OK;
    if (access(CLIENT_DEFAULTS_FILE, F_OK) < 0) /* also EACCES: the directory may be private, and hold only the files of a mount */
        return ST_OK;
    st = env_file_read(file, CLIENT_DEFAULTS_FILE, ret_error);
    ((struct client_conf *)conf)->uses_defaults = true;
    for (size_t i = 0; st == ST_OK && i < sizeof default_options / sizeof *default_options; i++) {
        const char *name = default_options[i].name, *value = env_file_get(file, default_options[i].variable);
        if (strcmp(name, "endpoints") == 0)
            value = machine_endpoints_text(file);
        if (value && !options_given(table, argc, argv, variables, name))
            st = options_apply(options_find(table, slice_of_text(name)), conf, CLIENT_DEFAULTS_FILE ": ", value, NULL, ret_error);
    }
    return st;
}

enum status client_parse(const struct option_table *table, void *conf, int argc, char **argv, struct option_texts *texts,
                         struct client_sources *sources, struct buf *ret_warnings, struct error *ret_error)
{
    char **variables = options_environment(table, environ);
    size_t kept = 0;
    enum status st;

    sources->variables = variables;
    client_hide_secrets(table, argc, argv);
    for (size_t i = 0; variables[i]; i++)
        if (!is_ignored_variable(variables[i]))
            variables[kept++] = variables[i];
    variables[kept] = NULL;
    st = options_parse(table, conf, argc, argv, variables, texts, ret_warnings, ret_error);
    ((struct client_conf *)conf)->counts_silence = st == ST_OK && !options_given(table, argc, argv, variables, "command-timeout");
    return st == ST_OK ? apply_defaults(table, conf, argc, argv, sources, ret_error) : st;
}

void client_sources_fini(struct client_sources *s)
{
    free(s->variables);
    env_file_fini(&s->defaults);
}

/* ---- connecting ---- */

static bool wants_tls(const struct client_conf *conf)
{
    return *conf->ca_file || *conf->cert_file || *conf->key_file || conf->skips_peer_verify || !conf->is_insecure;
}

static enum status find_private_store(struct url *ret_url, struct error *ret_error)
{
    struct private_store s;
    enum status st = private_store_locate(&s, ret_error);

    if (st == ST_OK && !private_store_is_locked(&s))
        return error_set(ret_error, ST_UNREACHABLE, "the private store in %s is not running; mount it with raftfs to start it", s.home);
    return st == ST_OK ? url_parse(s.client_url, ret_url, ret_error) : st;
}

/* Parses --endpoints. As in etcdctl, a bare HOST:PORT uses TLS if any TLS option is given. */
static enum status parse_endpoints(struct client *c, struct error *ret_error)
{
    const unsigned max = sizeof c->endpoints / sizeof *c->endpoints;
    char *text = mem_text(c->conf->endpoints), *save = NULL;
    enum status st = ST_OK;

    for (char *word = strtok_r(text, ", ", &save); st == ST_OK && word; word = strtok_r(NULL, ", ", &save)) {
        struct error inner = {0};
        if (c->endpoint_count == max)
            st = error_set(ret_error, ST_NOT_UNDERSTOOD, "--endpoints: at most %u endpoints are allowed", max);
        else if (strcmp(word, PRIVATE_STORE_NAME) == 0)
            st = find_private_store(&c->endpoints[c->endpoint_count], ret_error);
        else if (url_parse(word, &c->endpoints[c->endpoint_count], &inner) != ST_OK)
            st = error_set(ret_error, ST_NOT_UNDERSTOOD, "--endpoints: %s", inner.text);
        else if (!strstr(word, "://"))
            c->endpoints[c->endpoint_count].tls = wants_tls(c->conf);
        c->endpoint_count++;
    }
    free(text);
    if (st == ST_OK && !c->endpoint_count)
        st = error_set(ret_error, ST_NOT_UNDERSTOOD, "--endpoints: the list is empty; give the client URL of a member");
    return st;
}

static void on_tls_problem(void *arg, const char *text)
{
    struct buf shown = {0};

    (void)arg;
    escape_name(slice_of_text(text), &shown);
    fprintf(stderr, "raftctl: warning: %s\n", buf_text(&shown));
    buf_fini(&shown);
}

static enum status open_tls(struct client *c, struct error *ret_error)
{
    struct tls_options options = {.cert_file = c->conf->cert_file,
                                  .key_file = c->conf->key_file,
                                  .ca_file = c->conf->ca_file,
                                  .skips_peer_verify = c->conf->skips_peer_verify,
                                  .protocols = {"h2"},
                                  .exception = c->conf->allows_expired ? TLS_EXCEPT_EXPIRED : TLS_EXCEPT_NOTHING,
                                  .problem_fn = c->conf->allows_expired ? NULL : on_tls_problem};
    const char *key = c->conf->key_file;

    if (slice_has_prefix(slice_of_text(key), slice_of_text(CLIENT_DIR "/")) && access(key, R_OK) < 0 && errno == EACCES)
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "%s: only root may use this machine's key; run the command as root, or give --cert and --key with a certificate "
                         "from raftctl certificate",
                         key);
    for (unsigned i = 0; i < c->endpoint_count; i++)
        if (c->endpoints[i].tls)
            return tls_context_new(&options, &c->tls, ret_error);
    return ST_OK;
}

static void on_state(void *arg, bool connected, unsigned endpoint)
{
    struct client *c = arg;
    const struct url *list;

    (void)endpoint;
    if (!connected)
        return;
    c->connection_count++;
    list = grpc_channel_endpoints(c->channel, &c->endpoint_count, &c->connected); /* the failover may have replaced them */
    memcpy(c->endpoints, list, c->endpoint_count * sizeof *list);
}

/* ---- authentication ---- */

static enum status call_voter(struct client *c, const char *path, struct slice request, struct buf *ret_response, struct error *ret_error);

static enum status authenticate(struct client *c, struct slice name, struct slice password, struct error *ret_error)
{
    struct buf request = {0}, response = {0};
    Etcdserverpb__AuthenticateResponse *r = NULL;
    enum status st;

    buf_reserve(&request, name.len + password.len + 32); /* a reallocation would leave a copy of the password behind */
    wire_bytes(&request, 1, name);
    wire_bytes(&request, 2, password);
    grpc_channel_set_token(c->channel, slice_of(NULL, 0));
    st = call_voter(c, rpc_methods[RPC_AUTHENTICATE].path, buf_slice(&request), &response, ret_error);
    explicit_bzero(request.data, request.cap);
    buf_fini(&request);
    if (st == ST_OK)
        r = etcdserverpb__authenticate_response__unpack(NULL, buf_len(&response), buf_slice(&response).data);
    if (r)
        grpc_channel_set_token(c->channel, slice_of_text(r->token));
    else if (st == ST_AUTH_NOT_ENABLED) /* no token is needed */
        st = ST_OK;
    else if (st == ST_OK)
        st = error_set(ret_error, ST_BAD_MESSAGE, "cannot decode the response to the login; check that the endpoint is raftd or etcd");
    if (r)
        etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    buf_fini(&response);
    return st;
}

/* Returns NULL if there is no way to ask. Like etcdctl, it takes a line from a pipe with either line ending. */
static const char *ask_password(void)
{
    char *line = getpass("Password: ");
    size_t len = line ? strlen(line) : 0;

    if (len && line[len - 1] == '\r')
        line[len - 1] = 0;
    return line;
}

/*
 * With a separate password, etcdctl takes a colon in --user as part of the name, whereas raftctl 0.2.0 ends the name there. Both are tried.
 * NAME:PASSWORD is cut first, because etcd logs the name of a failed login.
 */
static enum status authenticate_either_name(struct client *c, struct slice before_colon, struct error *ret_error)
{
    struct slice whole = slice_of_text(c->conf->user);
    bool repeats_password = slice_equal(slice_behind(whole, before_colon.len + 1), c->password);
    enum status st;

    c->user = repeats_password ? before_colon : whole;
    st = authenticate(c, c->user, c->password, ret_error);
    if (st != ST_AUTH_FAILED)
        return st;
    c->user = repeats_password ? whole : before_colon;
    return authenticate(c, c->user, c->password, ret_error);
}

static enum status log_in(struct client *c, struct error *ret_error)
{
    static const struct rlimit none;
    const char *user = c->conf->user, *password = c->conf->password, *colon = strchr(user, ':');
    struct slice name = colon ? slice_of(user, (size_t)(colon - user)) : slice_of_text(user);

    if (*c->conf->token) {
        grpc_channel_set_token(c->channel, slice_of_text(c->conf->token));
        return ST_OK;
    }
    if (!name.len)
        return *password ? error_set(ret_error, ST_NOT_UNDERSTOOD, "--password needs --user") : ST_OK;
    if (setrlimit(RLIMIT_CORE, &none) < 0) /* keeps the password out of core dumps */
        return error_set(ret_error, ST_IO, "cannot disable core dumps, which would contain the password");
    if (!*password)
        password = colon ? colon + 1 : ask_password();
    if (!password)
        return error_set(ret_error, ST_BAD_ARGUMENT, "no password: set ETCDCTL_PASSWORD, or run this in a terminal");
    c->user = name;
    c->password = slice_of_text(password);
    if (colon && *c->conf->password)
        return authenticate_either_name(c, name, ret_error);
    return authenticate(c, c->user, c->password, ret_error);
}

bool client_renew_token(struct client *c, enum status st, unsigned *renewals)
{
    struct error ignored = {0}; /* the caller reports the rejection */

    return status_has_rule(st, RETRY_WITH_NEW_TOKEN) && c->user.len && ++*renewals <= GRPC_TOKEN_RESENDS_MAX &&
           authenticate(c, c->user, c->password, &ignored) == ST_OK;
}

/* ---- opening and closing ---- */

enum status client_open(struct client *c, const struct client_conf *conf, struct error *ret_error)
{
    struct grpc_channel_options options = {.message_bytes_max = RESPONSE_BYTES_MAX,
                                           .connect_timeout_ns = conf->connect_timeout_ns,
                                           .local_timeout_ns = conf->uses_defaults ? LOCAL_HANDSHAKE_NS : 0,
                                           .probe_path = PATH_RANGE,
                                           .probe = slice_of_text(LIVENESS_PROBE),
                                           .patience_ns = PROBE_NS,
                                           .idle_patience_ns = conf->idle_probe_ns ? conf->idle_probe_ns : IDLE_PROBE_NS,
                                           .on_state = on_state,
                                           .arg = c};
    enum status st;

    *c = (struct client){.conf = conf};
    st = parse_endpoints(c, ret_error);
    if (st == ST_OK)
        st = open_tls(c, ret_error);
    if (st != ST_OK)
        return st;
    signal(SIGPIPE, SIG_IGN);
    c->loop = options.loop = loop_new();
    options.tls = c->tls;
    options.endpoints = c->endpoints;
    options.endpoint_count = c->endpoint_count;
    c->channel = grpc_channel_new(&options);
    c->failover = failover_new(&(struct failover_options){.loop = c->loop,
                                                          .channel = c->channel,
                                                          .timeout_ns = conf->timeout_ns,
                                                          .transfer_wait_ns = conf->counts_silence ? 0 : conf->timeout_ns / 2});
    while (conf->awaits_lookups && grpc_channel_is_resolving(c->channel))
        loop_run_once(c->loop, CHANNEL_POLL_MS);
    return log_in(c, ret_error);
}

enum status client_restart(struct client *c, struct error *ret_error)
{
    c->cluster_id = 0;
    c->read_rev = 0;
    c->is_pinned = c->has_lost_history = false;
    return log_in(c, ret_error);
}

bool client_await_connection(struct client *c, int64_t timeout_ns)
{
    int64_t deadline_ns = loop_now_ns(c->loop) + timeout_ns;

    do
        loop_run_once(c->loop, CHANNEL_POLL_MS);
    while (!grpc_channel_is_connected(c->channel) && !grpc_channel_is_refused(c->channel) && loop_now_ns(c->loop) < deadline_ns);
    return grpc_channel_is_connected(c->channel);
}

void client_follow_members(struct client *c)
{
    if (c->conf->uses_defaults && c->tls && c->channel)
        failover_follow_machine(c->failover);
}

bool client_is_withdrawn(const struct client *c)
{
    return c->conf->uses_defaults && c->channel && !grpc_channel_is_connected(c->channel) &&
           grpc_channel_has_failure(c->channel, DIAL_REVOKED);
}

void client_close(struct client *c)
{
    failover_free(c->failover);
    if (c->channel)
        grpc_channel_free(c->channel);
    if (c->loop)
        loop_free(c->loop);
    tls_context_free(c->tls);
}

/* ---- requests ---- */

struct grpc_timeout client_timeout(const struct client *c, int64_t start_ns)
{
    return (struct grpc_timeout){start_ns + c->conf->timeout_ns, c->conf->counts_silence ? c->conf->timeout_ns : 0};
}

bool client_has_timed_out(const struct client *c, int64_t start_ns)
{
    return loop_now_ns(c->loop) >= grpc_channel_expiry_ns(c->channel, client_timeout(c, start_ns));
}

struct call {
    bool is_done, can_resend;
    enum status status;
    struct buf *response;
    struct buf text;
};

static void on_done(void *arg, enum status st, struct slice message, struct slice text)
{
    struct call *call = arg;

    call->is_done = true;
    call->status = st;
    buf_append_slice(call->response, message);
    buf_append_slice(&call->text, text);
}

static enum status set_advice(const struct url *url, enum status st, struct advice *a, struct error *ret_error)
{
    char endpoint[300];

    url_format(url, endpoint, sizeof endpoint);
    error_set(ret_error, st, "%s: %s%s%s", endpoint, buf_text(&a->cause), buf_len(&a->remedy) ? "; " : "", buf_text(&a->remedy));
    advice_fini(a);
    return st;
}

/* The name stays empty for a token, which raftctl does not decode. */
static void append_user(const struct client *c, struct buf *out)
{
    if (c->user.len)
        buf_append_slice(out, c->user);
    else if (c->tls && !*c->conf->token)
        tls_context_get_name(c->tls, out);
}

enum status client_explain_denial(const struct client *c, enum advice_permission permission, struct slice key, struct error *ret_error)
{
    struct advice a = {0};
    struct buf user = {0};

    append_user(c, &user);
    if (key.len) {
        advice_for_denial(&a, buf_slice(&user), permission, key);
    } else {
        advice_set(&a, "permission denied",
                   "an administrator can check the user's rights with raftctl user list, and add one with raftctl user grant");
        if (buf_len(&user))
            buf_printf(&a.cause, " for user \"%s\"", buf_text(&user));
    }
    buf_fini(&user);
    return set_advice(&c->endpoints[c->connected], ST_PERMISSION_DENIED, &a, ret_error);
}

/* Appends the TLS options of CLIENT_DEFAULTS_FILE that the client lacks. It can lack them only because the user has given endpoints. */
static void append_unused_defaults(const struct client_conf *conf, struct buf *out)
{
    struct env_file file;
    struct error ignored;
    bool is_read = env_file_read(&file, CLIENT_DEFAULTS_FILE, &ignored) == ST_OK;
    const char *ca = env_file_get(&file, "ETCDCTL_CACERT"), *cert = env_file_get(&file, "ETCDCTL_CERT"),
               *key = env_file_get(&file, "ETCDCTL_KEY");
    bool lacks_ca = ca && !*conf->ca_file, lacks_cert = cert && key && !*conf->cert_file;

    if (is_read && (lacks_ca || lacks_cert)) {
        buf_append_text(out, ". With endpoints, raftctl ignores " CLIENT_DEFAULTS_FILE "; for a member of this machine's cluster, add");
        if (lacks_ca)
            buf_printf(out, " --cacert %s", ca);
        if (lacks_cert)
            buf_printf(out, " --cert %s --key %s", cert, key);
    }
    env_file_fini(&file);
}

static enum status explain_connection(const struct client *c, enum status st, struct error *ret_error)
{
    const struct missing_tls_options missing = {.ca = *c->conf->ca_file ? NULL : "--cacert FILE",
                                                .cert = *c->conf->cert_file ? NULL : "--cert FILE --key FILE"};
    struct buf failures = {0};
    struct advice a = {0};

    grpc_channel_list_failures(c->channel, &failures);
    advice_for_connection(&a, grpc_channel_main_failure(c->channel), buf_text(&failures), &missing);
    if (!grpc_channel_has_failure(c->channel, DIAL_REFUSED) && !c->endpoints[0].is_unix) /* TLS may be the cause */
        append_unused_defaults(c->conf, &a.remedy);
    else if (strcmp(c->conf->endpoints, DEFAULT_ENDPOINT) == 0)
        buf_append_text(&a.remedy, ". That URL is the default; to reach another store, set ETCDCTL_ENDPOINTS or run raftctl join");
    error_set(ret_error, st, "%s; %s", buf_text(&a.cause), buf_text(&a.remedy));
    advice_fini(&a);
    buf_fini(&failures);
    return st;
}

enum status client_status_of_cancel_reason(const char *reason)
{
    const char *text = strstr(reason, " desc = ");

    text = text ? text + strlen(" desc = ") : reason;
    return status_of_grpc(GRPC_CANCELED, text, strlen(text));
}

enum status client_explain(struct client *c, enum status st, struct slice text, struct error *ret_error)
{
    const struct url failed = c->endpoints[c->connected]; /* the channel may move on during the quorum check */
    struct advice a = {0};

    c->quorum = QUORUM_UNKNOWN;
    if (st == ST_OK)
        return ST_OK;
    /* If etcd's copy of the deadline expires first, it reports a cancellation or resets the stream. */
    if (st == ST_CANCELED && (!text.len || slice_is(text, status_text(st))))
        st = ST_DEADLINE;
    if (!grpc_channel_is_connected(c->channel))
        return explain_connection(c, st, ret_error);
    if (st == ST_PERMISSION_DENIED)
        return client_explain_denial(c, ADVICE_READ, c->scope, ret_error);
    if (!advice_for_status(&a, st))
        buf_clear(&a.remedy);
    if (text.len && st != ST_DEADLINE) { /* users search for the server's own words */
        buf_clear(&a.cause);
        buf_append_slice(&a.cause, text);
    }
    if (st == ST_USER_EMPTY && !c->user.len)
        buf_append_text(&a.remedy, " (--user, or --cert and --key)");
    if (st == ST_DEADLINE || st == ST_TIMEOUT || st == ST_NO_LEADER) {
        c->quorum = quorum_check_run(c->loop, c->channel, &a);
    } else if (st == ST_TIMEOUT_LEADER_FAIL || st == ST_TIMEOUT_CONNECTION || st == ST_LEADER_CHANGED) {
        struct advice checked = {0};
        c->quorum = quorum_check_run(c->loop, c->channel, &checked);
        if (c->quorum == QUORUM_LOST)
            advice_set(&a, buf_text(&checked.cause), buf_text(&checked.remedy));
        advice_fini(&checked);
    }
    return set_advice(&failed, st, &a, ret_error);
}

/* A call that cannot be repeated stays with a silent member for its whole timeout. */
static bool can_resend(void *arg)
{
    const struct call *call = arg;

    return call->can_resend;
}

static void call_once(struct client *c, const char *path, struct slice request, struct grpc_timeout timeout, struct call *call)
{
    timeout.deadline_ns = grpc_channel_expiry_ns(c->channel, timeout); /* an earlier attempt may have made progress */
    call->is_done = false;
    buf_clear(call->response);
    buf_clear(&call->text);
    grpc_request_set_resendable(grpc_unary_start(c->channel, UNARY_PLAIN, path, request, timeout, on_done, call), can_resend);
    while (!call->is_done)
        loop_run_once(c->loop, -1);
}

/* Looks only at the outer fields, because a publication has a condition for each file. All of them are messages. */
static bool has_only_ranges(struct slice txn)
{
    enum { COMPARE_TAG = 0x0a, SUCCESS_TAG = 0x12, RANGE_TAG = 0x0a };
    struct reader r = reader_of(txn);

    for (uint64_t tag; (tag = read_varint(&r));) {
        struct slice field = read_slice(&r, (size_t)read_varint(&r));
        if (tag != COMPARE_TAG && (tag != SUCCESS_TAG || !field.len || field.data[0] != RANGE_TAG))
            return false;
    }
    return true;
}

static bool is_read_only(const char *path, struct slice request)
{
    return strcmp(path, PATH_TXN) == 0 ? has_only_ranges(request) : strcmp(path, PATH_RANGE) == 0 || strcmp(path, PATH_MEMBERS) == 0;
}

/* A member that has never caught up is silent at first, and later rejects calls with ST_NO_LEADER, without executing them. */
static void call_with_failover(struct client *c, const char *path, struct slice request, struct call *call)
{
    int64_t start_ns = clock_monotonic_ns();
    bool is_repeatable = is_read_only(path, request) || strcmp(path, rpc_methods[RPC_AUTHENTICATE].path) == 0;

    failover_set_key(c->failover, c->scope);
    for (unsigned attempts = 1;; attempts++) {
        call->can_resend = is_repeatable && attempts < c->endpoint_count;
        call_once(c, path, request, client_timeout(c, start_ns), call);
        if (attempts >= c->endpoint_count || client_has_timed_out(c, start_ns))
            return;
        if (call->status == ST_NO_LEADER || (is_repeatable && status_blames_member(call->status)))
            failover_leave(c->failover, c->connection_count, call->status); /* the channel leaves a learner by itself */
        else if (call->status != ST_NOT_FOR_LEARNER && !(call->status == ST_UNREACHABLE && is_repeatable))
            return;
    }
}

static enum status call_voter(struct client *c, const char *path, struct slice request, struct buf *ret_response, struct error *ret_error)
{
    struct call call = {.response = ret_response};
    enum status st;

    call_with_failover(c, path, request, &call);
    st = client_explain(c, call.status, buf_slice(&call.text), ret_error);
    buf_fini(&call.text);
    return st;
}

enum status client_try_call(struct client *c, const char *path, struct slice request)
{
    struct buf response = {0};
    struct call call = {.response = &response};

    call_with_failover(c, path, request, &call);
    buf_fini(&response);
    buf_fini(&call.text);
    return call.status;
}

enum status client_call(struct client *c, const char *path, struct slice request, struct buf *ret_response, struct error *ret_error)
{
    unsigned renewals = 0;
    enum status st;

    if (c->has_lost_history)
        return client_explain_lost_history(ret_error);
    do
        st = call_voter(c, path, request, ret_response, ret_error);
    while (client_renew_token(c, st, &renewals));
    return st;
}

enum status client_note_read(struct client *c, uint64_t cluster_id, int64_t rev, struct error *ret_error)
{
    c->has_lost_history |= c->is_pinned && ((c->cluster_id && c->cluster_id != cluster_id) || (rev && rev < c->read_rev));
    c->cluster_id = cluster_id;
    if (rev > c->read_rev)
        c->read_rev = rev;
    return c->has_lost_history ? client_explain_lost_history(ret_error) : ST_OK;
}

enum status client_explain_lost_history(struct error *ret_error)
{
    return error_set(ret_error, ST_STALE,
                     "the store was restored or replaced while this command ran, so its revisions mean nothing now; see with raftctl "
                     "log what the store has, and run the command again");
}
