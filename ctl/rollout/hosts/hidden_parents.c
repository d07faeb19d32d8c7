/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/hidden_parents.h"

#include <stdio.h>

#include "ctl/client/store_view.h"
#include "ctl/tree/path.h"
#include "ctl/tree/signature.h"
#include "fskeys/ns.h"
#include "proto/pending.h"

static enum status has_key(struct client *c, struct slice from, struct slice end, bool *ret_exists, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;
    struct store_view v;
    enum status st;

    store_view_init(&v, c);
    st = store_view_range(&v, &(struct range_args){.key = from, .end = end, .limit = 1, .count_only = true}, &r, ret_error);
    if (st == ST_OK)
        *ret_exists = r->count > 0;
    store_view_fini(&v);
    return st;
}

enum status hidden_has_prefix(struct client *c, struct slice prefix, bool *ret_exists, struct error *ret_error)
{
    struct buf end = {0};
    enum status st;

    ns_prefix_end(prefix, &end);
    st = has_key(c, prefix, buf_slice(&end), ret_exists, ret_error);
    buf_fini(&end);
    return st;
}

enum status hidden_warn(struct client *c, struct slice top, struct error *ret_error)
{
    struct buf from = {0}, end = {0}, path = {0};
    enum status st = ST_OK;

    while (st == ST_OK && top.len > 1) {
        bool is_pending = false, is_signed = false;
        top = limit_depth(parent_prefix(top));
        pending_range_of_one(top, &from, &end);
        st = has_key(c, buf_slice(&from), buf_slice(&end), &is_pending, ret_error);
        if (st == ST_OK)
            st = has_key(c, signature_key(top, &from), slice_of(NULL, 0), &is_signed, ret_error);
        buf_clear(&path);
        key_to_path(top, &path);
        if (is_pending)
            fprintf(stderr,
                    "raftctl: warning: a publication of %s is waiting for confirmation, and this user may not read it; its rollback "
                    "may follow this change\n",
                    buf_text(&path));
        if (is_signed)
            fprintf(stderr,
                    "raftctl: warning: %s is signed, and this user may not read it; if this change invalidates the signature, hosts "
                    "that verify it will reject it\n",
                    buf_text(&path));
    }
    buf_fini(&from);
    buf_fini(&end);
    buf_fini(&path);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}
