/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/state/machine.h"

/* A first version is final: its reload may fail because the service cannot start without one. */
struct machine machine_begin(bool was_empty, bool is_final)
{
    return (struct machine){.phase = PHASE_SWITCHING, .needs_reload = true, .was_empty = was_empty, .is_final = is_final || was_empty};
}

struct machine machine_recover(struct machine m)
{
    if (m.phase == PHASE_RELOADING && m.was_empty) /* stored by release 0.4.0 */
        m.phase = PHASE_COMMITTING;
    m.needs_reload |= m.phase == PHASE_REWINDING;
    return m.phase == PHASE_SWITCHING ? machine_next(m, false) : m;
}

enum install_step machine_step(struct machine m)
{
    static const enum install_step steps[] = {
        [PHASE_IDLE] = STEP_NONE,        [PHASE_REWINDING] = STEP_UNCOMMIT, [PHASE_SWITCHING] = STEP_SWITCH,
        [PHASE_RELOADING] = STEP_RELOAD, [PHASE_COMMITTING] = STEP_COMMIT,  [PHASE_REVERTING] = STEP_REVERT};

    return m.phase == PHASE_IDLE && m.needs_reload ? STEP_RELOAD : steps[m.phase];
}

struct machine machine_next(struct machine m, bool has_succeeded)
{
    if (machine_step(m) == STEP_RELOAD)
        m.needs_reload = !has_succeeded;
    switch (m.phase) {
    case PHASE_IDLE:
        break;
    case PHASE_REWINDING:
        m.phase = has_succeeded ? PHASE_REVERTING : m.phase;
        break;
    case PHASE_SWITCHING:
        if (has_succeeded)
            m.phase = m.is_final ? PHASE_COMMITTING : PHASE_RELOADING;
        else
            m.phase = PHASE_REVERTING;
        break;
    case PHASE_RELOADING:
        m.phase = has_succeeded ? PHASE_COMMITTING : PHASE_REVERTING;
        break;
    case PHASE_COMMITTING:
        m.phase = has_succeeded ? PHASE_IDLE : m.phase;
        break;
    case PHASE_REVERTING:
        if (has_succeeded)
            m = (struct machine){.phase = PHASE_IDLE, .needs_reload = m.needs_reload && !m.was_empty};
        break;
    }
    return m;
}
