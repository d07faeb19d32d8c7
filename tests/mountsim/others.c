/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/others.h"

#include "common/array.h"
#include "common/cleanup.h"
#include "fsd/inode/dir_identity.h"
#include "fskeys/attributes.h"
#include "fskeys/request.h"
#include "fskeys/wait_queue.h"
#include "proto/wire.h"
#include "tests/mountsim/appends.h"
#include "tests/mountsim/contents.h"
#include "tests/mountsim/history.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/store.h"
#include "tests/mountsim/task.h"

#define PATH_COMPACT "/etcdserverpb.KV/Compact"
#define PATH_GRANT "/etcdserverpb.Lease/LeaseGrant"
#define LEASE_ID 7 /* of the other machine's locks */
#define LEASE_SECONDS 100000
#define PAUSE_NS_MAX (50 * NS_PER_MS)
#define CHANGES_UNDER_LOCK_MAX 3u
#define RIVAL_PERCENT 10
#define RIVAL_CHANGES_MAX 6u
#define RIVAL_PAUSE_NS_MAX NS_PER_MS /* a few round trips */

/* A path with what the store has of it. */
struct stored {
    enum path path;
    struct buf key, value;
    int64_t create_rev; /* 0: it has no key */
    mode_t mode;
    uint64_t file_id;
};

static int64_t release_revs[LOCK_KINDS];
static enum path drawn_path; /* by the last change of a file */
static int64_t unlocked_ns;  /* INT64_MAX: a flock or fcntl lock is held */

static struct {
    enum path path;
    bool is_aimed, is_paused;
    bool is_drawing; /* the next file that a change draws is `path` */
} rival;

/* ---- keys ---- */

static void stored_fini(struct stored *s)
{
    buf_fini(&s->key);
    buf_fini(&s->value);
}

static struct stored read_stored(enum path p)
{
    struct stored s = {.path = p, .mode = history_newest(p).mode, .file_id = history_newest(p).file_id};
    struct mvcc_kv kv;

    path_key(p, &s.key);
    if (mvcc_get(store_keys(), buf_slice(&s.key), 0, true, &kv) != ST_OK)
        return s;
    s.create_rev = kv.create_rev;
    buf_append_slice(&s.value, kv.value);
    return s;
}

static struct stored draw_file(void)
{
    drawn_path = TAKE(rival.is_drawing) ? rival.path : (enum path)draw(ORDINARY_FILES);
    return read_stored(drawn_path);
}

static void put(struct buf *txn, struct slice key, struct slice value)
{
    txn_put(txn, TXN_THEN, key, value, 0);
}

static void erase(struct buf *txn, struct slice key)
{
    txn_delete(txn, TXN_THEN, key, slice_of(NULL, 0));
}

static void put_attributes(struct buf *txn, const struct stored *file, mode_t mode, uint64_t file_id)
{
    CLEANUP(buf_fini) struct buf name = {0}, message = {0};
    bool is_dir = path_rows[file->path].is_dir;

    attributes_key(is_dir, buf_slice(&file->key), &name);
    if (mode == (is_dir ? DIR_MODE_DEFAULT : FILE_MODE_DEFAULT) && !file_id) {
        erase(txn, buf_slice(&name));
        return;
    }
    wire_int(&message, FIELD_CREATE_REV, file->create_rev);
    wire_uint(&message, FIELD_MODE, (is_dir ? S_IFDIR : S_IFREG) | mode);
    if (file_id) {
        wire_tag(&message, FIELD_FILE_ID, WIRE_FIXED64);
        put_le64(buf_reserve(&message, sizeof file_id), file_id);
        buf_commit(&message, sizeof file_id);
    }
    put(txn, buf_slice(&name), buf_slice(&message));
}

static void put_stamp(struct buf *txn, enum path dir, bool is_made)
{
    CLEANUP(buf_fini) struct buf prefix = {0}, name = {0};

    path_key(dir, &prefix);
    attributes_stamp_key(buf_slice(&prefix), &name);
    put(txn, buf_slice(&name), dir_stamp_value(is_made));
}

static void put_new_content(struct buf *txn, const struct stored *file)
{
    CLEANUP(buf_fini) struct buf content = {0};

    content_append_for(&content, file->path);
    put(txn, buf_slice(&file->key), buf_slice(&content));
}

