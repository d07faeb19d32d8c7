/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/certs/applicant.h"

#include "common/cleanup.h"
#include "net/tls/pem.h"
#include "proto/certificates.h"

#define PEM_BYTES_MAX 8192u /* bounds the time to decode a certificate */
#define NOT_ISSUED "the cluster's CA has not issued these certificates to one machine; join with a new invitation"

/* Any other block, such as a private key, could take long to decode. */
static bool is_one_certificate(struct slice pem)
{
    struct tls_pem_block block;
    unsigned count = 0;
    bool is_certificate = false;

    if (pem.len > PEM_BYTES_MAX)
        return false;
    for (; tls_pem_next(&pem, &block); tls_pem_block_fini(&block))
        is_certificate = !count++ && slice_is(block.label, TLS_PEM_CERTIFICATE);
    return is_certificate;
}

static bool is_issued(ProtobufCBinaryData certificate, struct slice bundle)
{
    return is_one_certificate(slice_of_field(certificate)) && tls_has_issuer(slice_of_field(certificate), bundle);
}

/* The sender has chosen the key, so the key is checked before anything is computed with it. */
static enum status prove(const struct applicant *a, size_t index, ProtobufCBinaryData certificate, struct identity *ret_identity,
                         struct error *ret_error)
{
    struct slice pem = slice_of_field(certificate);

    if (!is_one_certificate(pem) || !tls_has_usual_key(pem))
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "a key is neither on the curve P-256, P-384 or P-521, nor RSA with 2048 to 4096 bits; move it away, and join "
                         "with a new invitation");
    if (!identity_read(pem, ret_identity) || !envelope_is_signed_by(&a->envelope, index, pem))
        return error_set(ret_error, ST_PERMISSION_DENIED, "a certificate does not match its key; join with a new invitation");
    return ST_OK;
}

enum status applicant_prove_keys(struct applicant *a, struct error *ret_error)
{
    for (size_t i = 0; i < a->count; i++)
        RETURN_IF_ERROR(prove(a, i, a->request->certificates[i], &a->certificates[i], ret_error));
    return ST_OK;
}

static enum status identify_by_invitation(struct applicant *a, struct slice bundle, struct error *ret_error)
{
    struct error ignored;

    if (!is_issued(a->request->invitation, bundle) || prove(a, a->count, a->request->invitation, &a->identity, &ignored) != ST_OK ||
        strcmp(a->identity.common_name, CERT_INVITATION_NAME) != 0 || a->count != role_certificate_count(a->identity.role))
        return error_set(ret_error, ST_PERMISSION_DENIED, "the invitation is not from the cluster's current CA; get a new invitation");
    return ST_OK;
}

static enum status identify_machine(struct applicant *a, struct slice bundle, struct error *ret_error)
{
    bool is_valid = true;

    for (size_t i = 0; i < a->count; i++)
        if (!is_issued(a->request->certificates[i], bundle))
            return error_set(ret_error, ST_PERMISSION_DENIED, NOT_ISSUED);
    RETURN_IF_ERROR(applicant_prove_keys(a, ret_error));
    a->identity = a->certificates[KIND_MOUNT];
    if (a->identity.role == ROLE_UNKNOWN) /* from raftctl 0.3.0; a voter replaces such certificates by itself */
        a->identity.role = a->count > KIND_MEMBER ? ROLE_REPLICA : ROLE_MOUNT_ONLY;
    for (size_t i = 0; i < a->count; i++) {
        const struct identity *id = &a->certificates[i];
        is_valid &= identity_is_kind(id, (enum certificate_kind)i) && (!*id->machine || strcmp(id->machine, a->identity.machine) == 0);
    }
    if (!is_valid || a->count != role_certificate_count(a->identity.role))
        return error_set(ret_error, ST_PERMISSION_DENIED, NOT_ISSUED);
    return ST_OK;
}

static enum status identify_program(struct applicant *a, struct slice bundle, struct error *ret_error)
{
    const struct identity *id = &a->identity;

    if (a->count != 1 || a->request->invitation.len || !is_issued(a->request->certificates[0], bundle))
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "the certificate is not from the cluster's current CA; issue another with raftctl certificate");
    RETURN_IF_ERROR(applicant_prove_keys(a, ret_error));
    a->identity = a->certificates[0];
    if (!id->is_renewable || *id->machine || identity_is_kind(id, KIND_MEMBER) || identity_is_kind(id, KIND_ROOT))
        return error_set(
            ret_error, ST_PERMISSION_DENIED,
            "this certificate is not renewed; issue one with raftctl certificate --renewable, for a user other than root and mount-NAME");
    return ST_OK;
}

enum status applicant_authenticate(struct slice bytes, struct slice bundle, struct arena *arena, struct applicant *ret_applicant,
                                   struct error *ret_error)
{
    struct applicant a = {0};
    const Raftfs__SignerRequest *r = envelope_decode(bytes, &raftfs__signer_request__descriptor, arena, &a.envelope);

    if (!r || !r->n_certificates || r->n_certificates > KIND_COUNT || !identity_are_valid_sans(r->sans) ||
        (r->lifetime_s && (r->lifetime_s < LIFETIME_MIN_S || r->lifetime_s > LIFETIME_MAX_S)))
        return error_set(ret_error, ST_PERMISSION_DENIED, "the request is not valid; install the members' release of raftfs");
    a.request = r;
    a.count = r->n_certificates;
    if (r->is_program)
        RETURN_IF_ERROR(identify_program(&a, bundle, ret_error));
    else if (r->invitation.len)
        RETURN_IF_ERROR(identify_by_invitation(&a, bundle, ret_error));
    else
        RETURN_IF_ERROR(identify_machine(&a, bundle, ret_error));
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
