/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/certs/identity.h"

#include <stdio.h>

#include "proto/certificates.h"

#define OLD_BACKDATE_S DAY_S /* TLS_BACKDATE_S of raftctl 0.3.0 */
#define DUE_PERCENT 50
#define OVERDUE_PERCENT 60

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

bool identity_read(struct slice certificate, struct identity *ret_identity)
{
    struct tls_description d;
    struct identity id = {0};

    if (!tls_describe(certificate, &d))
        return false;
    for (size_t i = 0; i < sizeof roles / sizeof *roles; i++)
        if (strcmp(d.title, roles[i].name) == 0)
            id.role = (enum machine_role)i;
    memcpy(id.key_id, d.key_id, sizeof id.key_id);
    memcpy(id.common_name, d.common_name, sizeof id.common_name);
    if (id.role != ROLE_UNKNOWN)
        memcpy(id.machine, d.unit, sizeof id.machine);
    else if (slice_has_prefix(slice_of_text(d.common_name), slice_of_text(CERT_USER_BEGIN)))
        memcpy(id.machine, d.common_name + strlen(CERT_USER_BEGIN), sizeof d.common_name - strlen(CERT_USER_BEGIN));
    id.lifetime_s = d.end_s - d.begin_s - (id.role == ROLE_UNKNOWN ? OLD_BACKDATE_S : TLS_BACKDATE_S);
    if (id.lifetime_s < LIFETIME_MIN_S || id.lifetime_s > LIFETIME_MAX_S) /* another tool has issued it */
        id.lifetime_s = LIFETIME_DEFAULT_S;
    id.begins_s = d.begin_s;
    id.due_s = d.end_s - id.lifetime_s * (100 - DUE_PERCENT) / 100;
    id.overdue_s = d.end_s - id.lifetime_s * (100 - OVERDUE_PERCENT) / 100;
    id.expires_s = d.end_s;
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

bool identity_issue(const struct machine_terms *terms, enum certificate_kind kind, struct slice key, struct slice bundle,
                    struct slice ca_key, struct buf *out)
{
    const char *hosts[] = {terms->address, "127.0.0.1", "localhost"};
    char space[COMMON_NAME_BYTES];
    const struct tls_subject subject = {.common_name = common_name(kind, terms->name, space),
                                        .unit = terms->name,
                                        .title = role_name(terms->role),
                                        .hosts = hosts,
                                        .host_count = kind == KIND_MEMBER ? sizeof hosts / sizeof *hosts : 0,
                                        .key = key,
                                        .lifetime_s = terms->lifetime_s};

    return tls_issue(&subject, bundle, ca_key, out);
}
