/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/path_history.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/client/history_tail.h"
#include "ctl/client/key_set.h"
#include "ctl/tree/path.h"
#include "proto/attributes.h"
#include "proto/directory_ranges.h"
#include "proto/fields.h"

#define FIRST_WINDOW_REVS 10000
#define WINDOW_GROWTH 4

enum { DIR_PARTS = 3, FILE_PARTS = 2 }; /* ranges that read_dir and read_file watch */

struct path_reader {
    const struct path_query *p;
    struct client *client;
    struct history_progress progress;
    int64_t first_rev; /* rises when one range has enough changes for the limit */
    bool has_events;
};

static void on_event(void *arg, const Mvccpb__Event *e)
{
    struct path_reader *r = arg;
    const struct path_query *p = r->p;
    struct slice key = slice_of_field(e->kv->key);
    CLEANUP(buf_fini) struct buf owner = {0};

    r->has_events = true;
    if (key.len && key.data[0])
        p->change_fn(p->arg, key, false, e);
    else if (attributes_owner_key(key, &owner)) /* not a stamp */
        p->change_fn(p->arg, buf_slice(&owner), true, e);
    else if (p->stamp_fn)
        p->stamp_fn(p->arg, e);
}

static struct history_query query_of(struct path_reader *r, const struct directory_range *range)
{
    return (struct history_query){.from = buf_slice(&range->from),
                                  .end = buf_slice(&range->end),
                                  .first_rev = r->first_rev,
                                  .last_rev = r->p->last_rev,
                                  .is_exact = r->p->is_exact,
                                  .needs_values = r->p->stamp_fn && range->part != DIRECTORY_FILES, /* a stamp holds the note */
                                  .event_fn = on_event,
                                  .arg = r,
                                  .progress = &r->progress};
}

static enum status read_whole(struct path_reader *r, const struct directory_ranges *ranges, struct error *ret_error)
{
    for (unsigned i = 0; i < ranges->count; i++) {
        const struct history_query h = query_of(r, &ranges->list[i]);

        if (i && ranges->list[i].part == ranges->list[i - 1].part)
            r->progress.part--;
        RETURN_IF_ERROR(history_read(&h, r->client, ret_error));
        r->progress.part++;
    }
    return ST_OK;
}

/*
 * The newest changes of the first range, which has the files, bound the others. Its search takes more round trips than a plain read. So
 * only one range with changes is searched, and the others share a round trip.
 */
static enum status read_newest(struct path_reader *r, const struct directory_ranges *ranges, struct error *ret_error)
{
    struct history_query list[DIRECTORY_RANGES_MAX];
    unsigned searched = 0;

    if (!r->has_events) {
        list[0] = query_of(r, &ranges->list[0]);
        RETURN_IF_ERROR(history_read_tail(&list[0], r->p->limit, r->client, &r->first_rev, ret_error));
        searched = 1;
    }
    for (unsigned i = searched; i < ranges->count; i++)
        list[i] = query_of(r, &ranges->list[i]);
    return history_read_together(list + searched, ranges->count - searched, r->client, ret_error);
}

static enum status read_ranges(struct path_reader *r, const struct directory_ranges *ranges, struct error *ret_error)
{
    return r->p->limit ? read_newest(r, ranges, ret_error) : read_whole(r, ranges, ret_error);
}

static enum status read_file(struct path_reader *r, struct error *ret_error)
{
    CLEANUP(directory_ranges_fini)
    struct directory_ranges ranges = {.count = FILE_PARTS, .list = {{.part = DIRECTORY_FILES}, {.part = DIRECTORY_OWN_ATTRIBUTES}}};

    buf_append_slice(&ranges.list[0].from, r->p->key);
    attributes_key(false, r->p->key, &ranges.list[1].from);
    return read_ranges(r, &ranges, ret_error);
}

static enum status read_dir(struct path_reader *r, struct slice prefix, struct error *ret_error)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_without_stamp(prefix);

    return read_ranges(r, &ranges, ret_error);
}

