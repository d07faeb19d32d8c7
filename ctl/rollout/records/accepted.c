/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/records/accepted.h"

#include "common/cleanup.h"
#include "ctl/rollout/records/record_store.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/path_history.h"

struct search {
    const struct key_set *keys;
    int64_t accepted_rev, hosts_rev, edit_rev;
};

/* A host keeps its revision when an editor only opens or closes a file. */
static void add_change(struct search *s, const Mvccpb__KeyValue *kv)
{
    if (editor_may_write(s->keys, key_of(kv)))
        return;
    if (kv->mod_revision > s->edit_rev && kv->mod_revision < s->accepted_rev)
        s->edit_rev = kv->mod_revision;
}

static void on_change(void *arg, struct slice key, bool is_attributes, const Mvccpb__Event *e)
{
    (void)key;
    (void)is_attributes;
    add_change(arg, e->kv);
}

/*
 * A deletion leaves only a stamp in the listing, and so does an editor's file. The history tells them apart. An etcd client's deletion
 * leaves nothing, so only a host that was watching reports its revision.
 */
static enum status add_deletions(struct search *s, struct client *c, struct slice prefix, int64_t stamp_rev, struct error *ret_error)
{
    int64_t reached_rev = s->hosts_rev < s->accepted_rev ? s->hosts_rev : s->accepted_rev;
    struct path_query q = {.key = prefix, .first_rev = s->edit_rev + 1, .change_fn = on_change, .arg = s};
    enum status st;

    q.last_rev = reached_rev > stamp_rev ? reached_rev : stamp_rev;
    st = q.first_rev <= q.last_rev ? history_read_path(&q, c, ret_error) : ST_OK;
    return st == ST_COMPACTED ? ST_OK : st;
}

static enum status find_last_edit(const struct record *accepted, struct client *c, struct slice prefix, int64_t hosts_rev, int64_t *ret_rev,
                                  struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};
    struct search s = {.keys = &l.keys, .accepted_rev = accepted->rev, .hosts_rev = hosts_rev, .edit_rev = accepted->before_rev};
    enum status st = listing_read(&l, c, prefix, accepted->rev, ret_error);
    bool is_compacted = st == ST_COMPACTED;

    if (is_compacted) {
        listing_fini(&l);
        st = listing_read(&l, c, prefix, 0, ret_error);
    }
    RETURN_IF_ERROR(st);
    for (size_t i = 0; i < l.keys.count; i++)
        add_change(&s, l.keys.list[i]);
    if (!is_compacted)
        RETURN_IF_ERROR(add_deletions(&s, c, prefix, l.version.changed_rev, ret_error));
    *ret_rev = s.edit_rev ? s.edit_rev : accepted->rev;
    return ST_OK;
}

enum status accepted_find_live_rev(struct records *rs, struct client *c, accepted_hosts_fn hosts_fn, int64_t *ret_rev,
                                   struct error *ret_error)
{
    const struct record *live = records_find_rev(rs, rs->live_rev);
    bool is_last_change = live && live->rev == rs->last_rev;

    if (is_last_change && live->accepts_edits)
        return find_last_edit(live, c, rs->prefix, hosts_fn(c, rs->prefix), ret_rev, ret_error);
    *ret_rev = rs->live_rev;
    return ST_OK;
}
