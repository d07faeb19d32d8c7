/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/services/directory_list.h"

#include "auth/auth.h"
#include "common/cleanup.h"
#include "proto/fields.h"
#include "proto/host_report.h"

/* `prefix` ends with a slash. */
static bool may_read_below(const struct auth *auth, struct slice user, struct slice prefix)
{
    const struct principal who = {.user = user, .auth_revision = auth_revision(auth)};
    CLEANUP(buf_fini) struct buf end = {0};
    enum status st;

    buf_append(&end, prefix.data, prefix.len - 1);
    buf_append_byte(&end, '/' + 1);
    st = auth_authorize(auth, &who, AUTH_READ, &(struct mvcc_span){.from = prefix, .to = buf_slice(&end)});
    return st == ST_OK;
}

void directory_list_select(const struct api *a, struct slice user, const Raftfs__ClusterReport *all, struct arena *arena,
                           Raftfs__ClusterReport *own)
{
    const struct auth *auth = node_auth(a->node);
    CLEANUP(buf_fini) struct buf reports = {0};
    size_t bytes = 0;

    own->n_directories = own->omitted_directories = 0;
    for (size_t i = 0; i < all->n_directories; i++) {
        Raftfs__DirectoryReport d = *all->directories[i];
        buf_clear(&reports);
        report_key(slice_of_field(d.prefix), slice_of(NULL, 0), &reports);
        if (!may_read_below(auth, user, buf_slice(&reports)))
            continue;
        if (own->n_directories == DIRECTORIES_SHOWN_MAX || bytes > DIRECTORIES_BYTES_MAX) {
            own->omitted_directories++;
            continue;
        }
        if (!may_read_below(auth, user, slice_of_field(d.prefix)))
            d.revision = d.key_count = 0;
        if (bytes > DIRECTORIES_BYTES_MAX / 2)
            d.n_hosts = 0;
        bytes += raftfs__directory_report__get_packed_size(&d);
        own->directories = field_grow(arena, own->directories, own->n_directories);
        own->directories[own->n_directories++] = memcpy(arena_alloc(arena, sizeof d), &d, sizeof d);
    }
    report_set_overall_health(arena, own);
}
