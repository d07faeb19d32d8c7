/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the files that implement client.h. Each uses only those before it: explain.c, call.c, login.c and client.c. */
#ifndef CTL_CLIENT_INTERNAL_H
#define CTL_CLIENT_INTERNAL_H

#include "ctl/client/client.h"

/* Works like client_call, but renews no token, and ignores has_lost_history. */
enum status client_call_voter(struct client *c, const char *path, struct slice request, struct buf *ret_response,
                              struct error *ret_error) MUST_CHECK;
/* Authenticates with the credentials of the options, if there are any. It may prompt for the password. */
enum status client_log_in(struct client *c, struct error *ret_error) MUST_CHECK;

#endif
