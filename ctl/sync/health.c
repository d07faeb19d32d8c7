/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/health.h"

#include "common/log.h"

#define AFTER_RELOAD_NS (1 * NS_PER_S) /* many reload commands return before the service has switched */

int64_t health_due_ns(const struct health_check *h, const struct mirror *m)
{
    return *h->hook.command && m->current.count ? h->due_ns : INT64_MAX;
}

bool health_run(struct health_check *h, struct mirror *m, int64_t candidate, bool is_after_reload)
{
    enum health old = h->result;

    if (health_due_ns(h, m) == INT64_MAX)
        return false;
    if (!candidate || candidate != h->failed_candidate) {
        enum status st = hook_run(&h->hook, m, &(struct hook_call){.dir = mirror_dir(m), .rev = m->current.rev}, &h->failure);
        h->result = st == ST_OK ? HEALTH_OK : HEALTH_FAILING;
        h->failed_candidate = st == ST_OK ? 0 : candidate;
    }
    h->due_ns = clock_monotonic_ns() + (is_after_reload && h->interval_ns > AFTER_RELOAD_NS ? AFTER_RELOAD_NS : h->interval_ns);
    if (h->result == HEALTH_FAILING && old != HEALTH_FAILING)
        log_warning("sync.unhealthy", "the health command fails; check the service why=\"%s\"", h->failure.text);
    else if (h->result == HEALTH_OK && old == HEALTH_FAILING)
        log_notice("sync.healthy", "the health command succeeds again");
    return h->result != old;
}