/* Reads the path as a directory and as a file. A user may have permission for only one of them; it is an error only if both are denied. */
static enum status read_path(struct path_reader *r, bool is_dir, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf prefix = {0};
    bool is_file_first = r->p->is_file && !is_dir;
    enum status first, second;

    key_to_prefix(r->p->key, &prefix);
    first = is_file_first ? read_file(r, ret_error) : read_dir(r, buf_slice(&prefix), ret_error);
    if (is_dir || (first != ST_OK && first != ST_PERMISSION_DENIED))
        return first;
    r->progress.part = is_file_first ? FILE_PARTS : DIR_PARTS;
    second = is_file_first ? read_dir(r, buf_slice(&prefix), ret_error) : read_file(r, ret_error);
    return second == ST_PERMISSION_DENIED ? first : second;
}

enum status history_read_path(const struct path_query *p, struct client *c, struct error *ret_error)
{
    bool is_dir = slice_ends_with_slash(p->key);
    struct path_reader r = {.p = p,
                            .client = c,
                            .first_rev = p->first_rev,
                            .progress = {.line = {.in_percent = true}, .parts = is_dir ? DIR_PARTS : DIR_PARTS + FILE_PARTS}};
    enum status st = read_path(&r, is_dir, ret_error);

    progress_end(&r.progress.line);
    return st;
}

enum status history_read_path_backward(const struct path_query *p, bool (*is_enough_fn)(void *arg), struct client *c,
                                       struct error *ret_error)
{
    struct path_query window = *p;
    int64_t revs = FIRST_WINDOW_REVS;

    window.is_exact = false;
    do {
        enum status st;

        window.first_rev = window.last_rev > revs ? window.last_rev - revs : 1;
        st = history_read_path(&window, c, ret_error);
        if (st != ST_OK)
            return st == ST_COMPACTED ? ST_OK : st;
        window.last_rev = window.first_rev - 1;
        revs = revs < window.last_rev / WINDOW_GROWTH ? revs * WINDOW_GROWTH : window.last_rev;
    } while (window.last_rev && !is_enough_fn(p->arg));
    return ST_OK;
}

/* ---- denials ---- */

static enum status probe_range(struct client *c, struct slice from, struct slice end, bool *ret_has_key, struct error *ret_error)
{
    CLEANUP(store_view_fini) struct store_view view = {0};
    Etcdserverpb__RangeResponse *r = NULL;

    store_view_init(&view, c);
    RETURN_IF_ERROR(store_view_range(&view, &(struct range_args){.key = from, .end = end, .keys_only = true, .limit = 1}, &r, ret_error));
    *ret_has_key = r->n_kvs;
    return ST_OK;
}

static enum status probe_directory(struct client *c, struct slice prefix, bool *ret_exists, struct error *ret_error)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_without_stamp(prefix);
    bool exists = false, has_key = false;

    for (unsigned i = 0; i < ranges.count; i++) {
        RETURN_IF_ERROR(probe_range(c, buf_slice(&ranges.list[i].from), buf_slice(&ranges.list[i].end), &has_key, ret_error));
        exists |= has_key;
    }
    *ret_exists = exists;
    return ST_OK;
}

enum status path_check_not_denied(struct client *c, struct slice key, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf prefix = {0};
    bool is_file = false, is_dir = false;
    enum status file_status, dir_status;
    struct error denial;

    if (slice_ends_with_slash(key))
        return ST_OK;
    key_to_prefix(key, &prefix);
    file_status = probe_range(c, key, slice_of(NULL, 0), &is_file, ret_error);
    if (is_file || (file_status != ST_OK && file_status != ST_PERMISSION_DENIED))
        return file_status;
    dir_status = probe_directory(c, buf_slice(&prefix), &is_dir, ret_error);
    if (dir_status == ST_PERMISSION_DENIED)
        return client_explain_denial(c, ADVICE_READ, buf_slice(&prefix), ret_error);
    if (dir_status != ST_OK || is_dir || file_status == ST_OK)
        return dir_status;
    client_explain_denial(c, ADVICE_READ, key, &denial);
    fprintf(stderr, "note: the directory of that name has no files, and a file of that name would not show: %s\n", denial.text);
    return ST_OK;
}
