/* SPDX-License-Identifier: Apache-2.0 */
/* What a certificate of the cluster says about its machine, and when it must be renewed. Times are Unix times. */
#ifndef CTL_CERTS_IDENTITY_H
#define CTL_CERTS_IDENTITY_H

#include "net/tls/issue.h"

#define CERT_MEMBER_NAME "raftd-member"  /* the common name that members require of their peers */
#define CERT_RENEWABLE_TITLE "renewable" /* marks a program's certificate that a signer may renew */
#define DAY_S 86400LL
#define LIFETIME_DEFAULT_S (365 * DAY_S)
#define LIFETIME_MIN_S 5
#define LIFETIME_MAX_S (3650 * DAY_S)
#define SANS_BYTES_MAX 2048
#define REPORT_INTERVAL_S 3600LL            /* of an idle machine */
#define SEEN_STEP_S (6 * REPORT_INTERVAL_S) /* a report rewrites a record for its time alone at most this often */
#define SEEN_LAG_S (SEEN_STEP_S + REPORT_INTERVAL_S)
#define GROUP_KEY_DIGITS 8

/* The numbers are those in raftfs.Invitation and raftfs.MachineRecord. */
enum machine_role { ROLE_UNKNOWN, ROLE_VOTER, ROLE_REPLICA, ROLE_MOUNT_ONLY, ROLE_TIEBREAKER };
/* A machine has the first role_certificate_count() of these certificates. */
enum certificate_kind { KIND_MOUNT, KIND_MEMBER, KIND_ROOT, KIND_COUNT };

const char *role_name(enum machine_role role);
size_t role_certificate_count(enum machine_role role);

struct identity {
    char common_name[TLS_NAME_BYTES];
    char machine[TLS_NAME_BYTES]; /* may be empty if the role is unknown */
    enum machine_role role;       /* unknown in the certificates of programs, and in those that raftctl 0.3.0 issued */
    bool is_renewable;
    char key_id[TLS_KEY_ID_BYTES];
    int64_t lifetime_s, begins_s, due_s, overdue_s, expires_s;
};
/* Does not verify the certificate. Returns false if it cannot be decoded. */
bool identity_read(struct slice certificate, struct identity *ret_identity) MUST_CHECK;
/* Returns whether the common name is the one for this kind of certificate. */
bool identity_is_kind(const struct identity *identity, enum certificate_kind kind);

/* What the certificates of a machine should say. */
struct machine_terms {
    const char *name, *address;
    enum machine_role role;
    int64_t lifetime_s;
    const char *sans; /* a member's extra names, separated by commas; may be NULL */
};
/* Returns whether a certificate is invalid, has passed half of its lifetime, or differs from the terms in more than the lifetime. */
bool identity_is_due(struct slice certificate, enum certificate_kind kind, const struct machine_terms *terms, int64_t now_s);
/* Appends a certificate for `key`, which is a private key or an earlier certificate. Fails like tls_issue. */
bool identity_issue(const struct machine_terms *terms, enum certificate_kind kind, struct slice key, struct slice bundle,
                    struct slice ca_key, struct buf *out) MUST_CHECK;

/* Returns whether the text is empty, or has host names and IP addresses between commas, in at most SANS_BYTES_MAX bytes. */
bool identity_are_valid_sans(const char *sans);
/* Appends the extra names of a member's certificate, separated by commas. */
void identity_list_sans(struct slice certificate, struct buf *out);

/* Derives the name of a machine of a group from its key: the group's name, '-' and the first GROUP_KEY_DIGITS of the key ID. */
void identity_name_in_group(const char *group, const char *key_id, char ret_name[TLS_NAME_BYTES]);

#endif
