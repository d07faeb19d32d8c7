/* SPDX-License-Identifier: Apache-2.0 */
/* What this member brings to TLS, by its flags: to clients, and to other members. */
#ifndef RAFTD_SERVER_CERTIFICATES_H
#define RAFTD_SERVER_CERTIFICATES_H

#include "net/loop_workers.h"
#include "net/tls_context.h"
#include "raftd/config/conf.h"

struct certificates {
    struct conf_tls client_flags, peer_flags; /* as given, or with files that this member made */
    struct auto_files {
        char cert[4200], key[4200];
    } client_files, peer_files;
    struct tls_context *clients;    /* at the client URLs; NULL: none of them has https */
    struct tls_context *members;    /* at the peer URLs, likewise */
    struct tls_context *to_members; /* for dialling those with https; NULL: no flag says how */
    struct loop_workers threads;    /* for handshakes, if anybody listens with TLS */
    struct loop *loop;              /* since certificates_use */
    struct loop_timer look;
    struct error last_problem; /* contexts that share a file find the same problem, which is logged once */
    bool has_new_problem;      /* since the last periodic check began */
};

/*
 * ST_BAD_ARGUMENT: a file that cannot be used, or none where there must be one. The data directory is there: what --auto-tls makes is kept in
 * fixtures/client and fixtures/peer, as etcd has it. certificates_close in any case, after all connections.
 */
enum status certificates_open(struct certificates *c, const struct conf *conf, struct error *ret_error) MUST_CHECK;
/*
 * Before the first connection. Handshakes are calculated beside the loop; the files are checked every few seconds, so connections whose
 * certificate is revoked end without waiting for another one.
 */
void certificates_use(struct certificates *c, struct loop *l);
void certificates_close(struct certificates *c);

#endif