/* A mount keeps the directory whose last file it removes. */
static void keep_directory(struct buf *txn, enum path file)
{
    CLEANUP(stored_fini) struct stored dir = read_stored(path_rows[file].parent);

    if (dir.path != PATH_TOP && !dir.create_rev && history_newest(dir.path).children == 1u << file)
        put(txn, buf_slice(&dir.key), slice_of(NULL, 0));
}

static void erase_file(struct buf *txn, const struct stored *file)
{
    erase(txn, buf_slice(&file->key));
    put_attributes(txn, file, FILE_MODE_DEFAULT, 0);
}

static void erase_directory(struct buf *txn, const struct stored *dir)
{
    CLEANUP(buf_fini) struct buf name = {0};

    erase(txn, buf_slice(&dir->key));
    attributes_key(true, buf_slice(&dir->key), &name);
    erase(txn, buf_slice(&name));
    attributes_stamp_key(buf_slice(&dir->key), &name);
    erase(txn, buf_slice(&name));
    put_stamp(txn, PATH_TOP, false);
}

static void add_directory(struct buf *txn, const struct stored *dir)
{
    put(txn, buf_slice(&dir->key), slice_of(NULL, 0));
    put_stamp(txn, dir->path, true);
    put_stamp(txn, PATH_TOP, false);
}

/* ---- changes: each fills in a transaction from the keys of the idle store, or leaves it empty if it is not possible now ---- */

static void etcd_put(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored file = draw_file();

    put_new_content(txn, &file);
}

static void etcd_delete(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored file = draw_file();

    if (file.create_rev)
        erase(txn, buf_slice(&file.key));
}

static void publish(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored file = draw_file();
    mode_t mode = draw_mode();

    put_new_content(txn, &file);
    if (mode != file.mode)
        put_attributes(txn, &file, mode, file.file_id);
    if (!file.create_rev)
        put_stamp(txn, path_rows[file.path].parent, !history_newest(path_rows[file.path].parent).exists);
}

static void change_mode(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored file = draw_file();

    if (file.create_rev)
        put_attributes(txn, &file, file.mode ^ 044, file.file_id);
}

/* The attributes of a directory belong to its marker, which a mount adds if it is missing. */
static void change_directory_mode(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored dir = read_stored(draw_chance(50) ? PATH_D : PATH_E);

    if (!history_newest(dir.path).exists)
        return;
    if (!dir.create_rev)
        put(txn, buf_slice(&dir.key), slice_of(NULL, 0));
    put_attributes(txn, &dir, dir.mode ^ 055, 0);
}

static void append(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored log = read_stored(PATH_LOG);

    content_append_record(&log.value);
    put(txn, buf_slice(&log.key), buf_slice(&log.value));
}

static void unlink_file(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored file = draw_file();

    if (!file.create_rev)
        return;
    erase_file(txn, &file);
    keep_directory(txn, file.path);
    put_stamp(txn, path_rows[file.path].parent, false);
}

static void put_moved(struct buf *txn, const struct stored *from, const struct stored *to)
{
    put(txn, buf_slice(&to->key), buf_slice(&from->value));
    put_attributes(txn, to, from->mode, to->create_rev ? attributes_new_id() : 0);
}

static void move_file(struct buf *txn, bool exchanges)
{
    CLEANUP(stored_fini) struct stored from = draw_file(), to = draw_file();
    enum path from_dir = path_rows[from.path].parent, to_dir = path_rows[to.path].parent;

    if (from.path == to.path || !from.create_rev || !history_newest(exchanges ? to.path : to_dir).exists)
        return;
    put_moved(txn, &from, &to);
    if (exchanges)
        put_moved(txn, &to, &from);
    else
        erase_file(txn, &from);
    put_stamp(txn, from_dir, false);
    if (to_dir == from_dir)
        return;
    put_stamp(txn, to_dir, false);
    if (!exchanges)
        keep_directory(txn, from.path);
}

static void rename_file(struct buf *txn)
{
    move_file(txn, false);
}

static void exchange_files(struct buf *txn)
{
    move_file(txn, true);
}

static void make_or_remove_directory(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored dir = read_stored(draw_chance(50) ? PATH_D : PATH_E);

    if (!history_newest(dir.path).exists)
        add_directory(txn, &dir);
    else if (!history_newest(dir.path).children)
        erase_directory(txn, &dir);
}

