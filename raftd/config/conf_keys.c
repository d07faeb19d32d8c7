/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/conf_keys.h"

#include "common/array.h"
#include "common/suggest.h"
#include "raftd/config/conf.h"

#define WITHOUT "Without it"

static const char *const section_names[SECTION_COUNT] = {"", "client-transport-security", "peer-transport-security", "socket-options",
                                                         "discovery-config"};

/* etcd has this setting only in its file. */
static const struct option_row client_allowed_cn = {
    .name = "client-cert-allowed-cn", .kind = OPTION_TEXT, .offset = offsetof(struct conf_flags, client_tls.allowed_cn)};

/* The keys that are not the name of their option. */
static const struct {
    enum conf_section section;
    const char *key, *option;
} aliases[] = {
    {SECTION_TOP, "experimental-snapshot-catch-up-entries", "snapshot-catchup-entries"},
    {SECTION_CLIENT_TLS, "cert-file", "cert-file"},
    {SECTION_CLIENT_TLS, "key-file", "key-file"},
    {SECTION_CLIENT_TLS, "client-cert-file", "client-cert-file"},
    {SECTION_CLIENT_TLS, "client-key-file", "client-key-file"},
    {SECTION_CLIENT_TLS, "client-cert-auth", "client-cert-auth"},
    {SECTION_CLIENT_TLS, "trusted-ca-file", "trusted-ca-file"},
    {SECTION_CLIENT_TLS, "auto-tls", "auto-tls"},
    {SECTION_CLIENT_TLS, "allowed-cn", "client-cert-allowed-cn"},
    {SECTION_CLIENT_TLS, "allowed-hostname", "client-cert-allowed-hostname"},
    {SECTION_PEER_TLS, "cert-file", "peer-cert-file"},
    {SECTION_PEER_TLS, "key-file", "peer-key-file"},
    {SECTION_PEER_TLS, "client-cert-file", "peer-client-cert-file"},
    {SECTION_PEER_TLS, "client-key-file", "peer-client-key-file"},
    {SECTION_PEER_TLS, "client-cert-auth", "peer-client-cert-auth"},
    {SECTION_PEER_TLS, "trusted-ca-file", "peer-trusted-ca-file"},
    {SECTION_PEER_TLS, "auto-tls", "peer-auto-tls"},
    {SECTION_PEER_TLS, "allowed-cn", "peer-cert-allowed-cn"},
    {SECTION_PEER_TLS, "allowed-hostname", "peer-cert-allowed-hostname"},
    {SECTION_PEER_TLS, "skip-client-san-verification", "peer-skip-client-san-verification"},
    {SECTION_SOCKETS, "reuse-port", "socket-reuse-port"},
    {SECTION_SOCKETS, "reuse-address", "socket-reuse-address"},
    {SECTION_DISCOVERY, "token", "discovery-token"},
};

/* By the name of an option or a section. */
static const struct {
    const char *names[4], *risk;
} risks[] = {
    {{"client-transport-security"}, "client connections are neither encrypted nor checked for a certificate"},
    {{"peer-transport-security"}, "peer traffic is not encrypted, and any host can impersonate a member"},
    {{"cert-file", "key-file", "auto-tls"}, "client connections are not encrypted"},
    {{"peer-cert-file", "peer-key-file", "peer-auto-tls"}, "peer traffic is not encrypted"},
    {{"trusted-ca-file", "client-cert-auth"}, "clients may connect without a certificate from your CA"},
    {{"peer-trusted-ca-file", "peer-client-cert-auth"}, "a host without a certificate from your CA may impersonate a member"},
    {{"client-cert-allowed-cn", "client-cert-allowed-hostname", "peer-cert-allowed-cn", "peer-cert-allowed-hostname"},
     "certificates with any name are accepted"},
    {{"client-crl-file", "peer-crl-file"}, "revoked certificates are accepted"},
    {{"tls-min-version"}, "TLS 1.2 is accepted"},
    {{"cipher-suites"}, "all default cipher suites are accepted"},
    {{"host-whitelist"}, "HTTP requests for other host names are accepted"},
    {{"run-as"}, "raftd keeps running as the user that started it"},
};

enum conf_section conf_key_section(const char *key)
{
    for (int i = SECTION_TOP + 1; i < SECTION_COUNT; i++)
        if (strcmp(key, section_names[i]) == 0)
            return (enum conf_section)i;
    return SECTION_TOP;
}

static bool is_old_ca(const char *key)
{
    return strcmp(key, "ca-file") == 0 || strcmp(key, "peer-ca-file") == 0;
}

static bool is_command_line_only(const char *key)
{
    return strcmp(key, "config-file") == 0 || strcmp(key, "help") == 0 || strcmp(key, "version") == 0;
}

