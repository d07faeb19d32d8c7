/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/abort.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/rollout/records/recording.h"

/* The user of a subdirectory may end only its part of a rollout, and the lease may have ended already. */
static enum status release_subdirectories(struct client *c, int64_t lease, struct error *ret_error)
{
    struct error why;
    enum status st = rpc_revoke_lease(c, lease, &why);

    if (st == ST_OK || st == ST_PERMISSION_DENIED || st == ST_LEASE_NOT_FOUND)
        return ST_OK;
    return error_set(ret_error, st,
                     "the rollout has ended, but hosts of subdirectories may still have its change: %s; run raftctl rollout PATH --abort",
                     why.text);
}

static bool on_abort(void *arg, struct records *rs)
{
    struct record *r = records_last_rollout(rs);

    (void)arg;
    return r && !r->rev && recording_abort(rs, r);
}

/* A publisher that is still uploading its candidate has a record, but no plan yet. It reads the record after it has written the plan. */
static enum status try_abort(struct client *c, struct slice prefix, bool *ret_exists, int64_t *ret_rev, struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};
    CLEANUP(stored_plan_fini) struct stored_plan s = {0};
    CLEANUP(changes_fini) struct changes ch = {0};
    const struct record *r;

    RETURN_IF_ERROR(records_read(&rs, c, prefix, 0, ret_error));
    RETURN_IF_ERROR(stored_plan_read(&s, c, prefix, ret_error));
    r = records_last_rollout(&rs);
    *ret_exists = s.plan_rev || (r && !r->rev && r->outcome == RECORD_RUNNING);
    changes_init(&ch, prefix, false);
    plan_add_deletion(PART_PLAN, s.plan_rev, &ch);
    records_require_unchanged(prefix, rs.keys.rev, &ch);
    if (*ret_exists)
        RETURN_IF_ERROR(records_commit(&(struct record_edit){prefix, on_abort, NULL}, &ch, c, ret_rev, ret_error));
    if (s.lease && (*ret_rev || !s.plan_rev)) /* a process that died after deleting the plan has left the lease */
        return release_subdirectories(c, s.lease, ret_error);
    return ST_OK;
}

enum status abort_waves(struct client *c, struct slice prefix, bool *ret_is_aborted, struct error *ret_error)
{
    int64_t rev = 0;

    for (bool exists = true; exists && !rev;)
        RETURN_IF_ERROR(try_abort(c, prefix, &exists, &rev, ret_error));
    if (rev)
        puts("the rollout is aborted, and its hosts return to the proven version");
    *ret_is_aborted = rev != 0;
    return ST_OK;
}
