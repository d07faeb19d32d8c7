/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/certs/applicant.h"

#include "proto/certificates.h"

#define PEM_BYTES_MAX 8192u /* bounds the time to decode a certificate */

static bool is_proven(const struct envelope *e, size_t index, ProtobufCBinaryData certificate, struct identity *ret_identity)
{
    return certificate.len <= PEM_BYTES_MAX && identity_read(slice_of_field(certificate), ret_identity) &&
           envelope_is_signed_by(e, index, slice_of_field(certificate));
}

static bool identify_by_invitation(struct applicant *a, const struct envelope *e, struct slice bundle)
{
    return is_proven(e, a->count, a->request->invitation, &a->identity) && strcmp(a->identity.common_name, CERT_INVITATION_NAME) == 0 &&
           tls_has_issuer(slice_of_field(a->request->invitation), bundle);
}

static bool identify_by_certificates(struct applicant *a, struct slice bundle)
{
    a->identity = a->certificates[KIND_MOUNT];
    if (a->identity.role == ROLE_UNKNOWN) /* from raftctl 0.3.0; a voter replaces such certificates by itself */
        a->identity.role = a->count > KIND_MEMBER ? ROLE_REPLICA : ROLE_MOUNT_ONLY;
    for (size_t i = 0; i < a->count; i++) {
        const struct identity *id = &a->certificates[i];
        if (!identity_is_kind(id, (enum certificate_kind)i) || (*id->machine && strcmp(id->machine, a->identity.machine) != 0) ||
            !tls_has_issuer(slice_of_field(a->request->certificates[i]), bundle))
            return false;
    }
    return true;
}

enum status applicant_authenticate(struct slice bytes, struct slice bundle, struct arena *arena, struct applicant *ret_applicant,
                                   struct error *ret_error)
{
    struct envelope e = {0};
    const Raftfs__SignerRequest *r = envelope_decode(bytes, &raftfs__signer_request__descriptor, arena, &e);
    struct applicant a = {.request = r, .count = r ? r->n_certificates : 0};

    if (!r || !a.count || a.count > KIND_COUNT || (r->lifetime_s && (r->lifetime_s < LIFETIME_MIN_S || r->lifetime_s > LIFETIME_MAX_S)))
        return error_set(ret_error, ST_PERMISSION_DENIED, "the request is not valid; install the members' release of raftfs");
    for (size_t i = 0; i < a.count; i++)
        if (!is_proven(&e, i, r->certificates[i], &a.certificates[i]))
            return error_set(ret_error, ST_PERMISSION_DENIED, "a certificate does not match its key; join with a new invitation");
    if (!(r->invitation.len ? identify_by_invitation(&a, &e, bundle) : identify_by_certificates(&a, bundle)) ||
        a.count != role_certificate_count(a.identity.role))
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "the cluster's CA has not issued these certificates to one machine; join with a new invitation");
    *ret_applicant = a;
    return ST_OK;
}

Raftfs__Rotation__Phase applicant_get_phase(const struct applicant *a, const Raftfs__Rotation *rotation)
{
    const Raftfs__SignerRequest *r = a->request;

    if (!field_has_text(r->trusted_ids, r->n_trusted_ids, rotation->id) ||
        (a->identity.role == ROLE_VOTER && !field_has_text(r->held_ids, r->n_held_ids, rotation->id)))
        return RAFTFS__ROTATION__PHASE__NONE;
    for (size_t i = 0; i < a->count; i++)
        if (!tls_has_issuer(slice_of_field(r->certificates[i]), slice_of_field(rotation->certificate)))
            return RAFTFS__ROTATION__PHASE__TRUST;
    for (size_t i = 0; i < rotation->n_retired_ids; i++)
        if (field_has_text(r->trusted_ids, r->n_trusted_ids, rotation->retired_ids[i]))
            return RAFTFS__ROTATION__PHASE__REISSUE;
    return RAFTFS__ROTATION__PHASE__RETIRE;
}
