/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/manifest.h"

#include <limits.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/entry.h"
#include "ctl/tree/signature.h"
#include "fskeys/ns.h"
#include "proto/field_numbers.h"
#include "proto/sync.pb-c.h"
#include "proto/wire.h"

void manifest_init(struct manifest *m)
{
    *m = (struct manifest){0};
    arena_init(&m->arena);
}

void manifest_fini(struct manifest *m)
{
    free(m->entries);
    free(m->changes);
    arena_fini(&m->arena);
}

void manifest_clear(struct manifest *m)
{
    manifest_fini(m);
    manifest_init(m);
}

void manifest_swap(struct manifest *a, struct manifest *b)
{
    struct manifest old_a = *a;

    *a = *b;
    *b = old_a;
    a->arena.allocator.allocator_data = &a->arena;
    b->arena.allocator.allocator_data = &b->arena;
}

static const char *copy_path(struct manifest *m, const char *path)
{
    return (const char *)arena_copy(&m->arena, slice_of(path, strlen(path) + 1)).data;
}

void manifest_add_change(struct manifest *m, struct local_change change)
{
    change.path = copy_path(m, change.path);
    m->changes = mem_grow(m->changes, &m->change_cap, m->change_count + 1, sizeof *m->changes);
    m->changes[m->change_count++] = change;
}

struct manifest_entry *manifest_add(struct manifest *m, const char *path, mode_t mode)
{
    if (!m->last_found)
        m->last_found = memset(arena_alloc(&m->arena, sizeof *m->last_found), 0, sizeof *m->last_found);
    m->entries = mem_grow(m->entries, &m->cap, m->count + 1, sizeof *m->entries);
    m->entries[m->count] = (struct manifest_entry){.path = copy_path(m, path), .mode = mode};
    return &m->entries[m->count++];
}

static int compare_entries(const void *a, const void *b)
{
    return strcmp(((const struct manifest_entry *)a)->path, ((const struct manifest_entry *)b)->path);
}

static struct manifest_entry *find_near(const struct manifest *m, const char *path, size_t at)
{
    const size_t nearby[] = {at + 1, at, at - 1};

    for (size_t i = 0; i < COUNT_OF(nearby); i++)
        if (nearby[i] < m->count && strcmp(m->entries[nearby[i]].path, path) == 0)
            return &m->entries[nearby[i]];
    return NULL;
}

struct manifest_entry *manifest_find(const struct manifest *m, const char *path)
{
    struct manifest_entry *e;

    if (!m->count)
        return NULL;
    e = find_near(m, path, *m->last_found);
    if (!e && strcmp(path, MANIFEST_ROOT) == 0)
        e = m->entries;
    if (!e)
        e = bsearch(&(struct manifest_entry){.path = path}, m->entries + 1, m->count - 1, sizeof *m->entries, compare_entries);
    if (e)
        *m->last_found = (size_t)(e - m->entries);
    return e;
}

struct manifest_entry *manifest_find_parent(const struct manifest *m, const char *path)
{
    const char *slash = strrchr(path, '/');
    char parent[PATH_MAX];

    if (!slash || slash - path >= PATH_MAX)
        return slash ? NULL : m->entries;
    *(char *)mempcpy(parent, path, (size_t)(slash - path)) = 0;
    return manifest_find(m, parent);
}

void manifest_adopt(struct manifest_entry *e, const struct manifest_entry *old)
{
    memcpy(e->sha256, old->sha256, sizeof e->sha256);
    e->identity = old->identity;
    e->withheld = old->withheld;
    e->revoked = old->revoked;
    e->rights = old->rights;
    e->is_hidden = old->is_hidden;
}

void manifest_sort(struct manifest *m)
{
    size_t sorted_count = 2;

    while (sorted_count < m->count && compare_entries(&m->entries[sorted_count - 1], &m->entries[sorted_count]) <= 0)
        sorted_count++;
    if (sorted_count < m->count)
        qsort(m->entries + 1, m->count - 1, sizeof *m->entries, compare_entries);
}

void manifest_set_signer(struct manifest *m, struct slice signer)
{
    m->signer = arena_copy(&m->arena, signer);
}

void manifest_adopt_signature(struct manifest *m, const struct manifest *from)
{
    manifest_set_signer(m, from->signer);
    m->signature = arena_copy(&m->arena, from->signature);
}

