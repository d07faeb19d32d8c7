/* SPDX-License-Identifier: Apache-2.0 */
/* Which requests a signer accepts, and how CA files change in a rotation. */
#include "tests/unit/check.h"

#include "ctl/certs/applicant.h"
#include "ctl/certs/convergence.h"
#include "ctl/setup/machine/authority.h"
#include "net/tls/message.h"
#include "proto/certificates.h"

enum { CA, OTHER_CA, WEB, FOREIGN_WEB, B_MOUNT, B_MEMBER, C_MEMBER, INVITATION, PAIR_COUNT, NONE };
static struct key_pair pairs[PAIR_COUNT];

static struct slice certificate(int i)
{
    return buf_slice(&pairs[i].certificate);
}

static struct slice key(int i)
{
    return buf_slice(&pairs[i].key);
}

static void issue(int i, int ca, const char *name, enum machine_role role, enum certificate_kind kind)
{
    const struct machine_terms terms = {name, "10.0.0.2", role, 100, NULL};

    assert_true(identity_issue(&terms, kind, key(i), certificate(ca), key(ca), &pairs[i].certificate));
}

static int make_pairs(void **state)
{
    struct tls_subject invitation = {.common_name = CERT_INVITATION_NAME, .unit = "new", .title = role_name(ROLE_MOUNT_ONLY)};

    (void)state;
    for (int i = 0; i < PAIR_COUNT; i++)
        tls_make_key(&pairs[i].key);
    assert_true(authority_self_sign(&pairs[CA]) && authority_self_sign(&pairs[OTHER_CA]));
    issue(WEB, CA, "web", ROLE_MOUNT_ONLY, KIND_MOUNT);
    issue(FOREIGN_WEB, OTHER_CA, "web", ROLE_MOUNT_ONLY, KIND_MOUNT);
    issue(B_MOUNT, CA, "b", ROLE_REPLICA, KIND_MOUNT);
    issue(B_MEMBER, CA, "b", ROLE_REPLICA, KIND_MEMBER);
    issue(C_MEMBER, CA, "c", ROLE_REPLICA, KIND_MEMBER);
    invitation.key = key(INVITATION);
    assert_true(tls_issue(&invitation, certificate(CA), key(CA), &pairs[INVITATION].certificate));
    return 0;
}

/* Returns the name of the accepted machine, or "". The last signature is made with last_key. */
static const char *authenticate(int first, int second, int invitation, int last_key)
{
    static struct applicant applicant;
    ProtobufCBinaryData list[2] = {field_of_slice(certificate(first))};
    struct slice keys[3] = {key(first)};
    Raftfs__SignerRequest r;
    struct buf bytes = {0};
    struct arena arena;
    struct error error;
    size_t count = 1;
    enum status st;

    raftfs__signer_request__init(&r);
    if (second != NONE) {
        list[count] = field_of_slice(certificate(second));
        keys[count++] = key(second);
    }
    r.certificates = list;
    r.n_certificates = count;
    if (invitation != NONE) {
        r.invitation = field_of_slice(certificate(invitation));
        count++;
    }
    keys[count - 1] = key(last_key);
    assert_true(envelope_encode(&r.base, keys, count, &bytes));
    arena_init(&arena);
    st = applicant_authenticate(buf_slice(&bytes), certificate(CA), &arena, &applicant, &error);
    if (st == ST_OK && invitation != NONE)
        st = applicant_prove_keys(&applicant, &error);
    arena_fini(&arena);
    buf_fini(&bytes);
    return st == ST_OK ? applicant.identity.machine : "";
}

static void a_renewal_needs_all_keys_of_one_machine(void **state)
{
    (void)state;
    assert_string_equal(authenticate(WEB, NONE, NONE, WEB), "web");
    assert_string_equal(authenticate(B_MOUNT, B_MEMBER, NONE, B_MEMBER), "b");
    assert_string_equal(authenticate(WEB, NONE, NONE, B_MOUNT), "");
    assert_string_equal(authenticate(FOREIGN_WEB, NONE, NONE, FOREIGN_WEB), "");
    assert_string_equal(authenticate(B_MOUNT, NONE, NONE, B_MOUNT), "");
    assert_string_equal(authenticate(B_MOUNT, B_MEMBER, NONE, B_MOUNT), "");
    assert_string_equal(authenticate(B_MOUNT, C_MEMBER, NONE, C_MEMBER), "");
    assert_string_equal(authenticate(B_MEMBER, B_MEMBER, NONE, B_MEMBER), "");
    assert_string_equal(authenticate(INVITATION, NONE, NONE, INVITATION), "");
}

