/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The order of the endpoints for a client that replaces a failed one. A channel skips only the members that refuse its connection. One that
 * accepts it may still lack a leader or a signer, so it must come last.
 */
#ifndef CTL_CLIENT_ROTATION_H
#define CTL_CLIENT_ROTATION_H

#include "ctl/client/client.h"

/* Moves `count` endpoints, from the index `first` on, to the end. All others keep their order. */
void rotation_postpone(struct machine_endpoints *e, unsigned first, unsigned count);
/* Gets the client's endpoints, with those that it has tried last. Returns the number of the others. */
unsigned rotation_after(const struct client *c, struct machine_endpoints *ret_next);
/* Replaces the contents of `out` with the list in the form of --endpoints. */
void rotation_format(const struct machine_endpoints *e, struct buf *out);

#endif
