/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/hidden_parents.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/client/store_view.h"
#include "ctl/tree/path.h"
#include "ctl/tree/signature.h"
#include "fskeys/ns.h"
#include "proto/pending.h"

static enum status has_key(struct client *c, struct slice from, struct slice end, bool *ret_exists, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;
    CLEANUP(store_view_fini) struct store_view v = {0};

    store_view_init(&v, c);
    RETURN_IF_ERROR(store_view_range(&v, &(struct range_args){.key = from, .end = end, .limit = 1, .count_only = true}, &r, ret_error));
    *ret_exists = r->count > 0;
    return ST_OK;
}

enum status hidden_has_prefix(struct client *c, struct slice prefix, bool *ret_exists, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf end = {0};

    ns_prefix_end(prefix, &end);
    return has_key(c, prefix, buf_slice(&end), ret_exists, ret_error);
}

static enum status warn_of_parent(struct client *c, struct slice parent, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf from = {0}, end = {0}, path = {0};
    bool is_pending = false, is_signed = false;

    key_to_path(parent, &path);
    pending_range_of_one(parent, &from, &end);
    RETURN_IF_ERROR(has_key(c, buf_slice(&from), buf_slice(&end), &is_pending, ret_error));
    if (is_pending)
        fprintf(stderr,
                "raftctl: warning: a publication of %s is waiting for confirmation, and this user may not read it; its rollback "
                "may follow this change\n",
                buf_text(&path));
    RETURN_IF_ERROR(has_key(c, signature_key(parent, &from), slice_of(NULL, 0), &is_signed, ret_error));
    if (is_signed)
        fprintf(stderr,
                "raftctl: warning: %s is signed, and this user may not read it; if this change invalidates the signature, hosts "
                "that verify it will reject it\n",
                buf_text(&path));
    return ST_OK;
}

enum status hidden_warn(struct client *c, struct slice top, struct error *ret_error)
{
    while (top.len > 1) {
        enum status st;

        top = limit_depth(parent_prefix(top));
        st = warn_of_parent(c, top, ret_error);
        if (st != ST_OK)
            return st == ST_PERMISSION_DENIED ? ST_OK : st;
    }
    return ST_OK;
}
