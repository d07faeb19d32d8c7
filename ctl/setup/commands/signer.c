/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl signer. It fetches requests from the raftd on this machine, so it needs no port, and raftd needs no access to the CA's key.
 * A second thread keeps this voter's own certificates and CA keys up to date, so that raftfs-renew.service needs no access either.
 */
#include <pthread.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "ctl/client/retry.h"
#include "ctl/setup/agent/agent.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/issuing/grant.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/authority.h"
#include "ctl/setup/machine/socket_ban.h"
#include "proto/certificates.h"
#include "proto/certificates.pb-c.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define TIMEOUT_NS (3 * NS_PER_S) /* raftd responds to CERT_NEXT_PATH within 1 s */
#define RECONNECT_PAUSE_NS (200 * NS_PER_MS)

/* Returns when a call to raftd has failed. Each call delivers the previous response. */
static void serve(struct client *client, struct uptime_meter *meter, struct error *last, struct error *ret_error)
{
    struct grantor grantor = {.client = client, .meter = meter};
    CLEANUP(buf_fini) struct buf sent = {0}, received = {0}, response = {0};

    while (client_call(client, CERT_NEXT_PATH, buf_slice(&sent), &received, ret_error) == ST_OK) {
        Raftfs__Relayed *next = raftfs__relayed__unpack(NULL, buf_len(&received), buf_slice(&received).data);
        if (!next) {
            error_set(ret_error, ST_BAD_MESSAGE, "cannot decode the response; install the same release of raftd and raftfs");
            break;
        }
        buf_clear(&sent);
        buf_clear(&response);
        if (next->id && grant_request(&grantor, next, &response, ret_error) != ST_OK && agent_note_result(last, ret_error))
            log_warning("signer.refused", "refused a request: %s", ret_error->text);
        wire_uint(&sent, PB_RELAYED_ID, next->id);
        wire_bytes(&sent, PB_RELAYED_BODY, buf_slice(&response));
        raftfs__relayed__free_unpacked(next, NULL);
    }
}

static void *renew_own_certificates(void *arg)
{
    (void)arg;
    agent_run(AGENT_CERTIFICATES);
}

static enum status run_signer(struct command_call *call, struct error *ret_error)
{
    struct client_conf conf = cluster_client_conf(HOST_LOCAL_URL, true);
    struct error last = {0};
    struct uptime_meter meter = {0};
    pthread_t thread;
    int error;

    (void)call;
    RETURN_IF_ERROR(socket_ban_start(ret_error));
    RETURN_IF_ERROR(authority_check_held(ret_error));
    INVARIANT(prctl(PR_SET_DUMPABLE, 0) == 0); /* the agent has the same user, and could otherwise reach the key through /proc */
    error = pthread_create(&thread, NULL, renew_own_certificates, NULL);
    if (error)
        return error_set(ret_error, ST_IO, "cannot start a thread: %s", strerror(error));
    conf.timeout_ns = TIMEOUT_NS;
    do {
        struct client client;
        if (client_open(&client, &conf, ret_error) == ST_OK)
            serve(&client, &meter, &last, ret_error);
        client_close(&client);
        if (agent_note_result(&last, ret_error))
            log_warning("signer.waiting", "waiting for raftd: %s", ret_error->text);
        retry_pause(NULL, RECONNECT_PAUSE_NS);
    } while (authority_check_held(ret_error) == ST_OK);
    log_error("signer.ca_lost", "%s", ret_error->text);
    _exit(EXIT_FAILURE); /* exit would free OpenSSL's state while the other thread uses it */
}

const struct command signer_command = {
    .name = "signer",
    .summary = "Run the CA service, which issues certificates to machines.",
    .details = "raftfs-signer.service runs this command on each voter that has the CA's key.",
    .example = "raftctl signer",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    .run_fn = run_signer,
};