static void rename_directory(struct buf *txn)
{
    CLEANUP(stored_fini) struct stored from = read_stored(draw_chance(50) ? PATH_D : PATH_E);
    CLEANUP(stored_fini) struct stored to = read_stored(from.path == PATH_D ? PATH_E : PATH_D);

    if (!history_newest(from.path).exists || history_newest(to.path).exists)
        return;
    for (enum path p = 0; p < ORDINARY_FILES; p++) {
        CLEANUP(stored_fini) struct stored file = read_stored(p), moved = read_stored(path_counterpart(p, from.path, to.path));

        if (path_rows[p].parent != from.path || !file.create_rev)
            continue;
        put_moved(txn, &file, &moved);
        erase_file(txn, &file);
    }
    erase_directory(txn, &from);
    put(txn, buf_slice(&to.key), slice_of(NULL, 0));
    put_attributes(txn, &to, from.mode, 0);
    put_stamp(txn, to.path, true);
}

/* ---- drawing and sending ---- */

static const struct {
    const char *name;
    void (*build_fn)(struct buf *txn);
} changes[] = {
    {"put", etcd_put},
    {"delete", etcd_delete},
    {"publish", publish},
    {"chmod", change_mode},
    {"chmod of a directory", change_directory_mode},
    {"append", append},
    {"unlink", unlink_file},
    {"rename", rename_file},
    {"exchange", exchange_files},
    {"rename of a directory", rename_directory},
    {"mkdir or rmdir", make_or_remove_directory},
};
static unsigned weights[COUNT_OF(changes)];

static void send_txn(const char *name, struct buf *txn)
{
    if (!buf_len(txn))
        return;
    TRACE("another client: %s", name);
    store_call_now(PATH_TXN, buf_slice(txn));
    buf_clear(txn);
}

static void send_change(const char *name, void (*build_fn)(struct buf *txn))
{
    CLEANUP(buf_fini) struct buf txn = {0};
    int64_t begun_rev;

    store_run();
    begun_rev = history_revision();
    build_fn(&txn);
    send_txn(name, &txn);
    if (build_fn == append)
        appends_note(world.last_content, begun_rev, true);
}

void others_init(void)
{
    CLEANUP(buf_fini) struct buf txn = {0};

    for (size_t i = 0; i < COUNT_OF(changes); i++)
        weights[i] = draw_chance(70) ? 1 + draw(4) : 0;
    weights[draw(COUNT_OF(changes))]++;
    wire_int(&txn, 1, LEASE_SECONDS);
    wire_int(&txn, 2, LEASE_ID);
    store_call_now(PATH_GRANT, buf_slice(&txn));
    buf_clear(&txn);
    put(&txn, slice_of_text(PREFIX "lock"), slice_of(NULL, 0));
    put(&txn, slice_of_text(PREFIX "log"), slice_of_text("log"));
    send_txn("the first files", &txn);
    for (unsigned i = 0; i < ORDINARY_FILES; i++) {
        changes[i ? 2 : COUNT_OF(changes) - 1].build_fn(&txn);
        send_txn("the first files", &txn);
    }
}

void others_change(void)
{
    unsigned which = draw_weighted(weights, COUNT_OF(changes));

    send_change(changes[which].name, changes[which].build_fn);
    others_aim(drawn_path);
}

void others_aim(enum path p)
{
    if (rival.is_aimed || p > PATH_LOG || !draw_chance(RIVAL_PERCENT))
        return;
    rival.path = p;
    rival.is_aimed = true;
    task_wake(&rival, 0);
}

void others_pause_rival(bool pauses)
{
    rival.is_paused = pauses;
}

static void change_as_rival(void)
{
    if (rival.path == PATH_LOG) {
        send_change("append", append);
        return;
    }
    rival.is_drawing = true;
    others_change();
    rival.is_drawing = false;
}

void others_run_rival(int64_t until_ns)
{
    while (world.now_ns < until_ns) {
        rival.is_aimed = false;
        task_wait(&rival, until_ns);
        for (unsigned left = 1 + draw(RIVAL_CHANGES_MAX); left && rival.is_aimed && !rival.is_paused; left--) {
            change_as_rival();
            task_sleep(draw_time_ns(RIVAL_PAUSE_NS_MAX / 16, RIVAL_PAUSE_NS_MAX));
        }
    }
}

