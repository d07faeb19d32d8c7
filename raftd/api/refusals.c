/* SPDX-License-Identifier: Apache-2.0 */
/* Who asks for more than his share, or misbehaves, hears so, and so do operators: in the log now and then, and with `etcdctl endpoint status`. */
#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/log.h"
#include "raftd/api/core/context.h"

#define TELL_NS (10 * NS_PER_S)   /* between two lines in the log */
#define RECENT_NS (60 * NS_PER_S) /* in which a refusal is a matter of the member's status */

void api_count_refusal(struct api *a, const struct grpc_call *call)
{
    struct api_refusals *r = &a->refusals;
    int64_t now = loop_now_ns(a->loop);
    char client[PRINCIPAL_TEXT_BYTES];

    r->count++;
    r->last_ns = now;
    if (r->told_count && now - r->told_ns < TELL_NS)
        return;
    principal_format(grpc_call_principal(call), client);
    log_warning("api", "too many requests: refused, proceeding client=%s refused=%" PRIu64 " since_start=%" PRIu64, client,
                r->count - r->told_count, r->count);
    r->told_count = r->count;
    r->told_ns = now;
}

void api_refuse(struct api *a, struct grpc_call *call)
{
    api_count_refusal(a, call);
    api_fail(call, ST_TOO_MANY_REQUESTS);
}

void api_count_misuse(struct api *a)
{
    a->misuses.count++;
    a->misuses.last_ns = loop_now_ns(a->loop);
}

static bool tell(const struct api *a, const struct api_refusals *r, const char *what, char *ret_text, size_t size)
{
    if (!r->count || loop_now_ns(a->loop) - r->last_ns > RECENT_NS)
        return false;
    snprintf(ret_text, size, "%s: %" PRIu64 " refused since the start, the last %" PRId64 " s ago", what, r->count,
             (int64_t)((loop_now_ns(a->loop) - r->last_ns) / NS_PER_S));
    return true;
}

bool api_tell_refusals(const struct api *a, char *ret_text, size_t size)
{
    return tell(a, &a->refusals, status_text(ST_TOO_MANY_REQUESTS), ret_text, size);
}

bool api_tell_misuses(const struct api *a, char *ret_text, size_t size)
{
    return tell(a, &a->misuses, "clients that misbehave", ret_text, size);
}
