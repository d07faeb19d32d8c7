/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/faults.h"

#include "tests/mountsim/caches.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/others.h"
#include "tests/mountsim/store.h"
#include "tests/mountsim/world.h"

#define CALM_NS_MAX (3 * NS_PER_S)
#define OUTAGE_NS_MAX (4 * NS_PER_S)
#define RESPONSES_MAX 12u /* before a planned break; a download of the offline cache takes about that many */
#define AIM_PERCENT 10

static char aim; /* faults_run() waits for its address */

void faults_aim(void)
{
    if (draw_chance(AIM_PERCENT))
        task_wake(&aim, 0);
}

/* Returns whether the store was compacted meanwhile. */
static bool run_outage(unsigned responses)
{
    static const enum link_state states[] = {LINK_UP, LINK_UP, LINK_REFUSED, LINK_REFUSED, LINK_REFUSED, LINK_SILENT};
    enum link_state state = states[draw(sizeof states / sizeof *states)];
    bool compacts = draw_chance(40);

    if (responses)
        link_break_after(responses - 1, state);
    else if (state == LINK_UP)
        link_cut();
    else
        link_set_state(state);
    task_sleep(draw_time_ns(10 * NS_PER_MS, OUTAGE_NS_MAX));
    if (compacts)
        others_compact();
    return compacts;
}

void faults_run(int64_t until_ns)
{
    bool has_compacted = false;

    while (world.plan.has_faults && world.now_ns < until_ns) {
        bool aims_at_download = has_compacted && draw_chance(60);

        link_heal(false);
        if (world.plan.has_replica)
            store_set_lagging(draw_chance(50));
        if (!aims_at_download)
            task_wait(&aim, world.now_ns + draw_time_ns(100 * NS_PER_MS, CALM_NS_MAX));
        if (draw_chance(10))
            caches_shrink();
        has_compacted = run_outage(aims_at_download ? 3 + draw(2 * RESPONSES_MAX) : draw(RESPONSES_MAX / 2));
    }
}
