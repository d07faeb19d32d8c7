/* SPDX-License-Identifier: Apache-2.0 */
/* The member's TLS contexts for client and peer connections, built from the flags and reloaded when their files change. */
#ifndef RAFTD_SERVER_CERTIFICATES_H
#define RAFTD_SERVER_CERTIFICATES_H

#include "net/event/loop_workers.h"
#include "net/tls/context.h"
#include "raftd/config/conf.h"

struct certificates {
    struct conf_tls client_flags, peer_flags; /* the flags, with the paths of generated files filled in */
    struct auto_tls_files {
        char cert[4200], key[4200];
    } client_files, peer_files;
    struct tls_context *clients;     /* for the client and metrics URLs; NULL: none uses https */
    struct tls_context *peers;       /* for the peer URLs; NULL: none uses https */
    struct tls_context *peer_dialer; /* for dialing https peers; NULL: no peer TLS files are configured */
    struct tls_deny_list *denied;    /* the keys of removed machines, for all contexts */
    struct loop_workers threads;     /* for handshakes; started only if a listener uses TLS */
    struct loop *loop;               /* set by certificates_start */
    struct loop_timer reload;
    struct error last_problem; /* contexts that share a file find the same problem, which is logged once */
    bool has_new_problem;      /* since the last periodic check began */
};

/*
 * Creates the contexts. ST_BAD_ARGUMENT: a file is invalid, or a required one is not configured. With auto TLS the data directory must
 * exist: generated files go to its fixtures/client and fixtures/peer, as in etcd. Call certificates_close even after an error, once
 * all connections are closed.
 */
enum status certificates_open(struct certificates *c, const struct conf *conf, struct error *ret_error) MUST_CHECK;
/*
 * Creates a copy of the client context for the thread that serves --listen-metrics-urls during startup, because only one thread may use a
 * context. Leaves *ret_context unchanged if no metrics URL uses https.
 */
enum status certificates_open_for_startup(const struct certificates *c, const struct conf *conf, struct tls_context **ret_context,
                                          struct error *ret_error) MUST_CHECK;
/*
 * Starts the handshake threads, and checks the files every 2 seconds, so that a revoked certificate ends its connections without
 * waiting for a new handshake. Call it before the first connection.
 */
void certificates_start(struct certificates *c, struct loop *l);
/* Replaces the deny list with these ascending key IDs, and ends their connections. */
void certificates_deny(struct certificates *c, const uint64_t *ids, size_t count);
void certificates_close(struct certificates *c);

#endif
