/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/cluster/lost_rights.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/admin/users.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/cluster/rights_list.h"
#include "ctl/setup/machine/credentials.h"
#include "ctl/tree/path.h"

void machine_rights_read(const char *endpoints, struct machine_rights *ret_rights)
{
    struct client_conf conf = cluster_client_conf(endpoints, false);
    struct machine_rights r = {0};
    struct client client = {0};
    struct error ignored;

    r.has_joined = credentials_read_identity(&r.identity);
    r.is_known = r.has_joined && client_open(&client, &conf, &ignored) == ST_OK &&
                 user_list_rights(&client, r.identity.common_name, rights_list_add, &r.prefixes, &ignored) == ST_OK;
    client_close(&client);
    *ret_rights = r;
}

void machine_rights_fini(struct machine_rights *r)
{
    buf_fini(&r->prefixes);
}

static void warn(const struct machine_rights *before, const struct machine_rights *now, struct slice right)
{
    bool is_write = right.data[0] == 'w';
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_shell_path(slice_behind(right, 1), &path);
    fprintf(stderr,
            "raftctl: warning: this machine was %s and is now %s, which may not %s %s; to allow that again, run on a voter: "
            "raftctl user grant %s %s%s\n",
            before->identity.machine, now->identity.machine, is_write ? "write" : "read", buf_text(&path), now->identity.common_name,
            buf_text(&path), is_write ? " --read-write" : "");
}

void machine_rights_warn_of_loss(const char *endpoints, const struct machine_rights *before)
{
    CLEANUP(machine_rights_fini) struct machine_rights now = {0};
    struct identity id;

    if (!before->has_joined || !credentials_read_identity(&id) || strcmp(id.common_name, before->identity.common_name) == 0)
        return;
    machine_rights_read(endpoints, &now);
    if (!before->is_known || !now.is_known) {
        fprintf(stderr, "raftctl: warning: this machine was %s and is now %s, so it has only the rights of the new invitation\n",
                before->identity.machine, id.machine);
        return;
    }
    for (struct slice rest = buf_slice(&before->prefixes); rest.len;) {
        struct slice right = slice_cut_at(&rest, 0);
        if (!rights_list_covers(buf_slice(&now.prefixes), right))
            warn(before, &now, right);
    }
}
