/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/file_ids.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fsd/client/store.h"
#include "fsd/client/watch.h"
#include "fskeys/call.h"

#define FILE_ID_REMOVED UINT64_MAX /* an event cannot say 0, so this stands for an ID that no inode has */

struct file_id_read {
    struct file_ids *all;
    struct buf key;
    int64_t create_rev, rev;
    struct grpc_request *call; /* NULL: id is valid */
    uint64_t id;
    LIST_ENTRY(file_id_read) link;
};

static bool has_checked_reader(const struct ino *i)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &i->readers, link)
        if (fh->uid != 0)
            return true;
    TAILQ_FOREACH (fh, &i->writers, ino_link)
        if (fh->uid != 0)
            return true;
    return false;
}

static bool reaches_checked_reader(const struct ino *named)
{
    for (const struct ino *i = named; i; i = ino_next_of_file(named, i))
        if (has_checked_reader(i))
            return true;
    return false;
}

static bool may_replace_silently(const Mvccpb__Event *e, const struct ino *i)
{
    if (i->create_rev != e->kv->create_revision || i->mod_rev >= e->kv->mod_revision)
        return false;
    return !e->file_id || (e->file_id == FILE_ID_UNCHANGED && i->file_id);
}

/* Returns the inode whose readers must not get the event before its file ID is known, or NULL. */
static const struct ino *find_exposed_inode(struct fs *fs, const Mvccpb__Event *e)
{
    if (!fs->options.kernel_checks || !e->kv || !e->kv->create_revision || e->keeps_attributes)
        return NULL;
    for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
        const struct ino *i = ino_find(&fs->table, view, INO_FILE, slice_of(e->kv->key.data, e->kv->key.len));
        if (i && may_replace_silently(e, i) && reaches_checked_reader(i))
            return i;
    }
    return NULL;
}

static void free_read(struct file_id_read *r)
{
    r->all->running -= r->call != NULL;
    call_cancel(&r->call);
    LIST_REMOVE(r, link);
    buf_fini(&r->key);
    free(r);
}

static void on_attributes(void *arg, enum status st, struct slice message, struct slice text)
{
    struct file_id_read *r = arg;
    struct fs *fs = r->all->fs;
    CLEANUP(response_cleanup) Etcdserverpb__RangeResponse *range = call_decode(st, message, &etcdserverpb__range_response__descriptor);
    struct attributes a;

    (void)text;
    r->call = NULL;
    if (!--r->all->running)
        loop_task_queue(fs->loop, r->all->on_read);
    if (!range) {
        free_read(r);
        if (fs_watch_is_up(fs))
            watch_again(fs);
        return;
    }
    attributes_read(&a, range->n_kvs ? range->kvs[0] : NULL, 0, &fs->arena);
    r->id = attributes_id_of(&a, r->create_rev);
}

static void start_read(struct file_ids *ids, const Mvccpb__KeyValue *kv)
{
    struct file_id_read *r = mem_alloc(sizeof *r);
    CLEANUP(buf_fini) struct buf name = {0}, request = {0};

    *r = (struct file_id_read){.all = ids, .create_rev = kv->create_revision, .rev = kv->mod_revision};
    buf_append(&r->key, kv->key.data, kv->key.len);
    LIST_INSERT_HEAD(&ids->reads, r, link);
    ids->running++;
    attributes_key(false, buf_slice(&r->key), &name);
    request_range(&request, &(struct range_args){.key = buf_slice(&name), .rev = r->rev, .serializable = true});
    r->call = store_call(ids->fs, PATH_RANGE, buf_slice(&request), on_attributes, r);
}

static const struct file_id_read *find_read(const struct file_ids *ids, const Mvccpb__KeyValue *kv)
{
    const struct file_id_read *r;

    LIST_FOREACH (r, &ids->reads, link)
        if (r->rev == kv->mod_revision && slice_equal(buf_slice(&r->key), slice_of(kv->key.data, kv->key.len)))
            return r;
    return NULL;
}

void file_ids_complete(struct file_ids *ids, Mvccpb__Event *e)
{
    const struct ino *i = find_exposed_inode(ids->fs, e);
    const struct file_id_read *r = i ? find_read(ids, e->kv) : NULL;

    if (i && !r && ids->running < FILE_ID_READS_MAX)
        start_read(ids, e->kv);
    if (r && !r->call && r->id != i->file_id)
        e->file_id = r->id ? r->id : FILE_ID_REMOVED;
}

void file_ids_release(struct file_ids *ids, int64_t rev)
{
    for (struct file_id_read *r = LIST_FIRST(&ids->reads), *next; r; r = next) {
        next = LIST_NEXT(r, link);
        if (r->rev <= rev)
            free_read(r);
    }
}
