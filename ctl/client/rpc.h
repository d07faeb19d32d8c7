/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a request and decodes its response. The calls block. */
#ifndef CTL_CLIENT_RPC_H
#define CTL_CLIENT_RPC_H

#include "ctl/client/client.h"
#include "proto/fields.h"
#include "proto/rpc.pb-c.h"

#define NO_END slice_of(NULL, 0) /* as the end of a range: only its first key */
#define RPC_NEEDS_ROOT_TEXT "permission denied: this needs the root role; log in as an administrator (--user, or --cert)"

/* ret_response is the address of a pointer to the method's response, which is allocated from the arena. */
enum status rpc_call(struct client *c, enum rpc_method method, struct slice request, struct arena *arena, void *ret_response,
                     struct error *ret_error) MUST_CHECK;
/* Sends a request, and ignores the content of its response. */
enum status rpc_send(struct client *c, enum rpc_method method, struct slice request, struct error *ret_error) MUST_CHECK;
/*
 * Returns true, after a pause, if a write that is safe to repeat should be sent again after the result `st`. A member that has just applied
 * a large commit can time out on the next write. *repeats starts at 0.
 */
bool rpc_should_repeat(struct client *c, enum status st, unsigned *repeats);

struct rpc_read {
    struct slice request;
    const void *response; /* NULL if it failed */
    enum status status;
};
/* Sends read-only requests of one method, many in each round trip. Stops at the first failure other than `tolerated`. */
enum status rpc_read_all(struct client *c, enum rpc_method method, struct rpc_read *list, size_t count, enum status tolerated,
                         struct arena *arena, struct error *ret_error) MUST_CHECK;

/* Fails with ST_LEASE_NOT_FOUND if the lease has already ended. ret_error is NULL if the caller can leave the lease to expire instead. */
enum status rpc_revoke_lease(struct client *c, int64_t id, struct error *ret_error);
/* Gets the status of the connected member. Only the numbers in *ret_status are valid. */
enum status rpc_get_status(struct client *c, Etcdserverpb__StatusResponse *ret_status, struct error *ret_error) MUST_CHECK;

#endif
