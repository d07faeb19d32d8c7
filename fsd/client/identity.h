/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Authenticates the mount with a password or token from the credentials file, or with its client certificate. The file is reread for
 * each authentication, so the password can change while mounted. Only the token stays in memory, in the channel.
 *
 * When the store rejects a request for its token, the mount authenticates again. The channel holds the request meanwhile and resends
 * it with the new token. A rejected watch has to be created again by its owner.
 */
#ifndef FSD_CLIENT_IDENTITY_H
#define FSD_CLIENT_IDENTITY_H

#include "fsd/fs.h"

struct identity_conf {
    const char *user;        /* or NULL */
    const char *credentials; /* path, or NULL */
};

/* Returns the configured store user. Empty if there is none, or if only a token identifies it. */
struct slice identity_user(const struct identity_conf *conf, struct slice cert_name);

/* cert_name is the name in the client certificate, or empty. It is copied, and is the user if conf gives no other. */
void identity_start(struct fs *fs, const struct identity_conf *conf, struct slice cert_name);
void identity_stop(struct fs *fs);
/* Authenticates again. This is the channel's on_refused callback. */
void identity_renew(struct fs *fs);
/* Renews the token if the store canceled a watch because of it. The store reports that in a message, which the channel does not read. */
void identity_on_watch_canceled(struct fs *fs, const char *reason);
/* Returns whether the user name is known. Without it, permissions cannot be fetched. */
bool identity_has_name(const struct fs *fs);
/* Returns the user name, or "". */
const char *identity_name(const struct fs *fs);
bool identity_is_renewing(const struct fs *fs);
/* Returns how long authentication has been waiting for a response, or 0. */
int64_t identity_unknown_ns(const struct fs *fs);
/* Returns whether the last authentication was rejected. */
bool identity_is_refused(const struct fs *fs);
/* Returns whether neither authentication nor a refresh of the roles (roles.h) is in progress. */
bool identity_is_settled(const struct fs *fs);
/* Returns whether a request that was rejected for its token is worth resending. */
bool identity_can_retry(const struct fs *fs);
/* Returns the result of the last authentication. */
enum status identity_result(const struct fs *fs, struct error *ret_error) MUST_CHECK;

/* Ends the startup phase. Later failures are logged. */
void identity_on_mounted(struct fs *fs);

/* Returns the name of a local user, valid until the next call. */
const char *identity_local_name(struct fs *fs, uid_t uid);

#endif
