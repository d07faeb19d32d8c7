/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/issuing/signer_call.h"

#include <stdio.h>
#include <sys/random.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/certs/convergence.h"
#include "ctl/client/retry.h"
#include "net/tls/digest.h"
#include "proto/certificates.h"
#include "proto/certificates.pb-c.h"
#include "proto/field_numbers.h"
#include "proto/strings.h"
#include "proto/wire.h"

#define NONCE_BYTES 16
#define CALL_TIMEOUT_NS (10 * NS_PER_S) /* a signer needs several seconds to find that there is no quorum */
#define RETRY_PAUSE_NS (200 * NS_PER_MS)

struct exchange {
    const struct signer_call *call;
    struct arena *arena;
    struct buf request; /* a raftfs.Relayed */
    uint8_t digest[DIGEST_SHA256_BYTES];
    const Raftfs__SignerResponse *response; /* the last one */
    const char *reason;                     /* why the last response was of no use */
};

static void describe_trust(const struct credentials *own, struct arena *arena, Raftfs__SignerRequest *r)
{
    struct slice bundle = buf_slice(&own->ca.certificate);
    CLEANUP(buf_fini) struct buf held = {0}, related = {0};
    struct bundle_entry ca;

    credentials_append_held_cas(own, &held);
    for (struct slice rest = bundle; bundle_next(&rest, &ca);)
        if (tls_has_issuer(buf_slice(&own->pairs[KIND_MOUNT].certificate), ca.certificate)) {
            convergence_select_cas(bundle, ca.certificate, &related);
            convergence_select_cas(buf_slice(&own->member_cas), ca.certificate, &related);
        }
    r->held_ids = bundle_list_ids(buf_slice(&held), arena, &r->n_held_ids);
    r->trusted_ids = bundle_list_ids(bundle, arena, &r->n_trusted_ids);
    r->cluster_ids = bundle_list_ids(buf_slice(&related), arena, &r->n_cluster_ids);
    r->removed_digest = convergence_digest_removed_keys(bundle);
}

static enum status encode_request(struct exchange *x, struct error *ret_error)
{
    const struct credentials *own = x->call->credentials;
    Raftfs__SignerRequest r = x->call->request;
    ProtobufCBinaryData certificates[KIND_COUNT];
    struct slice keys[KIND_COUNT + 1];
    uint8_t nonce[NONCE_BYTES];
    CLEANUP(buf_fini) struct buf body = {0};

    r.sets_sans = x->call->sans != NULL;
    r.sans = field_of_text(r.sets_sans ? x->call->sans : "");
    r.certificates = certificates;
    r.n_certificates = x->call->certificate_count;
    for (size_t i = 0; i < r.n_certificates; i++) {
        certificates[i] = field_of_slice(buf_slice(&own->pairs[i].certificate));
        keys[i] = buf_slice(&own->pairs[i].key);
    }
    keys[r.n_certificates] = x->call->invitation_key;
    INVARIANT(getrandom(nonce, sizeof nonce, 0) == sizeof nonce);
    r.nonce = field_of_slice(slice_of(nonce, sizeof nonce));
    describe_trust(own, x->arena, &r);
    if (!envelope_encode(&r.base, keys, r.n_certificates + (r.invitation.len > 0), &body))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "a key in " CLIENT_DIR " or " MACHINE_SERVER_DIR " is missing or damaged; join with a new invitation");
    digest_sha256(buf_slice(&body), x->digest);
    wire_bytes(&x->request, PB_RELAYED_BODY, buf_slice(&body));
    return ST_OK;
}

static bool is_valid_now(struct slice certificate)
{
    int64_t now_s = clock_wall_ns() / NS_PER_S;
    struct identity id;

    return identity_read(certificate, &id) && id.begins_s <= now_s && now_s <= id.expires_s;
}

/* A machine without a valid certificate has nothing to lose, and the wrong clock may be its own. */
static bool would_invalidate(const struct signer_call *call, const Raftfs__SignerResponse *r)
{
    for (size_t i = 0; !call->request.invitation.len && i < r->n_certificates; i++)
        if (is_valid_now(buf_slice(&call->credentials->pairs[i].certificate)) && !is_valid_now(slice_of_field(r->certificates[i])))
            return true;
    return false;
}

static enum status decode_response(struct exchange *x, struct slice bytes, struct error *ret_error)
{
    const Raftfs__Relayed *relayed = proto_unpack_masked(&raftfs__relayed__descriptor, bytes, x->arena);
    struct envelope e = {0};
    const Raftfs__SignerResponse *r =
        relayed ? envelope_decode(slice_of_field(relayed->body), &raftfs__signer_response__descriptor, x->arena, &e) : NULL;

