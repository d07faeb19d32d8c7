/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/certs/identity.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/mem.h"
#include "proto/certificates.h"

#define OLD_BACKDATE_S DAY_S /* TLS_BACKDATE_S of raftctl 0.3.0 */
#define DUE_PERCENT 50
#define OVERDUE_PERCENT 60
#define LOCAL_ADDRESS "127.0.0.1"
#define LOCAL_NAME "localhost"
#define DNS_NAME_BYTES_MAX 253
#define DNS_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

static const struct {
    const char *name;
    size_t certificate_count;
} roles[] = {
    [ROLE_UNKNOWN] = {"unknown", 0},       [ROLE_VOTER] = {"voter", 3},           [ROLE_REPLICA] = {"replica", 2},
    [ROLE_MOUNT_ONLY] = {"mount-only", 1}, [ROLE_TIEBREAKER] = {"tiebreaker", 3},
};

const char *role_name(enum machine_role role)
{
    return roles[role].name;
}

size_t role_certificate_count(enum machine_role role)
{
    return roles[role].certificate_count;
}

static void set_lifetime(struct identity *id, int64_t backdate_s)
{
    id->lifetime_s = id->expires_s - id->begins_s - backdate_s;
    if (id->lifetime_s < LIFETIME_MIN_S || id->lifetime_s > LIFETIME_MAX_S) /* another tool has issued it */
        id->lifetime_s = LIFETIME_DEFAULT_S;
    id->due_s = id->expires_s - id->lifetime_s * (100 - DUE_PERCENT) / 100;
    id->overdue_s = id->expires_s - id->lifetime_s * (100 - OVERDUE_PERCENT) / 100;
}

bool identity_read(struct slice certificate, struct identity *ret_identity)
{
    struct tls_description d;
    struct identity id = {0};

    if (!tls_describe(certificate, &d))
        return false;
    for (size_t i = 0; i < COUNT_OF(roles); i++)
        if (strcmp(d.title, roles[i].name) == 0)
            id.role = (enum machine_role)i;
    memcpy(id.key_id, d.key_id, sizeof id.key_id);
    memcpy(id.common_name, d.common_name, sizeof id.common_name);
    if (id.role != ROLE_UNKNOWN)
        memcpy(id.machine, d.unit, sizeof id.machine);
    else if (slice_has_prefix(slice_of_text(d.common_name), slice_of_text(CERT_USER_BEGIN)))
        memcpy(id.machine, d.common_name + strlen(CERT_USER_BEGIN), sizeof d.common_name - strlen(CERT_USER_BEGIN));
    id.begins_s = d.begin_s;
    id.expires_s = d.end_s;
    id.is_renewable = strcmp(d.title, CERT_RENEWABLE_TITLE) == 0;
    set_lifetime(&id, id.role == ROLE_UNKNOWN && !id.is_renewable ? OLD_BACKDATE_S : TLS_BACKDATE_S);
    *ret_identity = id;
    return true;
}

#define COMMON_NAME_BYTES (sizeof CERT_USER_BEGIN + TLS_NAME_BYTES)

static const char *common_name(enum certificate_kind kind, const char *machine, char space[COMMON_NAME_BYTES])
{
    if (kind != KIND_MOUNT)
        return kind == KIND_MEMBER ? CERT_MEMBER_NAME : "root";
    snprintf(space, COMMON_NAME_BYTES, CERT_USER_BEGIN "%s", machine);
    return space;
}

bool identity_is_kind(const struct identity *identity, enum certificate_kind kind)
{
    char space[COMMON_NAME_BYTES];

    return strcmp(identity->common_name, common_name(kind, identity->machine, space)) == 0;
}

bool identity_is_due(struct slice certificate, enum certificate_kind kind, const struct machine_terms *terms, int64_t now_s)
{
    struct identity id;

    return !identity_read(certificate, &id) || now_s >= id.due_s || now_s < id.begins_s || id.role != terms->role ||
           strcmp(id.machine, terms->name) != 0 || (kind == KIND_MEMBER && !tls_covers_host(certificate, terms->address));
}

