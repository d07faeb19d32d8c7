/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The URLs at which a peer is dialed in turn. Pure.
 *
 * A member whose address has changed may be needed for the quorum that records the change. So the URL that it announces in its
 * handshake is dialed too, but only with TLS, where a certificate must confirm that address.
 */
#ifndef RAFTD_PEER_DIAL_LIST_H
#define RAFTD_PEER_DIAL_LIST_H

#include "net/socket/url.h"

/* A zeroed struct is empty. */
struct dial_list {
    struct url urls[MEMBER_URLS_MAX + 1]; /* those of the member list, then the announced one */
    unsigned count, recorded_count;
};

/* Sets the URLs of the member list. Returns whether they have changed, which drops the announced one. */
bool dial_list_set(struct dial_list *l, const struct url *urls, unsigned count);
/* Replaces the announced URL. It has no effect on an empty list, whose peer is not to be dialed. */
void dial_list_announce(struct dial_list *l, const char *text);

#endif
