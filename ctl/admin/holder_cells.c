/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/holder_cells.h"

#include "common/cleanup.h"
#include "ctl/admin/runner.h"
#include "ctl/client/rpc.h"
#include "fskeys/author.h"

bool holder_of_key(const Mvccpb__KeyValue *kv, struct holder *ret_holder)
{
    return kv && kv->author && holder_decode(slice_of_field(kv->author->acts_for), ret_holder);
}

void holder_cells_add(struct table *t, const Mvccpb__KeyValue *kv)
{
    Mvccpb__Author author = {0};
    CLEANUP(buf_fini) struct buf address = {0};
    struct holder h = {0};

    if (kv && kv->author)
        author = *kv->author;
    if (!holder_of_key(kv, &h)) {
        h.user = slice_of_field(author.acts_for);
        author.acts_for.len = 0;
        author_append(&address, &author);
        h.host = buf_slice(&address);
        if (!slice_strip_prefix(&h.host, slice_of_text("address ")))
            h.host.len = 0;
    }
    admin_add_text(t, h.host);
    admin_add_number(t, h.pid);
    admin_add_text(t, h.command);
    admin_add_text(t, h.user);
    admin_add_text(t, author.who_case == MVCCPB__AUTHOR__WHO_USER ? slice_of_field(author.user) : slice_of(NULL, 0));
    admin_add_time(t, kv ? kv->create_time : 0);
}