static struct slice digest_source(const struct manifest *m, uint8_t ret_sha256[DIGEST_SHA256_BYTES])
{
    CLEANUP(buf_fini) struct buf text = {0};

    if (m->source.len)
        return m->source;
    for (size_t i = 0; i < m->count; i++) { /* a host without a version has no entries */
        const struct manifest_entry *e = &m->entries[i];

        buf_printf(&text, "%o %s%c", e->mode, e->path, 0);
        buf_append(&text, e->sha256, S_ISDIR(e->mode) ? 0 : sizeof e->sha256);
    }
    digest_sha256(buf_slice(&text), ret_sha256);
    return slice_of(ret_sha256, DIGEST_SHA256_BYTES);
}

void manifest_set_source(struct manifest *m, const struct manifest *source)
{
    uint8_t sha256[DIGEST_SHA256_BYTES];

    m->source = arena_copy(&m->arena, digest_source(source, sha256));
}

bool manifest_has_same_source(const struct manifest *a, const struct manifest *b)
{
    uint8_t of_a[DIGEST_SHA256_BYTES], of_b[DIGEST_SHA256_BYTES];

    return slice_equal(digest_source(a, of_a), digest_source(b, of_b));
}

void manifest_keep_one(struct manifest *m, const struct manifest_entry *e, const char *name)
{
    m->entries[1] = *e;
    m->entries[1].path = copy_path(m, name);
    m->count = 2;
}

static bool has_file(const void *manifest, struct slice path)
{
    CLEANUP(buf_fini) struct buf text = {0};
    const struct manifest_entry *e;

    buf_append_slice(&text, path);
    e = manifest_find(manifest, buf_text(&text));
    return e && !S_ISDIR(e->mode);
}

bool manifest_is_editor_file(const struct manifest *m, const struct manifest_entry *e)
{
    return !S_ISDIR(e->mode) && editor_file_matches(slice_of_text(e->path), has_file, m);
}

bool manifest_drop_editor_files(struct manifest *m, bool (*keeps_fn)(void *arg, const struct manifest_entry *e), void *arg)
{
    size_t old_count = m->count;

    for (struct manifest_entry *e = m->entries; e < m->entries + old_count; e++)
        if (manifest_is_editor_file(m, e) && !keeps_fn(arg, e))
            e->mode = 0; /* the search for the next owner needs the entries in place */
    m->count = 0;
    for (size_t i = 0; i < old_count; i++)
        if (m->entries[i].mode)
            m->entries[m->count++] = m->entries[i];
    return m->count < old_count;
}

