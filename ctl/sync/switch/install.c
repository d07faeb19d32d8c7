/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/switch/install.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/sync/state/kept_edits.h"
#include "ctl/sync/state/kept_tree.h"
#include "ctl/sync/state/rewind.h"
#include "ctl/sync/state/scrub.h"
#include "ctl/sync/switch/retime.h"
#include "ctl/sync/switch/switch.h"

#define ATTEMPTS_MAX 3 /* of steps that must succeed in the end; after that, the next update continues */

/* After a first version is undone, DIR is as sync found it. One that sync created stays only if others have filled it. */
static enum status restore_dir(struct mirror *m, struct error *ret_error)
{
    const struct file_access *old = &m->next.dir;
    const char *path = mirror_dir(m);
    bool is_ok = true;

    if (!old->mode)
        is_ok = rmdir(path) == 0 || errno == ENOTEMPTY || errno == EEXIST || errno == EBUSY || rights_are_refused();
    else if (m->next.layout == LAYOUT_EXCHANGE)
        is_ok = (rights_chown((struct place){AT_FDCWD, path}, old->uid, old->gid) || rights_are_refused()) &&
                (fchmodat(AT_FDCWD, path, old->mode & ALLPERMS, AT_SYMLINK_NOFOLLOW) == 0 || rights_are_refused());
    return is_ok ? ST_OK : error_set(ret_error, ST_IO, "cannot restore %s: %s", path, strerror(errno));
}

static enum status commit(struct mirror *m, struct error *ret_error)
{
    RETURN_IF_ERROR(m->next.layout == LAYOUT_EXCHANGE ? exchange_commit(m, ret_error) : in_place_commit(m, ret_error));
    rewind_record(m);
    return m->next.is_none ? restore_dir(m, ret_error) : ST_OK;
}

static enum status switch_forward(struct mirror *m, struct error *ret_error)
{
    RETURN_IF_ERROR(m->next.layout == LAYOUT_EXCHANGE ? exchange_switch(m, ret_error) : in_place_switch(m, ret_error));
    retime_note_switch(m);
    return ST_OK;
}

static enum status revert(struct mirror *m, struct error *ret_error)
{
    RETURN_IF_ERROR(m->next.layout == LAYOUT_EXCHANGE ? exchange_revert(m, ret_error) : in_place_revert(m, ret_error));
    retime_note_switch(m);
    return ST_OK;
}

static enum status perform(struct mirror *m, enum install_step step, const struct hook *reload, struct error *ret_error)
{
    bool is_exchange = m->next.layout == LAYOUT_EXCHANGE;
    int64_t rev = m->machine.phase == PHASE_IDLE ? m->current.rev : m->next.rev;

    switch (step) {
    case STEP_SWITCH:
        return switch_forward(m, ret_error);
    case STEP_RELOAD:
        mirror_hide_leftovers(m, m->machine.phase == PHASE_IDLE);
        return hook_run(reload, m, &(struct hook_call){.dir = mirror_dir(m), .rev = rev}, ret_error);
    case STEP_COMMIT:
        return commit(m, ret_error);
    case STEP_UNCOMMIT:
        return is_exchange ? rewind_uncommit(m, MIRROR_BUILD, ret_error) : in_place_uncommit(m, ret_error);
    case STEP_REVERT:
        return revert(m, ret_error);
    default:
        return ST_OK;
    }
}

/* Fails if work remains. ret_rejection gets the failure of the new version's switch or reload. */
static enum status drive(struct mirror *m, const struct hook *reload, struct error *ret_rejection, struct error *ret_error)
{
    for (unsigned failures = 0;;) {
        enum install_phase phase = m->machine.phase;
        enum install_step step = machine_step(m->machine);
        enum status st = mirror_store(m, ret_error);
        bool is_stored = st == ST_OK;
        if (is_stored && step == STEP_NONE)
            return ST_OK;
        if (is_stored)
            st = perform(m, step, reload, ret_error);
        if (is_stored || step == STEP_SWITCH)
            m->machine = machine_next(m->machine, st == ST_OK);
        if (st == ST_OK)
            continue;
        if (step == STEP_SWITCH || (is_stored && phase == PHASE_RELOADING)) {
            *ret_rejection = *ret_error;
            if (m->stored.phase == PHASE_IDLE) /* the switch has not begun */
                m->machine = m->stored;
        } else if ((is_stored && step == STEP_RELOAD) || ++failures == ATTEMPTS_MAX) {
            return st;
        }
    }
}

static bool is_idle(const struct mirror *m)
{
    return m->machine.phase == PHASE_IDLE && m->stored.phase == PHASE_IDLE;
}

enum status install_run(struct mirror *m, struct manifest *plan, bool is_final, const struct hook *reload, struct error *ret_error)
{
    struct error rejection = {0}, failure = {0};
    bool was_empty = plan->was_empty;
    enum status st;

    manifest_swap(&m->next, plan);
    retime_build(m);
    m->machine = machine_begin(was_empty, is_final);
    st = drive(m, reload, &rejection, &failure);
    if (is_idle(m))
        kept_tree_remember(m, &m->next); /* after a commit, this is the displaced version */
    if (rejection.status != ST_OK) {
        if (st != ST_OK && m->machine.phase == PHASE_REVERTING)
            return error_set(ret_error, st, "%s; cannot switch back: %s", rejection.text, failure.text);
        if (st != ST_OK && !was_empty)
            return error_set(ret_error, st, "%s; the reload also failed after switching back", rejection.text);
        *ret_error = rejection;
        return rejection.status;
    }
    if (st == ST_OK)
        return ST_OK;
    if (m->machine.phase == PHASE_IDLE && is_final && !was_empty)
        return error_set(ret_error, st, "%s; the files stay in place, because the previous ones were no better", failure.text);
    *ret_error = failure;
    return failure.status;
}

/* The edits are kept first. After the uncommit, no manifest describes a version that was rendered again since its switch. */
enum status install_rewind(struct mirror *m, struct manifest *last, const struct hook *reload, struct error *ret_error)
{
    enum status st;

    RETURN_IF_ERROR(mirror_discard(m, MIRROR_BUILD, ret_error));
    manifest_swap(&m->next, last);
    m->machine = (struct machine){.phase = PHASE_REWINDING, .needs_reload = true};
    if (m->next.layout == LAYOUT_EXCHANGE)
        kept_edits_add_dir(m);
    else
        in_place_keep_edits(m);
    m->is_rewinding = true;
    st = install_resume(m, reload, ret_error);
    m->is_rewinding = false;
    return st;
}

enum status install_resume(struct mirror *m, const struct hook *reload, struct error *ret_error)
{
    struct error rejection = {0};

    return drive(m, reload, &rejection, ret_error);
}

/* A reload that is still due does not stop an update, which may be what the service needs. */
enum status install_prepare(struct mirror *m, const struct hook *reload, struct error *ret_error)
{
    RETURN_IF_ERROR(mirror_reopen(m, ret_error));
    if (!is_idle(m)) {
        enum status st = install_resume(m, reload, ret_error);
        if (!is_idle(m))
            return st;
    }
    scrub_if_due(m);
    return ST_OK;
}
