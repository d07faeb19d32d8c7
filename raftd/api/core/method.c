/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/method.h"

/* Parallel arrays: a call knows only its grpc_method. */
static const struct api_method *rows;
static struct grpc_method methods[API_METHODS_MAX];

struct grpc_method *api_install_methods(const struct api_method *table)
{
    rows = table;
    return methods;
}

const struct api_method *api_method_from_grpc(const struct grpc_method *method)
{
    return &rows[method - methods];
}

const struct api_method *api_method_of(const struct grpc_call *call)
{
    return api_method_from_grpc(grpc_call_method(call));
}

bool api_refuses_read(const struct api *a, const struct grpc_call *call)
{
    return (api_method_of(call)->flags & METHOD_READS) && node_refuses_reads(a->node);
}