static int64_t ns_of(struct timespec t)
{
    return (int64_t)((uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec); /* may wrap */
}

struct file_identity file_identity_of(const struct stat *s)
{
    return (struct file_identity){.inode = s->st_ino, .size = s->st_size, .mtime_ns = ns_of(s->st_mtim), .ctime_ns = ns_of(s->st_ctim)};
}

bool file_identity_matches(const struct file_identity *i, const struct stat *s)
{
    return i->inode == s->st_ino && i->size == s->st_size && i->mtime_ns == ns_of(s->st_mtim) && i->ctime_ns == ns_of(s->st_ctim);
}

/* ---- from keys to entries ---- */

struct planner {
    struct manifest *manifest;
    const struct key_set *keys;
    struct key_set attributes; /* borrows the keys before the first file, which are fewer to search */
    size_t root_len;           /* of the directory's own path in a mount, with its '/' */
    struct arena scratch;
    struct buf path, key;
    struct slice dir;    /* the last key of set_path, up to its last '/' */
    struct buf dir_path; /* in a mount, with a final '/' */
};

/* Sets p->path to the key's path below the directory. Names are those of a mount of "/", as for raftctl publish. */
static void set_path(struct planner *p, struct slice key)
{
    const uint8_t *name = (const uint8_t *)memrchr(key.data, '/', key.len) + 1;
    struct slice dir = slice_of(key.data, (size_t)(name - key.data));

    if (!slice_equal(dir, p->dir)) {
        p->dir = dir;
        buf_clear(&p->dir_path);
        ns_path_of(dir, slice_of_text("/"), &p->dir_path);
        p->dir_path.end -= strlen(MANIFEST_EMPTY_NAME);
    }
    buf_clear(&p->path);
    buf_append_slice(&p->path, buf_slice(&p->dir_path));
    ns_name_of(slice_of(name, key.len - dir.len), dir.len == 1, &p->path);
    buf_consume(&p->path, p->root_len);
}

/* `kv` is NULL for a directory without a marker. */
static mode_t stored_mode(struct planner *p, struct slice key, const Mvccpb__KeyValue *kv, bool is_dir)
{
    struct entry e = {.key = key, .kv = kv};

    arena_reset(&p->scratch);
    attributes_key(is_dir, key, &p->key);
    entry_set_attributes(&e, is_dir, key_set_find(&p->attributes, buf_slice(&p->key)), &p->scratch);
    return entry_published_mode(e.mode);
}

static void plan_dir(struct planner *p, struct slice prefix)
{
    bool is_root = !p->manifest->count;

    set_path(p, prefix);
    if (!is_root)
        p->path.end -= strlen("/" MANIFEST_EMPTY_NAME);
    manifest_add(p->manifest, is_root ? MANIFEST_ROOT : buf_text(&p->path), stored_mode(p, prefix, key_set_find(p->keys, prefix), true));
}

static bool is_also_dir(struct planner *p, size_t at)
{
    struct slice key = key_of(p->keys->list[at]);

    if (at + 1 == p->keys->count || !slice_has_prefix(key_of(p->keys->list[at + 1]), key))
        return false;
    buf_clear(&p->key);
    buf_append_slice(&p->key, key);
    buf_append_byte(&p->key, '/');
    return key_set_has_prefix(p->keys, buf_slice(&p->key));
}

/* p->path is the path of the key with this index. */
static void plan_file(struct planner *p, size_t at)
{
    const Mvccpb__KeyValue *kv = p->keys->list[at];
    struct manifest_entry *e;

    if (is_also_dir(p, at)) /* the directory gets the name, so no path leads through a link */
        buf_append_text(&p->path, "/%value");
    e = manifest_add(p->manifest, buf_text(&p->path), stored_mode(p, key_of(kv), kv, false));
    e->kv = kv;
    e->mod_rev = kv->mod_revision;
    e->mod_time_ns = kv->mod_time;
}

/* Adds the file of a key, and the directories that the previous key is not in. */
static enum status plan_key(struct planner *p, size_t at, struct slice previous, struct error *ret_error)
{
    const Mvccpb__KeyValue *kv = p->keys->list[at];
    struct slice key = key_of(kv);
    unsigned depth = 0;
    bool is_new_dir;

    set_path(p, key);
    is_new_dir = !slice_has_prefix(previous, p->dir);
    for (size_t i = p->manifest->prefix.len; is_new_dir && i < key.len; i++)
        depth += key.data[i] == '/';
    if (depth > MANIFEST_DEPTH_MAX || buf_len(&p->path) + sizeof "/%value" > PATH_MAX)
        return error_set(ret_error, ST_NAME_TOO_LONG, "%.100s...: the path has more than %d levels or %d bytes; remove or rename it",
                         buf_text(&p->path), MANIFEST_DEPTH_MAX, PATH_MAX);
    for (size_t i = p->manifest->prefix.len; is_new_dir && i < key.len; i++)
        if (key.data[i] == '/' && !slice_has_prefix(previous, slice_of(key.data, i + 1)))
            plan_dir(p, slice_of(key.data, i + 1));
    if (is_new_dir)
        set_path(p, key);
    if (key_is_file(kv) && !signature_is_key(key))
        plan_file(p, at);
    return ST_OK;
}

static void planner_fini(struct planner *p)
{
    arena_fini(&p->scratch);
    buf_fini(&p->path);
    buf_fini(&p->key);
    buf_fini(&p->dir_path);
}

enum status manifest_list(struct manifest *m, const struct listing *l, struct slice prefix, struct error *ret_error)
{
    const struct key_set attributes = {.list = l->keys.list, .count = l->first_file};
    CLEANUP(planner_fini) struct planner p = {.manifest = m, .keys = &l->keys, .attributes = attributes};
    struct slice previous = prefix;

    m->prefix = arena_copy(&m->arena, prefix);
    m->entries = mem_grow(m->entries, &m->cap, 1 + l->keys.count - l->first_file, sizeof *m->entries);
    arena_init(&p.scratch);
    set_path(&p, prefix);
    p.root_len = buf_len(&p.path) - strlen(MANIFEST_EMPTY_NAME);
    plan_dir(&p, prefix);
    for (size_t i = l->first_file; i < l->keys.count; i++) {
        const Mvccpb__KeyValue *kv = l->keys.list[i];
        if (!slice_has_prefix(key_of(kv), prefix) || (i > l->first_file && slice_compare(previous, key_of(kv)) >= 0))
            return error_set(ret_error, ST_BAD_MESSAGE, "the store listed keys out of order; check that the endpoint is raftd or etcd");
        RETURN_IF_ERROR(plan_key(&p, i, previous, ret_error));
        previous = key_of(kv);
    }
    manifest_sort(m);
    return ST_OK;
}

mode_t manifest_installed_mode(mode_t stored)
{
    return S_ISDIR(stored) ? S_IRWXU | (stored & (S_IFMT | S_ISVTX | ACCESSPERMS)) : stored & (S_IFMT | ACCESSPERMS);
}

enum status manifest_plan(struct manifest *m, const struct listing *l, struct slice prefix, struct error *ret_error)
{
    RETURN_IF_ERROR(manifest_list(m, l, prefix, ret_error));
    for (size_t i = 0; i < m->count; i++)
        m->entries[i].mode = manifest_installed_mode(m->entries[i].mode);
    return ST_OK;
}

/* ---- the stored form ---- */

void manifest_encode(const struct manifest *m, struct buf *out)
{
    wire_bytes(out, PB_SYNC_MANIFEST_PREFIX, m->prefix);
    wire_int(out, PB_SYNC_MANIFEST_REVISION, m->rev);
    for (size_t i = 0; i < m->count; i++) {
        const struct manifest_entry *e = &m->entries[i];
        size_t opened = wire_open(out, PB_SYNC_MANIFEST_ENTRIES);
        wire_text(out, PB_SYNC_ENTRY_PATH, e->path);
        wire_uint(out, PB_SYNC_ENTRY_MODE, e->mode);
        wire_int(out, PB_SYNC_ENTRY_MOD_REVISION, e->mod_rev);
        wire_int(out, PB_SYNC_ENTRY_MOD_TIME, e->mod_time_ns);
        wire_bytes(out, PB_SYNC_ENTRY_SHA256, slice_of(e->sha256, sizeof e->sha256));
        wire_uint(out, PB_SYNC_ENTRY_INODE, e->identity.inode);
        wire_int(out, PB_SYNC_ENTRY_SIZE, e->identity.size);
        wire_int(out, PB_SYNC_ENTRY_MTIME_NS, e->identity.mtime_ns);
        wire_int(out, PB_SYNC_ENTRY_CTIME_NS, e->identity.ctime_ns);
        wire_bool(out, PB_SYNC_ENTRY_SHARED, e->is_shared);
        wire_uint(out, PB_SYNC_ENTRY_WITHHELD, e->withheld);
        wire_uint(out, PB_SYNC_ENTRY_RIGHTS, e->rights);
        wire_uint(out, PB_SYNC_ENTRY_REVOKED, e->revoked);
        wire_uint(out, PB_SYNC_ENTRY_ORIGINAL, e->original);
        wire_uint(out, PB_SYNC_ENTRY_DENIED, e->denied);
        wire_close(out, opened);
    }
    wire_uint(out, PB_SYNC_MANIFEST_LAYOUT, m->layout);
    wire_bool(out, PB_SYNC_MANIFEST_WAS_EMPTY, m->was_empty);
    for (size_t i = 0; i < m->change_count; i++) {
        const struct local_change *c = &m->changes[i];
        size_t opened = wire_open(out, PB_SYNC_MANIFEST_CHANGES);
        wire_text(out, PB_SYNC_CHANGE_PATH, c->path);
        wire_uint(out, PB_SYNC_CHANGE_KIND, c->kind);
        wire_bool(out, PB_SYNC_CHANGE_FOREIGN, c->is_foreign);
        wire_uint(out, PB_SYNC_CHANGE_MODE, c->old.mode);
        wire_uint(out, PB_SYNC_CHANGE_UID, c->old.uid);
        wire_uint(out, PB_SYNC_CHANGE_GID, c->old.gid);
        wire_uint(out, PB_SYNC_CHANGE_ORIGINAL, c->original);
        wire_close(out, opened);
    }
    wire_bytes(out, PB_SYNC_MANIFEST_SIGNER, m->signer);
    wire_bytes(out, PB_SYNC_MANIFEST_SIGNATURE, m->signature);
    wire_uint(out, PB_SYNC_MANIFEST_CLUSTER_ID, m->cluster_id);
    wire_bool(out, PB_SYNC_MANIFEST_FIRST, m->is_first);
    wire_bool(out, PB_SYNC_MANIFEST_NONE, m->is_none);
    wire_bytes(out, PB_SYNC_MANIFEST_SOURCE, m->source);
    wire_uint(out, PB_SYNC_MANIFEST_DIR_MODE, m->dir.mode);
    wire_uint(out, PB_SYNC_MANIFEST_DIR_UID, m->dir.uid);
    wire_uint(out, PB_SYNC_MANIFEST_DIR_GID, m->dir.gid);
}

static bool is_below_root(const char *path)
{
    struct slice rest = slice_of_text(path);

    do {
        struct slice name = slice_cut_at(&rest, '/');
        if (!name.len || slice_is(name, ".") || slice_is(name, ".."))
            return false;
    } while (rest.len);
    return true;
}

static bool is_valid(const Raftfs__SyncManifest *stored)
{
    for (size_t i = 0; i < stored->n_entries; i++) {
        const Raftfs__SyncEntry *e = stored->entries[i];
        if (e->sha256.len != DIGEST_SHA256_BYTES || !(i ? is_below_root(e->path) : strcmp(e->path, MANIFEST_ROOT) == 0))
            return false;
    }
    for (size_t i = 0; i < stored->n_changes; i++)
        if (stored->changes[i]->kind >= CHANGE_KIND_COUNT || !is_below_root(stored->changes[i]->path))
            return false;
    return stored->layout <= LAYOUT_FILE;
}

static void copy_stored(struct manifest *m, const Raftfs__SyncManifest *stored)
{
    m->prefix = arena_copy(&m->arena, slice_of(stored->prefix.data, stored->prefix.len));
    manifest_set_signer(m, slice_of(stored->signer.data, stored->signer.len));
    m->signature = arena_copy(&m->arena, slice_of(stored->signature.data, stored->signature.len));
    m->rev = stored->revision;
    m->cluster_id = stored->cluster_id;
    m->layout = (enum layout)stored->layout;
    m->was_empty = stored->was_empty;
    m->is_first = stored->first;
    m->is_none = stored->none;
    m->source = arena_copy(&m->arena, slice_of(stored->source.data, stored->source.len));
    m->dir = (struct file_access){stored->dir_mode, stored->dir_uid, stored->dir_gid};
    for (size_t i = 0; i < stored->n_entries; i++) {
        const Raftfs__SyncEntry *s = stored->entries[i];
        struct manifest_entry *e = manifest_add(m, s->path, s->mode);
        e->mod_rev = s->mod_revision;
        e->mod_time_ns = s->mod_time;
        e->identity = (struct file_identity){.inode = s->inode, .size = s->size, .mtime_ns = s->mtime_ns, .ctime_ns = s->ctime_ns};
        e->is_shared = s->shared;
        e->withheld = s->withheld & ACCESSPERMS;
        e->denied = s->denied & e->withheld;
        e->revoked = s->revoked & S_IRWXG;
        e->rights = s->rights;
        e->original = s->original;
        memcpy(e->sha256, s->sha256.data, sizeof e->sha256);
    }
    for (size_t i = 0; i < stored->n_changes; i++) {
        const Raftfs__SyncChange *c = stored->changes[i];
        manifest_add_change(m,
                            (struct local_change){c->path, (enum change_kind)c->kind, c->foreign, {c->mode, c->uid, c->gid}, c->original});
    }
}

bool manifest_decode(struct manifest *m, struct slice bytes)
{
    CLEANUP(arena_fini) struct arena arena = {0};
    const Raftfs__SyncManifest *stored;

    arena_init(&arena);
    stored = raftfs__sync_manifest__unpack(&arena.allocator, bytes.len, bytes.data);
    if (!stored || !is_valid(stored))
        return false;
    copy_stored(m, stored);
    return true;
}
