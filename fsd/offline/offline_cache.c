/* SPDX-License-Identifier: Apache-2.0 */
/* Keeping the last tree. */
#include "fsd/offline/offline_cache.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/client/identity.h"
#include "fsd/client/op.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_file.h"
#include "fsd/offline/offline_tree.h"
#include "proto/attributes.h"

#define PAGE_KEYS 1000
#define PAGE_PARTS 10                /* of a page, after one that could not be had */
#define PAGE_NS (30 * NS_PER_S)      /* for one */
#define WRITTEN_AT_ONCE (256u << 10) /* of the file, written in one turn of the loop */
#define SURPLUS_BYTES (1u << 20)     /* of what no longer counts in the file, beside as much as counts: then it is written anew */
#define TOUCH_NS (60 * NS_PER_S)     /* so exactly is known how old it is */
#define AGAIN_NS (1 * NS_PER_S)      /* after a question that failed */
#define PLACE_NS (100 * NS_PER_MS)   /* after a change, until the store is asked whether there were others */
#define FRAME_BYTES_ABOUT 64u        /* of a key in the file, beside its bytes */

enum keep_kind { KEPT_TREE, KEPT_ATTRIBUTES, KEPT_KINDS }; /* the watch that an event came from */

/* What is copied, one after the other. */
enum { TREE, ATTRIBUTES, OWN_ATTRIBUTES, OWN_STAMP, RANGES };

struct offline_cache {
    struct fs *fs;
    struct offline_file *file;
    struct offline_tree tree;
    bool has_tree;
    struct buf owner;              /* prefix, and behind a NUL the user */
    int64_t silent_ns;             /* the store has said nothing then, for too long */
    struct buf begun[KEPT_KINDS];  /* a revision of which more is to come: frames of the file, */
    int64_t begun_rev[KEPT_KINDS]; /* and which it is, or was the last */
    /* copying */
    bool needs_copy; /* a watch was opened that resumes no earlier one */
    bool copies;
    struct offline_tree copy;
    struct buf untaken; /* frames that tell parts of values which are not copied yet */
    unsigned range;
    struct buf from, end;
    int64_t rev;       /* as of which; 0: not asked yet */
    int64_t copied_ns; /* when it was begun, by the wall clock */
    int64_t page;      /* keys that are asked for at once */
    struct grpc_request *call;
    struct loop_timer again;
    /* writing */
    bool writes;
    struct offline_key *next;
    uint64_t file_bytes;
    struct loop_task write;
    struct loop_timer touch;
    struct loop_timer ask_place;
};

/* ---- the file ---- */

static void append(struct offline_cache *k, struct buf *bytes)
{
    k->file_bytes += buf_len(bytes);
    offline_file_append(k->file, bytes);
}

static void write_anew(struct offline_cache *k)
{
    struct buf head = {0};

    offline_file_begin(k->file);
    k->file_bytes = 0;
    offline_encode_header(buf_slice(&k->owner), &head);
    offline_encode_position(k->tree.watch_rev, &head);
    append(k, &head);
    k->writes = true;
    k->next = k->tree.keys;
    loop_task_queue(k->fs->loop, &k->write);
}

/* What changes meanwhile is appended beside it. */
static void write_piece(void *arg)
{
    struct offline_cache *k = arg;
    struct buf piece = {0};

    offline_encode_keys(&k->next, WRITTEN_AT_ONCE, &piece);
    append(k, &piece);
    if (k->next) {
        loop_task_queue(k->fs->loop, &k->write);
        return;
    }
    offline_file_finish(k->file);
    k->writes = false;
    offline_tree_drop_tombstones(&k->tree);
}

static bool is_too_long(const struct offline_cache *k)
{
    return k->file_bytes > 2 * (k->tree.bytes + (uint64_t)offline_tree_count(&k->tree) * FRAME_BYTES_ABOUT) + SURPLUS_BYTES;
}

