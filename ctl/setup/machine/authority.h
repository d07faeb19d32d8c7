/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster's certificate authority (CA), which every voter but a tiebreaker holds. */
#ifndef CTL_SETUP_MACHINE_AUTHORITY_H
#define CTL_SETUP_MACHINE_AUTHORITY_H

#include "ctl/certs/identity.h"
#include "ctl/setup/machine/host.h"
#include "ctl/setup/machine/machine.h"

#define AUTHORITY_CANNOT_SIGN "cannot sign with " MACHINE_CA_KEY "; copy that file and " MACHINE_CA " from another voter"

/* A certificate and its private key, in PEM. A zeroed struct is empty. */
struct key_pair {
    struct buf certificate, key;
};
void key_pair_fini(struct key_pair *pair);

/* Reads this machine's CA key, and the certificates of all CAs that it trusts. Fails with ST_NOT_FOUND if it has no key. */
enum status authority_load(struct key_pair *ca, struct error *ret_error) MUST_CHECK;
/* Fails like authority_load, and keeps no key in memory. */
enum status authority_check_held(struct error *ret_error) MUST_CHECK;
/* Reads this machine's CA, and creates the parts that are missing. Writes nothing. */
enum status authority_load_or_create(struct key_pair *ca, struct error *ret_error) MUST_CHECK;
/* Creates the certificate of a cluster's first CA for ca->key. Returns false if the key is invalid. */
bool authority_self_sign(struct key_pair *ca) MUST_CHECK;
/* Creates the certificate for ca->key, in the lineage (convergence.h) of the CA that it replaces. Returns false if the key is invalid. */
bool authority_sign_successor(struct key_pair *ca, struct slice predecessor) MUST_CHECK;
/* Lists the key IDs of the bundle's other CAs that belong to the cluster of the CA `id`. The arena owns the list. */
char **authority_list_others(struct slice bundle, const char *id, struct arena *arena, size_t *ret_count);
/* Fails if a CA file of this machine has none of the CAs in `certificate`. */
enum status authority_check_machine(struct slice certificate, struct error *ret_error) MUST_CHECK;
/* Writes those files of the CA that are missing. An empty key is not written. */
enum status authority_install(struct slice certificate, struct slice key, bool is_member, struct error *ret_error) MUST_CHECK;

#endif