    if (!r || !slice_equal(slice_of_field(r->request_digest), slice_of(x->digest, sizeof x->digest)) ||
        (r->n_certificates && r->n_certificates != x->call->certificate_count) ||
        !envelope_is_from_ca(&e, buf_slice(&x->call->credentials->ca.certificate)))
        return error_set(ret_error, ST_UNREACHABLE, "no trusted CA has signed the response; see the log of raftfs-signer on the voters");
    if (would_invalidate(x->call, r)) {
        x->reason =
            "the new certificate is not valid by this machine's clock, so the current one stays; compare the clock with the voters'";
        return error_set(ret_error, ST_UNREACHABLE, "%s", x->reason);
    }
    x->response = r;
    x->reason = r->reason;
    if (r->outcome == RAFTFS__SIGNER_RESPONSE__OUTCOME__GRANTED)
        return ST_OK;
    if (r->outcome == RAFTFS__SIGNER_RESPONSE__OUTCOME__RETRY)
        return error_set(ret_error, ST_UNREACHABLE, "%s", r->reason);
    return error_set(ret_error, r->outcome == RAFTFS__SIGNER_RESPONSE__OUTCOME__KEYS_DENIED ? ST_STALE : ST_PERMISSION_DENIED, "%s",
                     r->reason);
}

/* ST_UNREACHABLE: another signer may succeed. */
static enum status call_member(struct exchange *x, struct client *client, struct error *ret_error)
{
    const struct client_conf *own = client->conf;
    struct client_conf patient = *own;
    CLEANUP(buf_fini) struct buf bytes = {0};
    struct error error;
    enum status st;

    patient.timeout_ns = CALL_TIMEOUT_NS;
    client->conf = &patient;
    st = client_call(client, CERT_REQUEST_PATH, buf_slice(&x->request), &bytes, &error);
    client->conf = own;
    if (st == ST_OK)
        return decode_response(x, buf_slice(&bytes), ret_error);
    if (x->reason) /* what a signer has said is the better explanation */
        return error_set(ret_error, ST_UNREACHABLE, "%s", x->reason);
    return error_set(ret_error, ST_UNREACHABLE, "cannot reach raftfs-signer.service on any voter: %s", error.text);
}

/* Calls the first of the untried endpoints that accepts a connection, and leaves those after it. An empty list starts a new round. */
static enum status call_next(struct exchange *x, struct buf *untried, struct error *ret_error)
{
    struct client_conf conf = x->call->cluster;
    CLEANUP(client_close) struct client client = {0};
    enum status st;

    if (buf_len(untried))
        conf.endpoints = buf_text(untried);
    conf.allows_expired = true;
    st = client_open(&client, &conf, ret_error);
    if (st == ST_OK)
        st = call_member(x, &client, ret_error);
    buf_clear(untried);
    if (client.channel && grpc_channel_is_connected(client.channel))
        machine_endpoints_format(client.endpoints + client.connected + 1, client.endpoint_count - client.connected - 1, untried);
    return st;
}

/* A certificate without the extra names is still better than an expired one. */
static void warn_of_lost_sans(const struct exchange *x)
{
    CLEANUP(buf_fini) struct buf found = {0};

    if (!x->call->sans || !*x->call->sans || x->response->n_certificates <= KIND_MEMBER)
        return;
    identity_list_sans(slice_of_field(x->response->certificates[KIND_MEMBER]), &found);
    if (!buf_len(&found))
        fprintf(stderr,
                "raftctl: warning: the CA service has left out the extra names; upgrade all voters, and run raftctl renew --san %s\n",
                x->call->sans);
}

static enum status call_any(struct exchange *x, struct error *ret_error)
{
    struct retry retry = retry_begin(NULL, RETRY_PAUSE_NS, x->call->timeout_ns);
    CLEANUP(buf_fini) struct buf untried = {0};
    enum status st;

    if (x->call->client) {
        st = call_member(x, x->call->client, ret_error);
        if (st != ST_UNREACHABLE)
            return st;
    }
    do
        st = call_next(x, &untried, ret_error);
    while (st == ST_UNREACHABLE && (buf_len(&untried) || retry_wait(&retry)));
    return st;
}

static void exchange_fini(struct exchange *x)
{
    buf_fini(&x->request);
}

enum status signer_call(const struct signer_call *call, struct arena *arena, const Raftfs__SignerResponse **ret_response,
                        struct error *ret_error)
{
    CLEANUP(exchange_fini) struct exchange x = {.call = call, .arena = arena};

    RETURN_IF_ERROR(encode_request(&x, ret_error));
    RETURN_IF_ERROR(call_any(&x, ret_error));
    warn_of_lost_sans(&x);
    *ret_response = x.response;
    return ST_OK;
}
