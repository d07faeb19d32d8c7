/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes requests to a signer and CA files. The input is an envelope, the fields of a correctly signed request, a list of extra names, and
 * text in a CA file.
 */
#include "ctl/certs/applicant.h"
#include "ctl/certs/convergence.h"
#include "ctl/setup/machine/authority.h"
#include "tests/fuzz/fuzz.h"

static struct key_pair ca, web;
static char ca_id[TLS_KEY_ID_BYTES];

static void make_pairs(void)
{
    const struct machine_terms terms = {"web", "", ROLE_MOUNT_ONLY, LIFETIME_DEFAULT_S, NULL};

    tls_make_key(&ca.key);
    tls_make_key(&web.key);
    INVARIANT(authority_self_sign(&ca) && tls_get_key_id(buf_slice(&ca.key), ca_id));
    INVARIANT(identity_issue(&terms, KIND_MOUNT, buf_slice(&web.key), buf_slice(&ca.certificate), buf_slice(&ca.key), &web.certificate));
}

static void try_signed(Raftfs__SignerRequest *r, struct arena *arena)
{
    const struct slice keys[] = {buf_slice(&web.key), buf_slice(&web.key)};
    struct buf bytes = {0};
    struct applicant a;
    struct error error;

    for (size_t i = 0; i < r->n_certificates && i <= KIND_COUNT; i++)
        if (!r->certificates[i].len)
            r->certificates[i] = field_of_slice(buf_slice(&web.certificate));
    INVARIANT(envelope_encode(&r->base, keys, 2, &bytes));
    if (applicant_authenticate(buf_slice(&bytes), buf_slice(&ca.certificate), arena, &a, &error) == ST_OK)
        INVARIANT(strcmp(a.identity.machine, "web") == 0 && a.identity.role == ROLE_MOUNT_ONLY && a.count == 1);
    buf_fini(&bytes);
}

/* Valid names must survive renewals. */
static void try_sans(const char *sans)
{
    struct machine_terms terms = {"web", "10.0.0.1", ROLE_REPLICA, LIFETIME_DEFAULT_S, sans};
    struct buf lists[2] = {0};

    if (!identity_are_valid_sans(sans))
        return;
    for (size_t i = 0; i < 2; i++) {
        struct buf certificate = {0};
        INVARIANT(identity_issue(&terms, KIND_MEMBER, buf_slice(&web.key), buf_slice(&ca.certificate), buf_slice(&ca.key), &certificate));
        identity_list_sans(buf_slice(&certificate), &lists[i]);
        terms.sans = buf_text(&lists[i]);
        buf_fini(&certificate);
    }
    INVARIANT(slice_equal(buf_slice(&lists[0]), buf_slice(&lists[1])));
    buf_fini(&lists[0]);
    buf_fini(&lists[1]);
}

/* Whatever the file and the list of removed keys contain, one update is enough. */
static void try_convergence(struct slice input)
{
    const ProtobufCBinaryData current = field_of_slice(buf_slice(&ca.certificate));
    const Raftfs__SignerResponse response = {
        .ca_bundle = current, .current_ca = current, .removed_keys = field_of_slice(input), .has_removed_keys = true};
    struct buf bundle = {0};

    buf_append_slice(&bundle, input);
    convergence_set_removed_keys(&bundle, &response);
    INVARIANT(!convergence_set_removed_keys(&bundle, &response));
    INVARIANT(convergence_update_program(&bundle, &response) && bundle_find(buf_slice(&bundle), ca_id).len);
    buf_fini(&bundle);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    Raftfs__SignerRequest *r;
    struct buf bundle = {0};
    struct applicant a;
    struct error error;
    struct arena arena;

    if (!*ca_id)
        make_pairs();
    arena_init(&arena);
    INVARIANT(applicant_authenticate(slice_of(data, size), buf_slice(&ca.certificate), &arena, &a, &error) != ST_OK);
    r = raftfs__signer_request__unpack(&arena.allocator, size, data);
    if (r)
        try_signed(r, &arena);
    try_convergence(slice_of(data, size));
    buf_append(&bundle, data, size);
    try_sans(buf_text(&bundle));
    INVARIANT(bundle_add(&bundle, buf_slice(&ca.certificate)) && bundle_remove(&bundle, ca_id));
    INVARIANT(slice_has_prefix(buf_slice(&bundle), slice_of(data, size)));
    buf_fini(&bundle);
    arena_fini(&arena);
    return 0;
}
