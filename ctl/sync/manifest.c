/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/manifest.h"

#include <limits.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/mem.h"
#include "ctl/tree/entry.h"
#include "fskeys/ns.h"
#include "proto/sync.pb-c.h"
#include "proto/wire.h"

#define EMPTY_NAME "%empty" /* the last name in the path of a key that ends with '/' */

void manifest_init(struct manifest *m)
{
    *m = (struct manifest){0};
    arena_init(&m->arena);
}

void manifest_fini(struct manifest *m)
{
    free(m->entries);
    arena_fini(&m->arena);
}

static struct manifest_entry *add_entry(struct manifest *m, const char *path, mode_t mode)
{
    struct slice copy = arena_copy(&m->arena, slice_of(path, strlen(path) + 1));

    m->entries = mem_grow(m->entries, &m->cap, m->count + 1, sizeof *m->entries);
    m->entries[m->count] = (struct manifest_entry){.path = (const char *)copy.data, .mode = mode};
    return &m->entries[m->count++];
}

static int compare_entries(const void *a, const void *b)
{
    return strcmp(((const struct manifest_entry *)a)->path, ((const struct manifest_entry *)b)->path);
}

struct manifest_entry *manifest_find(const struct manifest *m, const char *path)
{
    if (!m->count || strcmp(path, MANIFEST_ROOT) == 0)
        return m->count ? m->entries : NULL;
    return bsearch(&(struct manifest_entry){.path = path}, m->entries + 1, m->count - 1, sizeof *m->entries, compare_entries);
}

struct file_identity file_identity_of(const struct stat *s)
{
    uint64_t mtime_ns = (uint64_t)s->st_mtim.tv_sec * NS_PER_S + (uint64_t)s->st_mtim.tv_nsec; /* may wrap */

    return (struct file_identity){.inode = s->st_ino, .size = s->st_size, .mtime_ns = (int64_t)mtime_ns};
}

bool manifest_entry_matches(const struct manifest_entry *e, const struct stat *s)
{
    struct file_identity found = file_identity_of(s);

    if (S_ISDIR(s->st_mode)) /* it may inherit the set-group-ID bit */
        return e->mode == (s->st_mode & ~(mode_t)S_ISGID);
    return e->mode == s->st_mode && found.inode == e->identity.inode && found.size == e->identity.size &&
           found.mtime_ns == e->identity.mtime_ns;
}

/* ---- from keys to entries ---- */

struct planner {
    struct manifest *manifest;
    const struct key_set *keys;
    size_t root_len; /* of the directory's own path in a mount, with its '/' */
    struct arena scratch;
    struct buf path, key;
};

/* Sets p->path to the key's path below the directory. Names are those of a mount of "/", as for raftctl publish. */
static void set_path(struct planner *p, struct slice key)
{
    buf_clear(&p->path);
    ns_path_of(key, slice_of_text("/"), &p->path);
    buf_consume(&p->path, p->root_len);
}

static mode_t stored_mode(struct planner *p, struct slice key, bool is_dir)
{
    arena_reset(&p->scratch);
    return entry_of_key(p->keys, key, is_dir, &p->scratch).mode;
}

static void plan_dir(struct planner *p, struct slice prefix)
{
    bool is_root = !p->manifest->count;

    set_path(p, prefix);
    if (!is_root)
        p->path.end -= strlen("/" EMPTY_NAME);
    add_entry(p->manifest, is_root ? MANIFEST_ROOT : buf_text(&p->path),
              S_IRWXU | (stored_mode(p, prefix, true) & (S_IFMT | S_ISVTX | ACCESSPERMS)));
}

static void plan_file(struct planner *p, const Mvccpb__KeyValue *kv)
{
    struct manifest_entry *e;

    set_path(p, key_of(kv));
    buf_clear(&p->key);
    buf_append_slice(&p->key, key_of(kv));
    buf_append_byte(&p->key, '/');
    if (key_set_has_prefix(p->keys, buf_slice(&p->key))) /* the directory gets the name, so no path leads through a link */
        buf_append_text(&p->path, "/%value");
    e = add_entry(p->manifest, buf_text(&p->path), stored_mode(p, key_of(kv), false) & (S_IFMT | ACCESSPERMS));
    e->kv = kv;
    e->mod_rev = kv->mod_revision;
    e->mod_time_ns = kv->mod_time;
}

