/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/status/survey.h"

#include <inttypes.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/client/rpc.h"
#include "ctl/rollout/hosts/fleet.h"
#include "ctl/tree/listing.h"
#include "fskeys/ns.h"
#include "proto/fields.h"
#include "proto/wire.h"
#include "raftd/report/hosts.h"

#define ALL_REPORTS ROLLOUT_KEY_BEGIN "/"
#define FIELD_SORT_ORDER 5 /* of a RangeRequest */
#define FIELD_SORT_TARGET 6

/* A write raises the highest mod revision, and a deletion without a write lowers the number of keys. The response has one key. */
static enum status append_version(struct client *c, struct buf *out, struct error *ret_error)
{
    const struct slice scope = slice_of_text(ALL_REPORTS);
    CLEANUP(arena_fini) struct arena arena = {0};
    const Etcdserverpb__RangeResponse *r = NULL;
    CLEANUP(buf_fini) struct buf request = {0}, end = {0};

    arena_init(&arena);
    ns_prefix_end(scope, &end);
    request_range(&request, &(struct range_args){.key = scope, .end = buf_slice(&end), .limit = 1, .keys_only = true});
    wire_uint(&request, FIELD_SORT_ORDER, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND);
    wire_uint(&request, FIELD_SORT_TARGET, ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD);
    RETURN_IF_ERROR(rpc_call(c, RPC_RANGE, buf_slice(&request), &arena, &r, ret_error));
    if (r->n_kvs)
        buf_printf(out, "%" PRIu64 " %" PRId64 " %" PRId64, r->header->cluster_id, r->count, r->kvs[0]->mod_revision);
    return ST_OK;
}

/* ---- the hosts ---- */

/* Only the verdict on missing hosts depends on the files, so other directories are not listed. */
static enum status add_directory(struct survey *s, struct client *c, const struct fleet *f, size_t first, size_t end,
                                 struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};
    struct host_tally tally;
    bool has_missing = false, is_listed;
    enum status st;

    for (size_t i = first; i < end; i++)
        has_missing |= !f->hosts[i].is_alive;
    st = has_missing ? listing_read(&l, c, f->hosts[first].prefix, 0, ret_error) : ST_OK;
    is_listed = has_missing && st == ST_OK;
    host_tally_init(&tally, &s->arena, f->hosts[first].prefix, is_listed ? &l.version : NULL);
    tally.is_deleted = is_listed && !listing_has_files(&l);
    for (size_t i = first; i < end; i++)
        host_tally_add(&tally, f->hosts[i].name, &f->hosts[i].report, f->hosts[i].is_alive, false);
    s->directories = field_grow(&s->arena, s->directories, s->count);
    s->directories[s->count++] = host_tally_finish(&tally);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static enum status read_hosts(struct survey *s, struct client *c, struct error *ret_error)
{
    CLEANUP(fleet_fini) struct fleet f = {0};

    RETURN_IF_ERROR(fleet_read(&f, c, slice_of_text("/"), FLEET_RANGE, ret_error));
    for (size_t first = 0, end = 0; first < f.count; first = end) {
        while (end < f.count && slice_equal(f.hosts[end].prefix, f.hosts[first].prefix))
            end++;
        RETURN_IF_ERROR(add_directory(s, c, &f, first, end, ret_error));
    }
    s->next_read_ns += (int64_t)f.count * (NS_PER_S / SURVEY_HOSTS_PER_S);
    return ST_OK;
}

static enum status read_if_changed(struct survey *s, struct client *c, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf version = {0};

    RETURN_IF_ERROR(append_version(c, &version, ret_error));
    if (slice_equal(buf_slice(&version), buf_slice(&s->version)))
        return ST_OK;
    survey_fini(s);
    arena_init(&s->arena);
    s->version = TAKE(version);
    s->next_read_ns = clock_monotonic_ns();
    RETURN_IF_ERROR(read_hosts(s, c, ret_error));
    directories_sort(s->directories, s->count);
    return ST_OK;
}

/* ---- public functions ---- */

void survey_fini(struct survey *s)
{
    arena_fini(&s->arena);
    buf_fini(&s->version);
    *s = (struct survey){0};
}

enum status survey_update(struct survey *s, struct client *c, struct error *ret_error)
{
    enum status st;

    if (clock_monotonic_ns() < s->next_read_ns)
        return ST_OK;
    st = read_if_changed(s, c, ret_error);
    if (st != ST_OK)
        survey_fini(s);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}
