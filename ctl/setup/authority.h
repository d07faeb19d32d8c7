/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster's certificate authority (CA), which every voting member holds, and the certificates that it issues. */
#ifndef CTL_SETUP_AUTHORITY_H
#define CTL_SETUP_AUTHORITY_H

#include "common/buf.h"
#include "ctl/setup/host.h"
#include "net/tls/issue.h"

#define AUTHORITY_MEMBER_NAME "raftd-member" /* the common name that members require of their peers */
#define AUTHORITY_DAYS 365                   /* default validity of a certificate */

/* A certificate and its private key, in PEM. A zeroed struct is empty. */
struct key_pair {
    struct buf certificate, key;
};
void key_pair_fini(struct key_pair *pair);

/* Reads this machine's CA. Fails with ST_NOT_FOUND unless the machine is a voting member. */
enum status authority_load(struct key_pair *ca, struct error *ret_error) MUST_CHECK;
/* Reads this machine's CA, and creates the parts that are missing. Writes nothing. */
enum status authority_load_or_create(struct key_pair *ca, struct error *ret_error) MUST_CHECK;
/* Fails if this machine has files of a CA other than the one of this certificate. */
enum status authority_check_machine(struct slice certificate, struct error *ret_error) MUST_CHECK;
/* Writes those files of the CA that are missing. An empty key is not written. */
enum status authority_install(struct slice certificate, struct slice key, bool is_member, struct error *ret_error) MUST_CHECK;

/* Issues a certificate for pair->key, which it creates if that is empty. With an address it is a member's, and `user` is ignored. */
enum status authority_issue(const struct key_pair *ca, const char *user, const char *address, int days, struct key_pair *pair,
                            struct error *ret_error) MUST_CHECK;
/*
 * Issues and installs the certificates of a voting member: for raftd, for its mount and for root. It keeps the existing keys, so that a
 * certificate and its key match at every moment.
 */
enum status authority_certify_voter(const struct key_pair *ca, const struct host *host, int days, struct error *ret_error) MUST_CHECK;

#endif
