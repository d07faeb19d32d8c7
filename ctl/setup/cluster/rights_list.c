/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/cluster/rights_list.h"

void rights_list_add(void *arg, const char *role, const Authpb__Permission *p)
{
    struct buf *prefixes = arg;

    (void)role;
    if (p && p->key.len && p->key.data[0] == '/' && !memchr(p->key.data, 0, p->key.len))
        buf_printf(prefixes, "%c%.*s%c", p->permtype == AUTHPB__PERMISSION__TYPE__READ ? 'r' : 'w', (int)p->key.len,
                   (const char *)p->key.data, 0);
}

bool rights_list_covers(struct slice rights, struct slice right)
{
    while (rights.len) {
        struct slice other = slice_cut_at(&rights, 0);
        if ((other.data[0] == 'w' || right.data[0] == 'r') && slice_has_prefix(slice_behind(right, 1), slice_behind(other, 1)))
            return true;
    }
    return false;
}
