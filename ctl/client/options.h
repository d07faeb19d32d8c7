/* SPDX-License-Identifier: Apache-2.0 */
/* The connection options, which are etcdctl's: from flags, ETCDCTL_* variables and this machine's defaults. */
#ifndef CTL_CLIENT_OPTIONS_H
#define CTL_CLIENT_OPTIONS_H

#include "common/env_file.h"
#include "common/options.h"

struct client_conf {
    const char *endpoints, *user, *password, *token;
    const char *ca_file, *cert_file, *key_file;
    bool skips_peer_verify, is_insecure; /* is_insecure defaults to true, as in etcdctl */
    bool allows_expired;                 /* an expired certificate may connect, to request its renewal */
    bool awaits_lookups;                 /* client_open waits for host name lookups for as long as the resolver takes */
    bool uses_defaults;                  /* the endpoints came from CLIENT_DEFAULTS_FILE */
    bool counts_silence;                 /* a transfer that makes progress extends timeout_ns; set unless the user has given it */
    int64_t connect_timeout_ns, timeout_ns;
    int64_t idle_probe_ns; /* how long a member may be silent while only streams wait; 0: 10 s */
};

#define CLIENT_ENVIRONMENT "ETCDCTL"
#define CLIENT_DEFAULT_ENDPOINT "127.0.0.1:2379"
#define CLIENT_NS_MIN 1000000
#define CLIENT_NS_MAX (INT64_MAX / 4)

/* Both fill a struct client_conf. client_options adds the options of etcdctl that raftctl ignores or rejects. */
extern const struct option_table client_connection_options, client_options;

/* Owns the strings of a struct client_conf that are not from the command line. It starts zeroed. */
struct client_sources {
    char **variables;
    struct env_file defaults;
};
void client_sources_fini(struct client_sources *s);

/*
 * Parses a command's options like options_parse. Ignores variables that only etcdctl uses.
 * If no endpoints are given, CLIENT_DEFAULTS_FILE supplies them and the TLS files.
 */
enum status client_parse(const struct option_table *table, void *conf, int argc, char **argv, struct option_texts *texts,
                         struct client_sources *sources, struct buf *ret_warnings, struct error *ret_error) MUST_CHECK;

/* Overwrites passwords and tokens where ps reads them, and puts copies into argv. client_parse does this itself. */
void client_hide_secrets(const struct option_table *table, int argc, char **argv);

#endif