static void on_touch(void *arg)
{
    struct offline_cache *k = arg;

    if (fs_watch_is_up(k->fs) && !k->writes && !k->copies)
        offline_file_touch(k->file, k->fs->store->fresh_ns);
    loop_timer_set(k->fs->loop, &k->touch, loop_now_ns(k->fs->loop) + TOUCH_NS);
}

/* ---- events ---- */

static void begin_copy(void *arg);

/* Nobody knows why: something that was told before is not here. */
static void copy_anew(struct offline_cache *k)
{
    log_warning("keep", "a part of a value came, and not what it changes, copying the tree anew");
    loop_timer_init(&k->again, begin_copy, k);
    loop_timer_set(k->fs->loop, &k->again, loop_now_ns(k->fs->loop) + AGAIN_NS);
}

/*
 * While the tree is copied anew, the old one stays as it is: the tree of one moment, also if the store goes away before the copy is whole.
 */
static void take(struct offline_cache *k, struct slice frames)
{
    struct buf bytes = {0};

    offline_tree_apply_frames(k->copies ? &k->copy : &k->tree, frames, &k->untaken);
    if (k->copies)
        return;
    if (buf_len(&k->untaken)) { /* nothing is shown of a tree that is old in one file; the one on the disk is of one moment */
        k->has_tree = k->writes = false;
        loop_task_cancel(k->fs->loop, &k->write);
        copy_anew(k);
        return;
    }
    buf_append_slice(&bytes, frames);
    append(k, &bytes);
    if (!k->writes && is_too_long(k))
        write_anew(k);
}

static void take_begun(struct offline_cache *k, enum keep_kind kind)
{
    if (buf_len(&k->begun[kind]))
        take(k, buf_slice(&k->begun[kind]));
    buf_fini(&k->begun[kind]);
}

/* What is whole is taken at once: if the watch is lost now, it goes on behind that. */
static void keep_hear(struct fs *fs, enum keep_kind kind, Mvccpb__Event **events, size_t count, int64_t cut_rev)
{
    struct offline_cache *k = fs->keep;

    if (!k || (!k->has_tree && !k->copies))
        return;
    for (size_t n = 0; n < count; n++) {
        int64_t rev = events[n]->kv->mod_revision;
        if (rev == cut_rev && k->begun_rev[kind] < rev)
            take_begun(k, kind);
        offline_encode_change(events[n]->kv, events[n]->type == MVCCPB__EVENT__EVENT_TYPE__DELETE, &k->begun[kind]);
        k->begun_rev[kind] = rev;
    }
    if (!cut_rev || k->begun_rev[kind] < cut_rev)
        take_begun(k, kind);
    if (!k->ask_place.heap_slot)
        loop_timer_set(fs->loop, &k->ask_place, loop_now_ns(fs->loop) + PLACE_NS);
    for (size_t n = 0; n < count && !k->writes && !k->copies; n++)
        offline_tree_drop_tombstone(&k->tree, slice_of(events[n]->kv->key.data, events[n]->kv->key.len));
}

/* Files and their attributes are heard of apart: only the store can say that neither is behind the other. */
static void on_ask_place(void *arg)
{
    struct offline_cache *k = arg;

    watch_ask_progress(k->fs);
}

static void keep_note_place(struct fs *fs, int64_t rev)
{
    struct offline_cache *k = fs->keep;
    struct buf bytes = {0};

    if (!k || !k->has_tree || (rev && (k->copies || rev <= k->tree.watch_rev)))
        return;
    k->tree.watch_rev = rev;
    offline_encode_position(rev, &bytes);
    append(k, &bytes);
    offline_file_touch(k->file, fs->store->fresh_ns); /* a member that is cut off says so, too */
}

int64_t offline_cache_watch_rev(const struct fs *fs)
{
    return offline_cache_has_tree(fs) ? fs->keep->tree.watch_rev : 0;
}

