/* SPDX-License-Identifier: Apache-2.0 */
/* The Watch service, as the method table and the node see it. */
#ifndef RAFTD_API_WATCH_WATCH_H
#define RAFTD_API_WATCH_WATCH_H

#include "raftd/api/core/method.h"

void api_watch_init(struct api *a);
void api_watch_fini(struct api *a);
/* Publishes the new events at the end of this loop iteration. */
void api_watch_on_applied(struct api *a);
void api_watch_on_members(struct api *a);
void api_watch_on_restored(struct api *a, struct mvcc *store);

api_handler api_watch_message;
api_authorizer api_may_watch;
api_call_event api_watch_on_half_close, api_watch_on_cancel, api_watch_on_writable;
void api_watch_refuse(struct api *a, struct grpc_call *call, struct slice message, enum status st);
void api_watch_end(struct grpc_call *call, enum status st);

#endif
