/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who asks? A token in the request's metadata tells it ("token", or "authorization" with or without "Bearer "), or else the name in the client's
 * certificate, where --client-cert-auth lets that count. While nobody has to prove anything, nobody is looked at.
 */
#ifndef RAFTD_API_ACCESS_IDENTITY_H
#define RAFTD_API_ACCESS_IDENTITY_H

#include "common/status.h"
#include "net/grpc/grpc_server.h"

struct mvcc_span;
struct api;
struct identity;

struct identity *identity_new(struct api *a);
void identity_free(struct identity *i);

/*
 * For the door: the call's principal has the user, if there is one, and the auth revision after it. ST_BAD_AUTH_TOKEN, or what became of a read that it
 * takes. If the call is put off then (grpc_call_is_put_off) nobody knows yet: this member is behind, and the message comes again. That is only for where
 * it comes from (is_new); for later steps of a call a token that is not known is none.
 */
enum status api_identify(struct api *a, struct grpc_call *call, bool is_new) MUST_CHECK;
/*
 * For a stream that goes on: with which password its client has got his token (auth_password_fingerprint). 0: a certificate says who he is, or this member is
 * behind, and is asked again when it has heard of a change.
 */
uint64_t api_password_of(const struct api *a, const struct grpc_call *call);

#endif