static void keep_commit(struct fs *fs, const char *path, struct slice request, struct slice answer)
{
    struct offline_cache *k = fs->keep;
    Etcdserverpb__TxnRequest *r;
    Etcdserverpb__TxnResponse *done;

    if (!k || k->copies || !k->has_tree || strcmp(path, PATH_TXN) != 0)
        return;
    r = etcdserverpb__txn_request__unpack(NULL, request.len, request.data);
    done = etcdserverpb__txn_response__unpack(NULL, answer.len, answer.data);
    if (r && done && done->succeeded && done->header)
        offline_tree_apply_txn(&k->tree, r, done->header->revision);
    if (r)
        etcdserverpb__txn_request__free_unpacked(r, NULL);
    if (done)
        etcdserverpb__txn_response__free_unpacked(done, NULL);
}

/* While a tree is copied the one that is shown is the last one. */
void offline_cache_set_fresh_time(struct fs *fs, int64_t ns)
{
    if (!fs->keep || !fs->keep->copies)
        fs->store->fresh_ns = ns;
}

/* ---- the first copy ---- */

static void ask_page(struct offline_cache *k);

static bool next_range(struct offline_cache *k)
{
    struct slice root = buf_slice(&k->fs->root), key;

    buf_clear(&k->from);
    buf_clear(&k->end);
    switch (k->range) {
    case TREE:
        fs_root_range(k->fs, &key, &k->end);
        buf_append_slice(&k->from, key);
        break;
    case ATTRIBUTES:
        attributes_below(root, &k->from);
        ns_prefix_end(buf_slice(&k->from), &k->end);
        break;
    case OWN_ATTRIBUTES:
        attributes_key(true, root, &k->from);
        break;
    case OWN_STAMP:
        attributes_stamp_key(root, &k->from);
        break;
    default:
        return false;
    }
    return true;
}

static void finish_copy(struct offline_cache *k)
{
    struct buf parts = k->untaken;

    k->untaken = (struct buf){0};
    offline_tree_apply_frames(&k->copy, buf_slice(&parts), &k->untaken);
    buf_fini(&parts);
    if (buf_len(&k->untaken)) {
        copy_anew(k);
        return;
    }
    k->copies = false;
    offline_tree_fini(&k->tree);
    k->tree = k->copy;
    k->tree.watch_rev = k->rev;
    k->copy = (struct offline_tree){0};
    k->has_tree = true;
    offline_cache_set_fresh_time(k->fs, k->copied_ns);
    loop_task_cancel(k->fs->loop, &k->write);
    write_anew(k);
}

static void take_page(struct offline_cache *k, const Etcdserverpb__RangeResponse *r)
{
    for (size_t n = 0; n < r->n_kvs; n++)
        offline_tree_apply(&k->copy, r->kvs[n], false);
    if (!k->rev)
        k->rev = r->header->revision;
    if (r->more && r->n_kvs) {
        buf_clear(&k->from);
        buf_append(&k->from, r->kvs[r->n_kvs - 1]->key.data, r->kvs[r->n_kvs - 1]->key.len);
        buf_append_byte(&k->from, 0);
        ask_page(k);
        return;
    }
    for (k->range++; next_range(k) && !buf_len(&k->from); k->range++)
        ; /* a root without a name has none of its own */
    if (k->range < RANGES)
        ask_page(k);
    else
        finish_copy(k);
}

static void go_on(void *arg)
{
    ask_page(arg);
}

static void begin_copy(void *arg)
{
    struct offline_cache *k = arg;

    if (k->call)
        grpc_cancel(k->call);
    k->call = NULL;
    offline_tree_fini(&k->copy);
    buf_clear(&k->untaken); /* what is copied is no older */
    k->copies = true;
    k->rev = 0;
    k->copied_ns = clock_wall_ns();
    k->page = PAGE_KEYS;
    k->range = TREE;
    next_range(k);
    ask_page(k);
}

/* Of a revision that was compacted meanwhile nothing more can be had; large values, or a slow network, want smaller pages. */
static void try_again(struct offline_cache *k, enum status st)
{
    bool is_gone = st == ST_COMPACTED || st == ST_FUTURE_REV;

    if (k->page == PAGE_KEYS)
        log_warning("keep", "the tree cannot be copied at once: %s, trying again, with less at a time", status_text(st));
    k->page = k->page > PAGE_PARTS ? k->page / PAGE_PARTS : 1;
    loop_timer_init(&k->again, is_gone ? begin_copy : go_on, k);
    loop_timer_set(k->fs->loop, &k->again, loop_now_ns(k->fs->loop) + AGAIN_NS);
}

