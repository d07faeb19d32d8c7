/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who the mount is to its store: a user with a password or a token out of a file that nobody else can read, or whoever its certificate names. The file is
 * read each time that the store wants to know, so a password can be changed under a mount; nothing of it is kept but the store's token, in the channel.
 *
 * When the store rejects a request for its token, the mount authenticates again. The channel holds the request meanwhile and resends it with
 * the new token. A rejected watch has to be created again by its owner.
 */
#ifndef FSD_CLIENT_IDENTITY_H
#define FSD_CLIENT_IDENTITY_H

#include "fsd/fs.h"

struct identity_conf {
    const char *user;        /* NULL: not told */
    const char *credentials; /* a file; NULL: none */
};

/* Who that is to the store, as far as it is told; empty: nobody, or whom a token names. */
struct slice identity_user(const struct identity_conf *conf, struct slice certified);

/* certified: the name in the certificate that is shown to the store: the user, if nothing else says who that is; empty: none. Copied. */
void identity_start(struct fs *fs, const struct identity_conf *conf, struct slice certified);
void identity_stop(struct fs *fs);
/* The channel's on_refused: prove it anew. */
void identity_renew(struct fs *fs);
/* Renews the token if the store canceled a watch because of it. The store reports that in a message, which the channel does not read. */
void identity_on_watch_canceled(struct fs *fs, const char *reason);
/* Is it known who the mount is? Else nobody can say what it may do. */
bool identity_has_name(const struct fs *fs);
/* Empty: that is not known. */
const char *identity_name(const struct fs *fs);
/* Is that under way? */
bool identity_is_renewing(const struct fs *fs);
/* For how long has the store not said who the mount is? 0: it has, or has refused it. */
int64_t identity_unknown_ns(const struct fs *fs);
/* Was that its last answer? */
bool identity_is_refused(const struct fs *fs);
/* Nor is the store being asked what the user may do (roles.h). */
bool identity_is_settled(const struct fs *fs);
/* Is a request that was refused for its token worth sending again? */
bool identity_can_retry(const struct fs *fs);
/* How the last one has ended. */
enum status identity_result(const struct fs *fs, struct error *ret_error) MUST_CHECK;

/* From now on what goes wrong is logged. */
void identity_on_mounted(struct fs *fs);

/* The name of a local user; valid until the next call. */
const char *identity_local_name(struct fs *fs, uid_t uid);

#endif