static void a_join_gets_the_name_and_role_of_its_invitation(void **state)
{
    (void)state;
    assert_string_equal(authenticate(FOREIGN_WEB, NONE, INVITATION, INVITATION), "new");
    assert_string_equal(authenticate(FOREIGN_WEB, NONE, INVITATION, FOREIGN_WEB), "");
    assert_string_equal(authenticate(B_MOUNT, B_MEMBER, INVITATION, INVITATION), "");
    assert_string_equal(authenticate(FOREIGN_WEB, NONE, WEB, WEB), "");
}

static void a_certificate_comes_without_other_blocks(void **state)
{
    struct buf own = pairs[WEB].certificate, padded = {0};

    (void)state;
    buf_printf(&padded, "%s%s", buf_text(&own), buf_text(&pairs[B_MOUNT].key));
    pairs[WEB].certificate = padded;
    assert_string_equal(authenticate(WEB, NONE, NONE, WEB), "");
    assert_string_equal(authenticate(WEB, NONE, INVITATION, INVITATION), "");
    pairs[WEB].certificate = own;
    buf_fini(&padded);
}

static void extra_names_are_validated_and_read_back(void **state)
{
    static const char *const invalid[] = {",",          "a,", ",a", "a,,b", "a b", "a:2379", "https://a",
                                          "10.0.0.300", "*",  "*.", "a..b", "a.",  "-a"};
    const struct machine_terms terms = {"b", "10.0.0.2", ROLE_REPLICA, 100, "lb.example,*.example,10.0.0.9,fd00::1"};
    struct buf issued = {0}, sans = {0};

    (void)state;
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
        assert_false(identity_are_valid_sans(invalid[i]));
    assert_true(identity_are_valid_sans("") && identity_are_valid_sans(terms.sans));
    identity_list_sans(certificate(B_MEMBER), &sans);
    assert_true(identity_issue(&terms, KIND_MEMBER, key(B_MEMBER), certificate(CA), key(CA), &issued));
    identity_list_sans(buf_slice(&issued), &sans);
    assert_string_equal(buf_text(&sans), terms.sans);
    buf_fini(&issued);
    buf_fini(&sans);
}

static void a_certificate_is_due_at_half_of_its_lifetime_or_at_a_new_address(void **state)
{
    struct machine_terms terms = {"b", "10.0.0.2", ROLE_REPLICA, 100, NULL};
    struct identity id;

    (void)state;
    assert_true(identity_read(certificate(B_MEMBER), &id));
    assert_false(identity_is_due(certificate(B_MEMBER), KIND_MEMBER, &terms, id.expires_s - 51));
    assert_true(identity_is_due(certificate(B_MEMBER), KIND_MEMBER, &terms, id.expires_s - 50));
    terms.address = "10.0.0.3";
    assert_true(identity_is_due(certificate(B_MEMBER), KIND_MEMBER, &terms, id.expires_s - 51));
}

static void only_the_recipient_decrypts(void **state)
{
    struct buf ciphertext = {0}, plain = {0};

    (void)state;
    assert_true(tls_message_encrypt(certificate(B_MOUNT), key(CA), &ciphertext));
    assert_false(tls_message_decrypt(key(B_MEMBER), buf_slice(&ciphertext), &plain));
    assert_true(tls_message_decrypt(key(B_MOUNT), buf_slice(&ciphertext), &plain));
    assert_true(slice_equal(buf_slice(&plain), key(CA)));
    buf_fini(&ciphertext);
    buf_fini(&plain);
}

static void an_edited_ca_file_keeps_its_other_text(void **state)
{
    struct buf bundle = {0}, expected = {0};
    char id[TLS_KEY_ID_BYTES];

    (void)state;
    assert_true(tls_get_key_id(key(CA), id));
    buf_printf(&bundle, "# ours\n%s", buf_text(&pairs[CA].certificate));
    for (const char *at = buf_text(&pairs[CA].certificate); *at; at++)
        buf_printf(&bundle, "%s%c", *at == '\n' ? "\r" : "", *at);
    buf_append_text(&bundle, "# end");
    assert_true(bundle_add(&bundle, certificate(OTHER_CA)));
    assert_false(bundle_add(&bundle, certificate(OTHER_CA)));
    assert_true(bundle_remove(&bundle, id));
    buf_printf(&expected, "# ours\n# end\n%s", buf_text(&pairs[OTHER_CA].certificate));
    assert_string_equal(buf_text(&bundle), buf_text(&expected));
    buf_fini(&bundle);
    buf_fini(&expected);
}