static void on_page(void *arg, enum status st, struct slice message, struct slice text)
{
    struct offline_cache *k = arg;
    Etcdserverpb__RangeResponse *r = st == ST_OK ? etcdserverpb__range_response__unpack(NULL, message.len, message.data) : NULL;

    (void)text;
    k->call = NULL;
    if (r && r->header)
        take_page(k, r);
    else if (st != ST_CANCELED)
        try_again(k, st);
    if (r)
        etcdserverpb__range_response__free_unpacked(r, NULL);
}

/* Everything at one revision, and that is no older than what the watch tells from. */
static void ask_page(struct offline_cache *k)
{
    struct fs *fs = k->fs;
    struct range_args a = {.key = buf_slice(&k->from), .end = buf_slice(&k->end), .limit = k->page, .rev = k->rev};
    struct buf request = {0};

    request_range(&request, &a);
    k->call = grpc_unary(fs->channel, PATH_RANGE, buf_slice(&request), loop_now_ns(fs->loop) + PAGE_NS, on_page, k);
    buf_fini(&request);
}

static void keep_follow(struct fs *fs)
{
    struct offline_cache *k = fs->keep;

    if (!k)
        return;
    buf_clear(&k->begun[KEPT_TREE]); /* whoever goes on begins with whole revisions */
    buf_clear(&k->begun[KEPT_ATTRIBUTES]);
    if (k->needs_copy || k->copies || !k->has_tree) {
        k->needs_copy = false;
        loop_timer_cancel(fs->loop, &k->again);
        begin_copy(k);
    }
}

static void keep_forget(struct fs *fs)
{
    struct offline_cache *k = fs->keep;

    if (!k)
        return;
    if (k->call)
        grpc_cancel(k->call);
    k->call = NULL;
    loop_timer_cancel(fs->loop, &k->again);
    loop_task_cancel(fs->loop, &k->write);
    offline_tree_fini(&k->tree);
    offline_tree_fini(&k->copy);
    k->has_tree = k->copies = k->writes = false;
    offline_file_remove(k->file);
}

/* ---- while the store is away ---- */

bool offline_cache_is_busy(const struct fs *fs)
{
    const struct offline_cache *k = fs->keep;

    return k && (k->copies || k->writes || offline_file_is_busy(k->file));
}

bool offline_cache_has_tree(const struct fs *fs)
{
    return fs->keep && fs->keep->has_tree;
}

bool offline_cache_is_serving(const struct fs *fs)
{
    if (!offline_cache_has_tree(fs) || identity_is_refused(fs))
        return false;
    return !grpc_channel_is_connected(fs->channel) || grpc_channel_heard_ns(fs->channel) < fs->keep->silent_ns ||
           identity_unknown_ns(fs) >= OFFLINE_CACHE_WAIT_NS;
}

void offline_cache_on_slow_read(struct fs *fs)
{
    int64_t now = loop_now_ns(fs->loop);

    if (offline_cache_has_tree(fs) && now - grpc_channel_heard_ns(fs->channel) >= OFFLINE_CACHE_WAIT_NS)
        fs->keep->silent_ns = now;
}

bool offline_cache_serve(struct fs *fs, const char *path, struct slice request, struct buf *ret_answer)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;

    if (!offline_cache_is_serving(fs))
        return false;
    if (fs_watch_is_up(fs)) /* it may have yet to tell what was read already: nothing is cached until it has */
        watch_again(fs);
    header.cluster_id = fs->store->past.cluster_id;
    header.revision = fs->store->seen_rev;
    return offline_tree_serve(&fs->keep->tree, path, request, &header, ret_answer);
}

/* ---- beginning and end ---- */

