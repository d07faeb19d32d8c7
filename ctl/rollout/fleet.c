/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/fleet.h"

#include <stdlib.h>

#include "common/mem.h"
#include "ctl/client/rpc.h"
#include "fskeys/request.h"

static void add_host(struct fleet *f, const Mvccpb__KeyValue *kv, struct slice name)
{
    struct host *h = &f->hosts[f->count++];
    struct buf alive = {0};

    buf_append_slice(&alive, key_of(kv));
    buf_append_text(&alive, ROLLOUT_ALIVE_SUFFIX);
    h->name = name;
    if (!report_decode(value_of(kv), &f->reports.arena, &h->report))
        h->report = (struct report){0};
    h->is_alive = key_set_find(&f->reports, buf_slice(&alive)) != NULL;
    buf_fini(&alive);
}

void fleet_judge(struct fleet *f, const struct tree_version *wanted)
{
    memset(f->state_counts, 0, sizeof f->state_counts);
    for (struct host *h = f->hosts; h < f->hosts + f->count; h++) {
        h->state = report_state(&h->report, h->is_alive, wanted);
        f->state_counts[h->state]++;
    }
}

enum status fleet_read(struct fleet *f, struct client *c, struct slice prefix, const struct tree_version *wanted, struct error *ret_error)
{
    struct buf begin = {0};
    enum status st;

    *f = (struct fleet){0};
    report_key(prefix, slice_of(NULL, 0), &begin);
    key_set_init(&f->reports);
    f->reports.expects_small_values = true;
    st = listing_read_prefix(&f->reports, c, buf_slice(&begin), ret_error);
    f->hosts = mem_zero((f->reports.count + 1) * sizeof *f->hosts);
    for (size_t i = 0; st == ST_OK && i < f->reports.count; i++) {
        const Mvccpb__KeyValue *kv = f->reports.list[i];
        struct slice name = key_of(kv);
        if (slice_strip_prefix(&name, buf_slice(&begin)) && name.len && !memchr(name.data, '/', name.len))
            add_host(f, kv, name);
    }
    fleet_judge(f, wanted);
    buf_fini(&begin);
    return st == ST_PERMISSION_DENIED ? report_explain_denial(prefix, ret_error) : st;
}

void fleet_fini(struct fleet *f)
{
    key_set_fini(&f->reports);
    free(f->hosts);
}

static int compare_hosts(const void *a, const void *b)
{
    const struct host *x = a, *y = b;

    return slice_compare(x->name, y->name);
}

struct host *fleet_find(const struct fleet *f, struct slice name)
{
    return f->count ? bsearch(&(struct host){.name = name}, f->hosts, f->count, sizeof *f->hosts, compare_hosts) : NULL;
}

void fleet_add_missing(struct fleet *f, struct slice names)
{
    size_t count = f->count, cap = f->count;

    while (names.len) {
        struct slice name = slice_cut_at(&names, '/');
        if (fleet_find(f, name))
            continue;
        f->hosts = mem_grow(f->hosts, &cap, count + 1, sizeof *f->hosts);
        f->hosts[count++] = (struct host){.name = arena_copy(&f->reports.arena, name), .state = HOST_MISSING};
        f->state_counts[HOST_MISSING]++;
    }
    if (count > f->count)
        qsort(f->hosts, count, sizeof *f->hosts, compare_hosts);
    f->count = count;
}

void fleet_ignore(struct fleet *f, const struct slice *names, size_t count)
{
    size_t kept = 0;

    for (size_t i = 0, k = 0; i < f->count; i++) {
        while (k < count && slice_compare(names[k], f->hosts[i].name) < 0)
            k++;
        if (k < count && slice_equal(names[k], f->hosts[i].name))
            f->state_counts[f->hosts[i].state]--;
        else
            f->hosts[kept++] = f->hosts[i];
    }
    f->count = kept;
}

static enum status read_cluster_id(struct client *c, struct slice prefix, uint64_t *ret_id, struct error *ret_error)
{
    struct buf request = {0};
    struct arena arena;
    const Etcdserverpb__RangeResponse *range = NULL;
    enum status st;

    arena_init(&arena);
    request_range(&request, &(struct range_args){.key = prefix, .serializable = true, .count_only = true});
    st = rpc_call(c, RPC_RANGE, buf_slice(&request), &arena, &range, ret_error);
    if (st == ST_OK)
        *ret_id = range->header->cluster_id;
    arena_fini(&arena);
    buf_fini(&request);
    return st;
}

enum status fleet_read_version(struct client *c, struct slice prefix, int64_t rev, struct tree_version *ret_version,
                               struct error *ret_error)
{
    struct listing l;
    enum status st = listing_read(&l, c, prefix, rev, ret_error);

    if (st == ST_COMPACTED) {
        listing_fini(&l);
        st = listing_read(&l, c, prefix, 0, ret_error);
    }
    if (st == ST_OK)
        st = read_cluster_id(c, prefix, &l.version.cluster_id, ret_error);
    if (st == ST_OK)
        *ret_version = l.version;
    listing_fini(&l);
    return st;
}

enum status fleet_forget(struct client *c, struct slice prefix, struct slice host, struct error *ret_error)
{
    struct buf key = {0}, request = {0};
    enum status st;

    report_key(prefix, host, &key);
    txn_delete(&request, TXN_THEN, buf_slice(&key), slice_of(NULL, 0));
    buf_append_text(&key, ROLLOUT_ALIVE_SUFFIX);
    txn_delete(&request, TXN_THEN, buf_slice(&key), slice_of(NULL, 0));
    st = rpc_send(c, RPC_TXN, buf_slice(&request), ret_error);
    buf_fini(&key);
    buf_fini(&request);
    return st == ST_PERMISSION_DENIED ? report_explain_denial(prefix, ret_error) : st;
}
