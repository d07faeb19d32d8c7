/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Brings a CA file to the state in a signer's response: exactly the cluster's current CAs, and the keys of its removed members. All other
 * text stays, including the CAs of other clusters. Pure.
 *
 * The CAs of one cluster share a lineage: the key ID of the first one. Their certificates have it as a subject alternative name.
 */
#ifndef CTL_CERTS_CONVERGENCE_H
#define CTL_CERTS_CONVERGENCE_H

#include "ctl/certs/bundle.h"
#include "ctl/certs/envelope.h"

#define LINEAGE_SUFFIX ".lineage.raftfs.invalid"

struct lineage {
    char name[TLS_KEY_ID_BYTES + sizeof LINEAGE_SUFFIX];
    bool is_stated; /* false: the CA begins a lineage, because it is new or from release 0.6.0 or earlier */
};
/* `ca` is a certificate or a key. The name is empty if it is neither. */
struct lineage lineage_of(struct slice ca);

/* Adds the CAs of the bundle that belong to the same cluster as `current` to the bundle `out`. `current` is a certificate or a key. */
void convergence_select_cas(struct slice bundle, struct slice current, struct buf *out);
/* Both return whether the bundle has changed. They leave alone what the response does not state. */
bool convergence_set_cas(struct buf *bundle, const Raftfs__SignerResponse *response);
bool convergence_set_removed_keys(struct buf *bundle, const Raftfs__SignerResponse *response);
/* Replaces a program's bundle by the CAs that the signer trusts, and then does both. */
bool convergence_update_program(struct buf *bundle, const Raftfs__SignerResponse *response);
/* Returns the digest of the bundle's removed keys, as in raftfs.ClusterMarks. */
uint32_t convergence_digest_removed_keys(struct slice bundle);
/* Returns whether the sender of the request trusts a CA of the cluster that the response does not name. False during a rotation. */
bool convergence_has_replaced_ca(const Raftfs__SignerRequest *request, const Raftfs__SignerResponse *response);

#endif
