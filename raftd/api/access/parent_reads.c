/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/access/parent_reads.h"

#include "proto/fields.h"
#include "proto/pending.h"
#include "proto/reserved.h"
#include "proto/signature_key.h"
#include "proto/staging.h"

/* Returns whether the range has the keys that start with `begin`, a directory and the byte `last`. */
static bool is_range_of_one(struct slice key, struct slice end, struct slice begin, uint8_t last, struct slice *ret_directory)
{
    size_t len = key.len - 1;

    if (key.len < begin.len + 2 || !slice_has_prefix(key, begin))
        return false;
    if (key.data[len - 1] != '/' || key.data[len] != last)
        return false;
    if (end.len != key.len || memcmp(key.data, end.data, len) != 0 || end.data[len] != last + 1)
        return false;
    *ret_directory = slice_of(key.data + begin.len, len - begin.len);
    return true;
}

static bool find_directory(const Etcdserverpb__RangeRequest *r, struct slice *ret_directory)
{
    struct slice key = slice_of_field(r->key), end = slice_of_field(r->range_end);
    bool has_filter = r->min_mod_revision || r->max_mod_revision || r->min_create_revision || r->max_create_revision;
    bool shapes_response = r->authors || r->delimiter.len || r->sort_target;

    if (has_filter || shapes_response)
        return false;
    if (!end.len && r->keys_only && staging_is_lock(key))
        return staging_parse(key, ret_directory);
    if (!r->count_only)
        return false;
    if (end.len)
        return is_range_of_one(key, end, slice_of_text(ROLLOUT_KEY_BEGIN), '/', ret_directory) ||
               is_range_of_one(key, end, slice_of(PENDING_BEGIN, PENDING_BEGIN_BYTES), 0, ret_directory);
    if (!signature_is_key(key))
        return false;
    *ret_directory = slice_of(key.data, key.len - strlen(SIGNATURE_NAME));
    return true;
}

bool parent_read_is_permitted(const struct auth *auth, const struct principal *who, const Etcdserverpb__RangeRequest *r)
{
    const struct auth_user *user;
    struct slice directory;

    if (!find_directory(r, &directory) || directory.data[0] != '/' || auth_require_current_user(auth, who) != ST_OK)
        return false;
    user = auth_find_user(auth, who->user);
    for (size_t i = 0; user && i < user->role_count; i++) {
        const struct auth_role *role = auth_find_role(auth, slice_of_text(user->roles[i]));
        for (size_t k = 0; role && k < role->count; k++)
            if (role->permissions[k].right != AUTH_READ && slice_has_prefix(role->permissions[k].key, directory))
                return true;
    }
    return false;
}
