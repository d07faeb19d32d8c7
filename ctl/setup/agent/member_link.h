/* SPDX-License-Identifier: Apache-2.0 */
/* This machine's connection to a member, and the list of endpoints that it reads there. An expired certificate is enough for both. */
#ifndef CTL_SETUP_AGENT_MEMBER_LINK_H
#define CTL_SETUP_AGENT_MEMBER_LINK_H

#include "ctl/client/client.h"
#include "ctl/setup/machine/member_config.h"

/* A zeroed struct has no connection. The connection stays open from one refresh to the next. */
struct member_link {
    const char *hint; /* the URL of the member to use instead of the stored ones, or NULL */
    struct local_member local;
    bool is_local_stalled; /* the local member accepts connections, but has not returned the list */
    bool has_lost_leader;  /* the member at `url` has said so, and the next refresh tries it last */
    struct buf listed;     /* the endpoints that the last member list gave, separated by commas; the caller frees it */
    struct client client;
    struct client_conf conf;
    char url[MEMBER_URL_BYTES_MAX];
};

enum endpoints_mode {
    ENDPOINTS_CONNECT, /* change no file */
    ENDPOINTS_FOLLOW,  /* store and print a changed list, unless the administrator maintains the file */
    ENDPOINTS_COMMAND, /* store the list, and always print it */
};

/* Blocks until a member with a quorum has returned the list. After a success the link is connected to that member. */
enum status member_link_refresh(struct member_link *r, enum endpoints_mode mode, struct error *ret_error) MUST_CHECK;
bool member_link_is_connected(const struct member_link *r);
/* Returns whether this machine has a member, but the link uses another. */
bool member_link_uses_fallback(const struct member_link *r);
/* Ends the connection. Its calls end with ST_CANCELED. */
void member_link_close(struct member_link *r);

#endif
