/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/follow/health.h"

#include "common/log.h"

#define AFTER_RELOAD_NS (1 * NS_PER_S) /* many reload commands return before the service has switched */
#define HEALTH_OUTPUT "health.output"

int64_t health_due_ns(const struct health_check *h, const struct mirror *m)
{
    return *h->hook.command && m->current.count ? h->due_ns : INT64_MAX;
}

bool health_run(struct health_check *h, struct mirror *m, bool is_after_reload)
{
    enum health old = h->result;
    const struct hook_call call = {
        .dir = mirror_dir(m), .rev = m->current.rev, .log = HEALTH_OUTPUT, .is_failure_logged = old == HEALTH_FAILING && !is_after_reload};
    bool was_provisional = h->is_provisional;
    int64_t now_ns = clock_monotonic_ns();

    if (health_due_ns(h, m) == INT64_MAX) { /* also after a first version was undone */
        *h = (struct health_check){.hook = h->hook, .interval_ns = h->interval_ns};
        return old != HEALTH_UNKNOWN;
    }
    if (is_after_reload)
        h->settled_ns = now_ns + (h->interval_ns < AFTER_RELOAD_NS ? h->interval_ns : AFTER_RELOAD_NS);
    h->result = hook_run(&h->hook, m, &call, &h->failure) == ST_OK ? HEALTH_OK : HEALTH_FAILING;
    if (h->result != old)
        h->harmful_rev = old == HEALTH_OK && (is_after_reload || was_provisional) ? m->current.rev : 0;
    h->is_provisional = now_ns < h->settled_ns;
    h->due_ns = h->is_provisional ? h->settled_ns : clock_monotonic_ns() + h->interval_ns;
    if (h->result == HEALTH_FAILING && old != HEALTH_FAILING)
        log_warning("sync.unhealthy", "the health command fails; check the service why=\"%s\"", h->failure.text);
    else if (h->result == HEALTH_OK && old == HEALTH_FAILING)
        log_notice("sync.healthy", "the health command succeeds again");
    return h->result != old || h->is_provisional != was_provisional;
}
