/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/abort.h"

#include <stdio.h>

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
    struct records rs;
    struct stored_plan s;
    struct changes ch;
    enum status st = records_read(&rs, c, prefix, 0, ret_error);
    const struct record *r = records_last_rollout(&rs);

    *ret_exists = r && !r->rev && r->outcome == RECORD_RUNNING;
    changes_init(&ch, prefix, false);
    if (st == ST_OK) {
        st = stored_plan_read(&s, c, prefix, ret_error);
        *ret_exists |= s.plan_rev != 0;
        plan_add_deletion(PART_PLAN, s.plan_rev, &ch);
        records_require_unchanged(prefix, rs.keys.rev, &ch);
        if (st == ST_OK && *ret_exists)
            st = records_commit(&(struct record_edit){prefix, on_abort, NULL}, &ch, c, ret_rev, ret_error);
        if (st == ST_OK && s.lease && (*ret_rev || !s.plan_rev)) /* a process that died after deleting the plan has left the lease */
            st = release_subdirectories(c, s.lease, ret_error);
        stored_plan_fini(&s);
    }
    changes_fini(&ch);
    records_fini(&rs);
    return st;
}

enum status abort_waves(struct client *c, struct slice prefix, bool *ret_is_aborted, struct error *ret_error)
{
    enum status st = ST_OK;
    int64_t rev = 0;

    for (bool exists = true; st == ST_OK && exists && !rev;)
        st = try_abort(c, prefix, &exists, &rev, ret_error);
    if (st == ST_OK && rev)
        puts("the rollout is aborted, and its hosts return to the proven version");
    if (st == ST_OK)
        *ret_is_aborted = rev != 0;
    return st;
}
