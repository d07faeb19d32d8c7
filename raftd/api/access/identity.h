/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Authentication of calls. The user comes from a token in the metadata ("token", or "authorization" with an optional "Bearer "), or
 * otherwise, with --client-cert-auth, from the client certificate. Credentials are ignored while authentication is disabled.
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
 * Stores the user, if any, and the auth revision in the call's principal. Fails with ST_BAD_AUTH_TOKEN or the error of a read index.
 *
 * Set is_new only from on_message. The call may then be put off (grpc_call_is_put_off) while this member catches up or verifies a
 * signature, and the message is delivered again. Without is_new, an unknown token is invalid.
 */
enum status api_identify(struct api *a, struct grpc_call *call, bool is_new) MUST_CHECK;
/*
 * Returns the version of the password for which the call's token was issued (auth_password_fingerprint). Returns 0 if the user comes from a
 * certificate, or if this member lags behind the token; ask again after the next change of users.
 */
uint64_t api_password_version(const struct api *a, const struct grpc_call *call);

#endif