/* A member's certificate names its address, LOCAL_ADDRESS, LOCAL_NAME and then the extra names. identity_list_sans relies on this order. */
bool identity_issue(const struct machine_terms *terms, enum certificate_kind kind, struct slice key, struct slice bundle,
                    struct slice ca_key, struct buf *out)
{
    char space[COMMON_NAME_BYTES], *save = NULL;
    CLEANUP(free_cleanup) char *sans = mem_text(terms->sans ? terms->sans : "");
    CLEANUP(free_cleanup) const char **hosts = mem_zero((strlen(sans) + 3) * sizeof *hosts);
    struct tls_subject subject = {.common_name = common_name(kind, terms->name, space),
                                  .unit = terms->name,
                                  .title = role_name(terms->role),
                                  .hosts = hosts,
                                  .key = key,
                                  .lifetime_s = terms->lifetime_s};

    if (kind == KIND_MEMBER) {
        hosts[subject.host_count++] = terms->address;
        hosts[subject.host_count++] = LOCAL_ADDRESS;
        hosts[subject.host_count++] = LOCAL_NAME;
        for (const char *name = strtok_r(sans, ",", &save); name; name = strtok_r(NULL, ",", &save))
            hosts[subject.host_count++] = name;
    }
    return tls_issue(&subject, bundle, ca_key, out);
}

/* ---- extra names ---- */

static bool is_valid_san(struct slice name)
{
    char text[DNS_NAME_BYTES_MAX + 1];
    const char *labels = text;
    struct in6_addr address;

    if (!name.len || name.len > DNS_NAME_BYTES_MAX)
        return false;
    snprintf(text, sizeof text, "%.*s", (int)name.len, (const char *)name.data);
    if (inet_pton(AF_INET, text, &address) == 1 || inet_pton(AF_INET6, text, &address) == 1)
        return true;
    if (strncmp(text, "*.", 2) == 0)
        labels += 2;
    return labels[strspn(labels, "0123456789.")] && !labels[strspn(labels, DNS_CHARACTERS)] && !strchr(".-", *labels) &&
           !strstr(labels, "..") && text[name.len - 1] != '.';
}

bool identity_are_valid_sans(const char *sans)
{
    struct slice rest = slice_of_text(sans);
    bool is_valid = rest.len <= SANS_BYTES_MAX && (!rest.len || sans[rest.len - 1] != ',');

    while (is_valid && rest.len)
        is_valid = is_valid_san(slice_cut_at(&rest, ','));
    return is_valid;
}

void identity_list_sans(struct slice certificate, struct buf *out)
{
    CLEANUP(buf_fini) struct buf hosts = {0};
    struct slice rest, after_address;

    tls_list_hosts(certificate, &hosts);
    rest = after_address = buf_slice(&hosts);
    slice_cut_at(&after_address, 0);
    if (slice_strip_prefix(&after_address, slice_of(LOCAL_ADDRESS "\0" LOCAL_NAME, sizeof LOCAL_ADDRESS + sizeof LOCAL_NAME)))
        rest = after_address; /* otherwise another tool has issued the certificate, and all its names are kept */
    while (rest.len) {
        struct slice name = slice_cut_at(&rest, 0);
        if (is_valid_san(name) && !slice_is(name, LOCAL_ADDRESS) && !slice_is(name, LOCAL_NAME))
            buf_printf(out, "%s%.*s", buf_len(out) ? "," : "", (int)name.len, (const char *)name.data);
    }
}

void identity_name_in_group(const char *group, const char *key_id, char ret_name[TLS_NAME_BYTES])
{
    snprintf(ret_name, TLS_NAME_BYTES, "%.*s-%.*s", TLS_NAME_BYTES - GROUP_KEY_DIGITS - 2, group, GROUP_KEY_DIGITS, key_id);
}