const struct option_row *conf_key_option(enum conf_section section, const char *key)
{
    for (size_t i = 0; i < COUNT_OF(aliases); i++) {
        if (aliases[i].section != section || strcmp(aliases[i].key, key) != 0)
            continue;
        if (strcmp(aliases[i].option, client_allowed_cn.name) == 0)
            return &client_allowed_cn;
        return options_find(&conf_options, slice_of_text(aliases[i].option));
    }
    if (section != SECTION_TOP || is_old_ca(key) || is_command_line_only(key))
        return NULL;
    return options_find(&conf_options, slice_of_text(key));
}

const char *conf_key_tls_section(const struct option_row *row)
{
    for (size_t i = 0; i < COUNT_OF(aliases); i++)
        if ((aliases[i].section == SECTION_CLIENT_TLS || aliases[i].section == SECTION_PEER_TLS) &&
            strcmp(aliases[i].option, row->name) == 0)
            return section_names[aliases[i].section];
    return NULL;
}

void conf_key_append_risk(enum conf_section section, const char *key, const char *condition, struct buf *out)
{
    const struct option_row *row = conf_key_option(section, key);

    for (size_t i = 0; i < COUNT_OF(risks); i++)
        for (size_t k = 0; k < COUNT_OF(risks[i].names) && risks[i].names[k]; k++)
            if (strcmp(risks[i].names[k], row ? row->name : key) == 0)
                buf_printf(out, " %s, %s.", condition, risks[i].risk);
}

/* Returns the valid key of the section that was probably meant, or NULL. */
static const char *suggest_key(enum conf_section section, const char *key)
{
    struct suggestion s = {.typed = slice_of_text(key)};

    if (is_old_ca(key))
        return section == SECTION_TOP && *key == 'p' ? "peer-trusted-ca-file" : "trusted-ca-file";
    for (size_t i = 0; section == SECTION_TOP && i < conf_options.row_count; i++)
        if (!is_old_ca(conf_options.rows[i].name))
            suggestion_consider(&s, conf_options.rows[i].name);
    for (size_t i = SECTION_TOP + 1; section == SECTION_TOP && i < SECTION_COUNT; i++)
        suggestion_consider(&s, section_names[i]);
    for (size_t i = 0; i < COUNT_OF(aliases); i++)
        if (aliases[i].section == section && (suggestion_consider(&s, aliases[i].key) || suggestion_consider(&s, aliases[i].option)))
            s.name = aliases[i].key;
    return s.name;
}

static bool suggests_security(enum conf_section section, const char *key)
{
    static const char *const words[] = {"tls", "ssl", "cert", "auth", "secur", "passw", "crypt"};

    for (size_t i = 0; i < COUNT_OF(words); i++)
        if (strstr(key, words[i]))
            return true;
    return section == SECTION_CLIENT_TLS || section == SECTION_PEER_TLS;
}

/* `meant` is the most similar key, or NULL. If it sets the same option in this section, the name is wrong and not the indentation. */
static bool belongs_at_top(enum conf_section section, const char *key, const char *meant)
{
    const struct option_row *outer = conf_key_option(SECTION_TOP, key);

    if (conf_key_section(key) != SECTION_TOP) /* the key names a section */
        return true;
    if (!outer)
        return false;
    return !meant || conf_key_option(section, meant) != outer;
}

void conf_key_explain(enum conf_section section, const char *key, struct buf *out)
{
    const char *meant = suggest_key(section, key);

    if (is_command_line_only(key)) {
        buf_append_text(out, "it works only on the command line.");
    } else if (belongs_at_top(section, key, meant)) {
        buf_printf(out, "it does not belong in %s; remove its indentation.", section_names[section]);
        conf_key_append_risk(SECTION_TOP, key, WITHOUT, out);
    } else if (strcmp(key, "crl-file") == 0) {
        buf_append_text(out, "use client-crl-file or peer-crl-file, without indentation.");
        conf_key_append_risk(SECTION_TOP, "peer-crl-file", WITHOUT, out);
    } else if (conf_key_option(SECTION_PEER_TLS, key) && section == SECTION_TOP) {
        buf_append_text(out, "indent it below client-transport-security or peer-transport-security.");
        conf_key_append_risk(SECTION_PEER_TLS, key, WITHOUT, out);
    } else if (meant) {
        buf_printf(out, "did you mean %s?", meant);
        conf_key_append_risk(section, meant, WITHOUT, out);
    } else {
        buf_append_text(out, "raftd(8) lists the keys.");
        if (suggests_security(section, key))
            buf_append_text(out, " It adds no encryption or authentication to any connection.");
    }
}