/* Adds the file of a key, and the directories that the previous key is not in. */
static enum status plan_key(struct planner *p, const Mvccpb__KeyValue *kv, struct slice previous, struct error *ret_error)
{
    struct slice key = key_of(kv);
    unsigned depth = 0;

    set_path(p, key);
    for (size_t i = p->manifest->prefix.len; i < key.len; i++)
        depth += key.data[i] == '/';
    if (depth > MANIFEST_DEPTH_MAX || buf_len(&p->path) + sizeof "/%value" > PATH_MAX)
        return error_set(ret_error, ST_NAME_TOO_LONG, "%.100s...: the path has more than %d levels or %d bytes; remove or rename it",
                         buf_text(&p->path), MANIFEST_DEPTH_MAX, PATH_MAX);
    for (size_t i = p->manifest->prefix.len; i < key.len; i++)
        if (key.data[i] == '/' && !slice_has_prefix(previous, slice_of(key.data, i + 1)))
            plan_dir(p, slice_of(key.data, i + 1));
    if (key_is_file(kv))
        plan_file(p, kv);
    return ST_OK;
}

enum status manifest_plan(struct manifest *m, const struct listing *l, struct slice prefix, struct error *ret_error)
{
    struct planner p = {.manifest = m, .keys = &l->keys};
    struct slice previous = prefix;
    enum status st = ST_OK;

    m->prefix = arena_copy(&m->arena, prefix);
    arena_init(&p.scratch);
    set_path(&p, prefix);
    p.root_len = buf_len(&p.path) - strlen(EMPTY_NAME);
    plan_dir(&p, prefix);
    for (size_t i = l->first_file; st == ST_OK && i < l->keys.count; i++) {
        const Mvccpb__KeyValue *kv = l->keys.list[i];
        if (!slice_has_prefix(key_of(kv), prefix) || (i > l->first_file && slice_compare(previous, key_of(kv)) >= 0))
            st = error_set(ret_error, ST_BAD_MESSAGE, "the store listed keys out of order; check that the endpoint is raftd or etcd");
        else
            st = plan_key(&p, kv, previous, ret_error);
        previous = key_of(kv);
    }
    qsort(m->entries + 1, m->count - 1, sizeof *m->entries, compare_entries);
    arena_fini(&p.scratch);
    buf_fini(&p.path);
    buf_fini(&p.key);
    return st;
}

/* ---- the stored form ---- */

void manifest_encode(const struct manifest *m, struct buf *out)
{
    wire_bytes(out, 1, m->prefix);
    wire_int(out, 2, m->rev);
    for (size_t i = 0; i < m->count; i++) {
        const struct manifest_entry *e = &m->entries[i];
        size_t opened = wire_open(out, 3);
        wire_text(out, 1, e->path);
        wire_uint(out, 2, e->mode);
        wire_int(out, 3, e->mod_rev);
        wire_int(out, 4, e->mod_time_ns);
        wire_bytes(out, 5, slice_of(e->sha256, sizeof e->sha256));
        wire_uint(out, 6, e->identity.inode);
        wire_int(out, 7, e->identity.size);
        wire_int(out, 8, e->identity.mtime_ns);
        wire_close(out, opened);
    }
}

bool manifest_decode(struct manifest *m, struct slice bytes)
{
    const Raftfs__SyncManifest *stored;
    struct arena arena;
    bool is_valid;

    arena_init(&arena);
    stored = raftfs__sync_manifest__unpack(&arena.allocator, bytes.len, bytes.data);
    is_valid = stored != NULL;
    for (size_t i = 0; is_valid && i < stored->n_entries; i++)
        is_valid = stored->entries[i]->sha256.len == DIGEST_SHA256_BYTES;
    for (size_t i = 0; is_valid && i < stored->n_entries; i++) {
        const Raftfs__SyncEntry *s = stored->entries[i];
        struct manifest_entry *e = add_entry(m, s->path, s->mode);
        e->mod_rev = s->mod_revision;
        e->mod_time_ns = s->mod_time;
        e->identity = (struct file_identity){.inode = s->inode, .size = s->size, .mtime_ns = s->mtime_ns};
        memcpy(e->sha256, s->sha256.data, sizeof e->sha256);
    }
    if (is_valid) {
        m->prefix = arena_copy(&m->arena, slice_of(stored->prefix.data, stored->prefix.len));
        m->rev = stored->revision;
    }
    arena_fini(&arena);
    return is_valid;
}
