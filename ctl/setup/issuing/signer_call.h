/* SPDX-License-Identifier: Apache-2.0 */
/* Sends this machine's request to a signer, through the client port of a voter. */
#ifndef CTL_SETUP_ISSUING_SIGNER_CALL_H
#define CTL_SETUP_ISSUING_SIGNER_CALL_H

#include "ctl/setup/machine/credentials.h"

struct signer_call {
    struct client_conf cluster;
    struct client *client; /* an open connection to try before the endpoints; may be NULL */
    int64_t timeout_ns;    /* 0: try each endpoint once */
    const struct credentials *credentials;
    size_t certificate_count;
    Raftfs__SignerRequest request; /* signer_call fills the fields that follow from the credentials */
    struct slice invitation_key;
    const char *sans; /* the extra names for a member's certificate; may be NULL */
};

/* Blocks until a signer has granted the request. Fails with ST_STALE if the keys are denied. The arena owns the response. */
enum status signer_call(const struct signer_call *call, struct arena *arena, const Raftfs__SignerResponse **ret_response,
                        struct error *ret_error) MUST_CHECK;

#endif