void others_compact(void)
{
    CLEANUP(buf_fini) struct buf request = {0};

    store_run();
    put(&request, slice_of_text("/outside"), slice_of(NULL, 0));
    send_txn("a put outside the mount, and a compaction", &request);
    wire_int(&request, 1, mvcc_revision(store_keys()) - draw(2));
    store_call_now(PATH_COMPACT, buf_slice(&request));
}

/* ---- locks ---- */

static void add_claim(struct buf *txn, const struct stored *claim)
{
    if (claim->path == PATH_CLAIM) {
        add_directory(txn, claim);
        return;
    }
    put(txn, buf_slice(&claim->key), slice_of(NULL, 0));
    put_stamp(txn, PATH_TOP, false);
}

static void erase_claim(struct buf *txn, const struct stored *claim)
{
    if (claim->path == PATH_CLAIM) {
        erase_directory(txn, claim);
        return;
    }
    erase_file(txn, claim);
    put_stamp(txn, PATH_TOP, false);
}

/* Builds the transactions that take and release a lock, or none if the lock is taken. */
static void build_lock(enum lock_kind kind, struct buf *ret_take, struct buf *ret_release)
{
    CLEANUP(stored_fini) struct stored claim = read_stored(path_of_claim());
    CLEANUP(buf_fini) struct buf prefix = {0}, end = {0}, key = {0}, value = {0};
    CLEANUP(ranges_fini) struct ranges ranges = {0};
    struct mvcc_span queue;

    if (kind == LOCK_CLAIM && !claim.create_rev) {
        add_claim(ret_take, &claim);
        erase_claim(ret_release, &claim);
    }
    wait_queue_prefix(slice_of_text(PREFIX "lock"), kind == LOCK_FCNTL, &prefix);
    buf_append_slice(&end, buf_slice(&prefix));
    buf_append_byte(&end, UINT8_MAX);
    queue = mvcc_span_of(buf_slice(&prefix), buf_slice(&end));
    if (kind == LOCK_CLAIM || mvcc_count(store_keys(), &queue))
        return;
    wait_queue_entry_key(buf_slice(&prefix), 1, 1, (uint64_t)history_revision(), &key);
    ranges_set(&ranges, &ALL_BYTES(RANGE_EXCLUSIVE));
    wait_queue_entry_value(&ranges, false, &value);
    txn_put(ret_take, TXN_THEN, buf_slice(&key), buf_slice(&value), LEASE_ID);
    erase(ret_release, buf_slice(&key));
}

static void overwrite_locked_file(void)
{
    CLEANUP(stored_fini) struct stored file = read_stored(PATH_LOCK);
    CLEANUP(buf_fini) struct buf txn = {0};

    put_new_content(&txn, &file);
    send_txn("put of the locked file", &txn);
}

void others_change_under_lock(enum lock_kind kind)
{
    CLEANUP(buf_fini) struct buf take = {0}, release = {0};

    store_run();
    build_lock(kind, &take, &release);
    if (!buf_len(&take))
        return;
    send_txn("lock", &take);
    if (kind != LOCK_CLAIM) {
        unlocked_ns = INT64_MAX;
        overwrite_locked_file();
    }
    for (unsigned left = 1 + draw(CHANGES_UNDER_LOCK_MAX); left; left--) {
        task_sleep(draw_time_ns(NS_PER_MS / 10, PAUSE_NS_MAX));
        others_change();
    }
    task_sleep(draw_time_ns(NS_PER_MS / 10, PAUSE_NS_MAX));
    store_run();
    send_txn("unlock", &release);
    release_revs[kind] = history_revision();
    if (kind != LOCK_CLAIM)
        unlocked_ns = world.now_ns;
}

bool others_have_locked_since(int64_t ns)
{
    return unlocked_ns >= ns;
}

void others_break_claim(void)
{
    CLEANUP(buf_fini) struct buf txn = {0};
    CLEANUP(stored_fini) struct stored claim = {0};

    store_run();
    claim = read_stored(path_of_claim());
    if (claim.create_rev)
        erase_claim(&txn, &claim);
    send_txn("removal of an abandoned claim", &txn);
}

int64_t others_release_rev(enum lock_kind kind)
{
    return release_revs[kind] > history_restore_rev() ? release_revs[kind] : history_restore_rev();
}
