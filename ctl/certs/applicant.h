/* SPDX-License-Identifier: Apache-2.0 */
/* Authenticates the machine that has sent a request to a signer. Its name and role come only from certificates of a CA. Pure. */
#ifndef CTL_CERTS_APPLICANT_H
#define CTL_CERTS_APPLICANT_H

#include "common/error.h"
#include "ctl/certs/envelope.h"
#include "ctl/certs/identity.h"

struct applicant {
    const Raftfs__SignerRequest *request;
    struct envelope envelope;
    struct identity identity; /* of the invitation if there is one, else of the mount; only a program has no role */
    struct identity certificates[KIND_COUNT];
    size_t count; /* of certificates */
};

/*
 * Checks that a CA in `bundle` has issued the invitation or else all certificates, and that the sender holds their keys. Ignores their
 * dates. The arena owns the request. Fails with ST_PERMISSION_DENIED.
 */
enum status applicant_authenticate(struct slice bytes, struct slice bundle, struct arena *arena, struct applicant *ret_applicant,
                                   struct error *ret_error) MUST_CHECK;
/* With an invitation: checks the keys that the sender offers, and fills a->certificates. Call it only if the invitation is still open. */
enum status applicant_prove_keys(struct applicant *a, struct error *ret_error) MUST_CHECK;
/* Returns the last phase of the rotation that the machine has completed. */
Raftfs__Rotation__Phase applicant_get_phase(const struct applicant *a, const Raftfs__Rotation *rotation);

#endif