/* Letters name the CAs. A, B and C are a cluster's, in this order. X and Y are other clusters'. A, B and X state no lineage. O is not raftctl's. */
static struct key_pair cas['Z'];

static void make_cas(void)
{
    for (const char *name = "ABXO"; *name; name++) {
        struct key_pair *ca = &cas[(int)*name];
        tls_make_key(&ca->key);
        assert_true(tls_issue_ca(
            &(struct tls_subject){.common_name = *name == 'O' ? "company" : CERT_CA_NAME_BEGIN "1", .key = buf_slice(&ca->key)},
            &ca->certificate));
    }
    tls_make_key(&cas['C'].key);
    tls_make_key(&cas['Y'].key);
    assert_true(authority_sign_successor(&cas['C'], buf_slice(&cas['B'].certificate)) && authority_self_sign(&cas['Y']));
}

static struct buf join_cas(const char *names)
{
    struct buf bundle = {0};

    for (; *names; names++)
        buf_append_slice(&bundle, buf_slice(&cas[(int)*names].certificate));
    return bundle;
}

static void a_ca_file_converges_on_the_current_cas_and_keeps_foreign_ones(void **state)
{
    static const struct {
        const char *before;
        int current, phase; /* of the rotation from B to C */
        const char *after;
    } cases[] = {{"AB", 'B', 0, "B"},   {"OYABX", 'B', 0, "OYBX"}, {"ABX", 'B', 1, "BCX"}, {"BCX", 'C', 2, "BCX"}, {"BCX", 'C', 3, "CX"},
                 {"CXB", 'C', 0, "CX"}, {"BC", 'B', 0, "B"},       {"A", 'C', 0, "C"},     {"C", 'C', 2, "C"},     {"ABC", 0, 0, "ABC"}};
    char old_id[TLS_KEY_ID_BYTES], id[TLS_KEY_ID_BYTES], *retired = old_id;

    (void)state;
    make_cas();
    assert_true(tls_get_key_id(buf_slice(&cas['B'].key), old_id) && tls_get_key_id(buf_slice(&cas['C'].key), id));
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        Raftfs__Rotation rotation = {.phase = (Raftfs__Rotation__Phase)cases[i].phase,
                                     .id = id,
                                     .certificate = field_of_slice(buf_slice(&cas['C'].certificate)),
                                     .retired_ids = &retired,
                                     .n_retired_ids = 1};
        const Raftfs__SignerResponse response = {.current_ca = field_of_slice(buf_slice(&cas[cases[i].current].certificate)),
                                                 .rotation = cases[i].phase ? &rotation : NULL};
        struct buf bundle = join_cas(cases[i].before), expected = join_cas(cases[i].after);
        assert_int_equal(convergence_set_cas(&bundle, &response), strcmp(cases[i].before, cases[i].after) != 0);
        assert_false(convergence_set_cas(&bundle, &response));
        assert_string_equal(buf_text(&bundle), buf_text(&expected));
        buf_fini(&bundle);
        buf_fini(&expected);
    }
}

static void only_key_ids_reach_a_ca_file(void **state)
{
    Raftfs__SignerResponse response = {.removed_keys = field_of_slice(slice_of_text("\n-----BEGIN CERT0123456789abcdef01"))};
    struct buf bundle = {0};

    (void)state;
    buf_append_text(&bundle, "# ours\n-----BEGIN\n# raftfs removed key ffffffffffffffff\r\nend");
    assert_false(convergence_set_removed_keys(&bundle, &response));
    response.has_removed_keys = true;
    assert_true(convergence_set_removed_keys(&bundle, &response));
    assert_string_equal(buf_text(&bundle), "# ours\n# raftfs removed key 0123456789abcdef\n-----BEGIN\nend");
    buf_fini(&bundle);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_renewal_needs_all_keys_of_one_machine),
        cmocka_unit_test(a_join_gets_the_name_and_role_of_its_invitation),
        cmocka_unit_test(a_certificate_comes_without_other_blocks),
        cmocka_unit_test(extra_names_are_validated_and_read_back),
        cmocka_unit_test(a_certificate_is_due_at_half_of_its_lifetime_or_at_a_new_address),
        cmocka_unit_test(only_the_recipient_decrypts),
        cmocka_unit_test(an_edited_ca_file_keeps_its_other_text),
        cmocka_unit_test(a_ca_file_converges_on_the_current_cas_and_keeps_foreign_ones),
        cmocka_unit_test(only_key_ids_reach_a_ca_file),
    };

    return cmocka_run_group_tests(tests, make_pairs, NULL);
}