static void read_tree(struct offline_cache *k, const char *dir)
{
    struct buf content = {0};
    int64_t true_ns = offline_file_read(k->file, &content);
    enum status st = true_ns ? offline_tree_load(&k->tree, buf_slice(&content), buf_slice(&k->owner)) : ST_NOT_FOUND;

    buf_fini(&content);
    if (st == ST_OK) {
        k->has_tree = true;
        k->fs->store->fresh_ns = true_ns;
        k->fs->store->seen_rev = k->tree.watch_rev > k->tree.rev ? k->tree.watch_rev : k->tree.rev;
    } else if (st != ST_NOT_FOUND) {
        log_warning("keep", "what was kept is %s, keeping the tree anew dir=%s", st == ST_CORRUPT ? "damaged" : "of another prefix or user",
                    dir);
    }
}

static const struct read_fallback fallback = {.patience_ns = OFFLINE_CACHE_WAIT_NS,
                                              .has_data = offline_cache_has_tree,
                                              .respond = offline_cache_serve,
                                              .on_slow_read = offline_cache_on_slow_read,
                                              .on_write = keep_commit};

enum status offline_cache_start(struct fs *fs, const char *dir, struct slice user, struct error *ret_error)
{
    struct offline_file *file;
    struct offline_cache *k;
    enum status st = offline_file_open(dir, &file, ret_error);

    if (st != ST_OK)
        return st;
    k = fs->keep = mem_zero(sizeof *k);
    fs->fallback = &fallback;
    k->fs = fs;
    k->file = file;
    buf_append_slice(&k->owner, buf_slice(&fs->root));
    if (user.len) {
        buf_append_byte(&k->owner, 0);
        buf_append_slice(&k->owner, user);
    }
    loop_task_init(&k->write, LOOP_WORK, write_piece, k);
    loop_timer_init(&k->again, begin_copy, k);
    loop_timer_init(&k->touch, on_touch, k);
    loop_timer_init(&k->ask_place, on_ask_place, k);
    loop_timer_set(fs->loop, &k->touch, loop_now_ns(fs->loop) + TOUCH_NS);
    read_tree(k, dir);
    return ST_OK;
}

void offline_cache_stop(struct fs *fs)
{
    struct offline_cache *k = fs->keep;

    if (!k)
        return;
    if (k->call)
        grpc_cancel(k->call);
    if (grpc_channel_is_connected(fs->channel) && !k->writes && !k->copies)
        offline_file_touch(k->file, fs->store->fresh_ns);
    loop_timer_cancel(fs->loop, &k->again);
    loop_timer_cancel(fs->loop, &k->touch);
    loop_timer_cancel(fs->loop, &k->ask_place);
    loop_task_cancel(fs->loop, &k->write);
    offline_file_close(k->file);
    offline_tree_fini(&k->tree);
    offline_tree_fini(&k->copy);
    buf_fini(&k->begun[KEPT_TREE]);
    buf_fini(&k->begun[KEPT_ATTRIBUTES]);
    buf_fini(&k->untaken);
    buf_fini(&k->from);
    buf_fini(&k->end);
    buf_fini(&k->owner);
    free(k);
    fs->keep = NULL;
    fs->fallback = NULL;
}

/* ---- the subscriber ---- */

static void on_open(struct fs *fs)
{
    if (fs->keep && !fs_watch_rev(fs))
        fs->keep->needs_copy = true;
}

static void on_events(struct fs *fs, const struct watch_batch *b)
{
    keep_hear(fs, KEPT_TREE, b->files, b->file_count, b->cut_rev);
}

static void on_attribute_events(struct fs *fs, Mvccpb__Event **events, size_t count, int64_t cut_rev)
{
    keep_hear(fs, KEPT_ATTRIBUTES, events, count, cut_rev);
}

static void on_gap(struct fs *fs, const struct watch_gap *gap)
{
    if (gap->is_restored)
        keep_note_place(fs, 0);
}

const struct subscriber offline_cache_subscriber = {
    .on_open = on_open,
    .on_established = keep_follow,
    .on_events = on_events,
    .on_attribute_events = on_attribute_events,
    .on_progress = keep_note_place,
    .on_gap = on_gap,
    .on_access_limited = keep_forget,
};
