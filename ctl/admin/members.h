/* SPDX-License-Identifier: Apache-2.0 */
/* Lists, finds and removes the members of a cluster, and transfers its leadership. The calls block. */
#ifndef CTL_ADMIN_MEMBERS_H
#define CTL_ADMIN_MEMBERS_H

#include "ctl/client/client.h"
#include "proto/rpc.pb-c.h"

struct member_set {
    struct arena arena;
    Etcdserverpb__Member **list; /* sorted by name, then by ID; a member that has never started has no name */
    size_t count;
    uint64_t leader_id;    /* as the connected member knows it; 0: none */
    uint64_t connected_id; /* of the member that responded */
};

/* Reads the members. A serializable read needs no quorum, and may be stale. Call member_set_fini even after a failure. */
enum status member_set_read(struct member_set *m, struct client *c, bool is_linearizable, struct error *ret_error) MUST_CHECK;
void member_set_fini(struct member_set *m);

/* Finds a member by name or hexadecimal ID. Fails with ST_MEMBER_NOT_FOUND, or with ST_BAD_ARGUMENT if several members match. */
enum status member_set_find(const struct member_set *m, const char *name_or_id, const Etcdserverpb__Member **ret_member,
                            struct error *ret_error) MUST_CHECK;

/* A second client with the credentials of the first. */
struct voter_client {
    struct client client;
    struct client_conf conf;
    struct buf urls, user, password;
};

/* Connects a zeroed client to the voter with this ID, or with 0, to any voter but the connected one. Close it even after a failure. */
enum status voter_client_open(struct voter_client *v, const struct member_set *m, const struct client *c, uint64_t id,
                              struct error *ret_error) MUST_CHECK;
void voter_client_close(struct voter_client *v);

/* Removes a member of the set. The cluster refuses if that would cost the quorum. */
enum status member_remove(const struct member_set *m, struct client *c, const Etcdserverpb__Member *member,
                          struct error *ret_error) MUST_CHECK;
/* Makes a voter the leader. If the connected member does not lead, the request goes to the leader's client URLs. */
enum status member_transfer(const struct member_set *m, struct client *c, const Etcdserverpb__Member *to,
                            struct error *ret_error) MUST_CHECK;

#endif
