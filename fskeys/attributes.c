/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/attributes.h"

#include <errno.h>
#include <string.h>
#include <sys/xattr.h>

#include "common/clock.h"
#include "common/rng.h"
#include "proto/attributes.pb-c.h"
#include "proto/fields.h"

/* ---- reading ---- */

static struct timespec time_of(const Raftfs__Time *t, int64_t commit_ns)
{
    if (t->is_commit)
        return (struct timespec){.tv_sec = commit_ns / NS_PER_S, .tv_nsec = commit_ns % NS_PER_S};
    return (struct timespec){.tv_sec = t->seconds, .tv_nsec = t->nanoseconds < NS_PER_S ? t->nanoseconds : 0};
}

static Raftfs__Attributes *decode(struct slice message, struct arena *arena)
{
    return raftfs__attributes__unpack(&arena->allocator, message.len, message.data);
}

void attributes_read(struct attributes *a, const Mvccpb__KeyValue *kv, int64_t time_ns, struct arena *arena)
{
    const Raftfs__Attributes *m = kv ? decode(slice_of(kv->value.data, kv->value.len), arena) : NULL;

    *a = (struct attributes){0};
    if (!kv)
        return;
    a->rev = a->create_rev = kv->mod_revision;
    a->time_ns = time_ns;
    if (!m) {
        a->set = ATTRIBUTE_MODE;
        a->mode = ATTRIBUTES_MODE_OF_DAMAGED;
        return;
    }
    a->create_rev = m->create_rev ? m->create_rev : a->rev;
    a->mtime_rev = m->mtime_rev ? m->mtime_rev : a->rev;
    a->file_id = attributes_file_id(slice_of(kv->value.data, kv->value.len));
    a->mode = m->mode;
    if (m->mode)
        a->set |= ATTRIBUTE_MODE;
    if (m->uid) {
        a->set |= ATTRIBUTE_UID;
        a->uid = m->uid->id;
    }
    if (m->gid) {
        a->set |= ATTRIBUTE_GID;
        a->gid = m->gid->id;
    }
    if (m->mtime) {
        a->set |= ATTRIBUTE_MTIME;
        a->mtime = time_of(m->mtime, time_ns);
    }
    if (m->atime) {
        a->set |= ATTRIBUTE_ATIME;
        a->atime = time_of(m->atime, time_ns);
    }
}

void attributes_fini(struct attributes *a)
{
    blob_unref(a->bytes);
    *a = (struct attributes){0};
}

void attributes_read_retained(struct attributes *a, const Mvccpb__KeyValue *kv, int64_t time_ns, struct arena *arena)
{
    attributes_fini(a);
    attributes_read(a, kv, time_ns, arena);
    if (kv)
        a->bytes = blob_new(slice_of(kv->value.data, kv->value.len));
}

void attributes_copy(struct attributes *to, const struct attributes *from)
{
    blob_ref(from->bytes);
    attributes_fini(to);
    *to = *from;
}

/* ---- writing ---- */

/* A message being edited. Its fields point into the arena or to the members here. */
struct draft {
    Raftfs__Attributes *m;
    Raftfs__Owner uid, gid;
    Raftfs__Time mtime, atime;
};

static void set_time(Raftfs__Time **field, Raftfs__Time *t, const struct timespec *at)
{
    if (!*field) {
        raftfs__time__init(t);
        *field = t;
    }
    t = *field;
    t->is_commit = at->tv_nsec == UTIME_NOW;
    t->seconds = t->is_commit ? 0 : at->tv_sec;
    t->nanoseconds = t->is_commit ? 0 : (uint32_t)at->tv_nsec;
}

static void set_owner(Raftfs__Owner **field, Raftfs__Owner *o, uint32_t id)
{
    if (!*field) {
        raftfs__owner__init(o);
        *field = o;
    }
    (*field)->id = id;
}

/* Starts from `old`, which may be NULL. Fields relative to the old revision become absolute, since the new message gets another. */
static void draft_begin(struct draft *d, const struct attributes *old, struct arena *arena)
{
    d->m = old ? decode(blob_slice(old->bytes), arena) : NULL;
    if (!d->m) {
        d->m = arena_alloc(arena, sizeof *d->m);
        raftfs__attributes__init(d->m);
        d->m->mode = old ? old->mode : 0;
        return;
    }
    d->m->mtime_rev = old->mtime_rev;
    if (d->m->mtime)
        set_time(&d->m->mtime, &d->mtime, &old->mtime);
    if (d->m->atime)
        set_time(&d->m->atime, &d->atime, &old->atime);
}

static void draft_end(const struct draft *d, struct buf *ret_message)
{
    size_t len = raftfs__attributes__get_packed_size(d->m);

    buf_clear(ret_message);
    buf_commit(ret_message, raftfs__attributes__pack(d->m, buf_reserve(ret_message, len)));
}

static Raftfs__ExtendedAttribute **find_extended(const Raftfs__Attributes *m, struct slice name)
{
    for (size_t i = 0; i < m->n_extended; i++)
        if (slice_equal(slice_of(m->extended[i]->name.data, m->extended[i]->name.len), name))
            return &m->extended[i];
    return NULL;
}

static int change_extended(Raftfs__Attributes *m, const struct attributes_change *c, struct arena *arena)
{
    Raftfs__ExtendedAttribute **found = find_extended(m, c->name), **all;

    if (!found && (c->remove || c->flags & XATTR_REPLACE))
        return ENODATA;
    if (found && c->flags & XATTR_CREATE)
        return EEXIST;
    if (c->remove) {
        *found = m->extended[--m->n_extended];
        return 0;
    }
    if (!found) {
        all = arena_alloc(arena, (m->n_extended + 1) * sizeof *all);
        if (m->n_extended)
            memcpy(all, m->extended, m->n_extended * sizeof *all);
        m->extended = all;
        found = &all[m->n_extended++];
        *found = arena_alloc(arena, sizeof **found);
        raftfs__extended_attribute__init(*found);
        (*found)->name = field_of_slice(c->name);
    }
    (*found)->value = field_of_slice(c->value);
    return 0;
}

int attributes_change(const struct attributes *old, const struct attributes_change *c, const struct attributes_file *f, struct arena *arena,
                      struct buf *ret_message)
{
    struct draft d;
    int error = 0;
    bool builds_on_old = old && old->bytes && attributes_belong(old, f);

    draft_begin(&d, builds_on_old ? old : NULL, arena);
    d.m->create_rev = f->create_rev;
    if (c->set & ATTRIBUTE_MODE)
        d.m->mode = c->mode;
    if (c->set & ATTRIBUTE_UID)
        set_owner(&d.m->uid, &d.uid, c->uid);
    if (c->set & ATTRIBUTE_GID)
        set_owner(&d.m->gid, &d.gid, c->gid);
    if (c->set & ATTRIBUTE_ATIME)
        set_time(&d.m->atime, &d.atime, &c->atime);
    if (c->set & ATTRIBUTE_MTIME) {
        set_time(&d.m->mtime, &d.mtime, &c->mtime);
        d.m->mtime_rev = f->mod_rev;
    }
    if (c->set & ATTRIBUTE_EXTENDED)
        error = change_extended(d.m, c, arena);
    draft_end(&d, ret_message);
    if (error)
        return error;
    return buf_len(ret_message) > ATTRIBUTES_BYTES_MAX ? ENOSPC : 0;
}

bool attributes_move(const struct attributes *old, const struct attributes_file *from, const struct attributes_file *to,
                     struct arena *arena, struct buf *ret_message)
{
    return old->bytes &&
           attributes_moved(&(struct attributes_stored){blob_slice(old->bytes), old->rev, old->time_ns}, from, to, arena, ret_message);
}

uint64_t attributes_new_id(void)
{
    return rng_seed_from_system() | (FILE_ID_UNCHANGED + 1);
}

void attributes_rename(const struct attributes *old, const struct attributes_file *from, const struct attributes_file *to, uint64_t id,
                       struct arena *arena, struct buf *ret_message)
{
    if (!attributes_move(old, from, to, arena, ret_message))
        INVARIANT(attributes_change(NULL, &(struct attributes_change){0}, to, arena, ret_message) == 0);
    attributes_set_file_id(ret_message, to->create_rev ? id : 0);
}

/* ---- extended attributes ---- */

bool attributes_extended(struct slice message, struct slice name, struct arena *arena, struct slice *ret_value)
{
    const Raftfs__Attributes *m = decode(message, arena);
    Raftfs__ExtendedAttribute *const *found = m ? find_extended(m, name) : NULL;

    if (found)
        *ret_value = slice_of((*found)->value.data, (*found)->value.len);
    return found != NULL;
}

void attributes_list_extended(struct slice message, struct arena *arena, struct buf *ret_names)
{
    const Raftfs__Attributes *m = decode(message, arena);

    buf_clear(ret_names);
    for (size_t i = 0; m && i < m->n_extended; i++) {
        buf_append(ret_names, m->extended[i]->name.data, m->extended[i]->name.len);
        buf_append_byte(ret_names, 0);
    }
}

/* ---- permission to change ---- */

static bool is_in_group(const struct attributes_caller *caller, gid_t group)
{
    for (size_t i = 0; i < caller->group_count; i++)
        if (caller->groups[i] == group)
            return true;
    return false;
}

/* Returns whether write permission is enough: for setting times to now, and for extended attributes. */
static bool needs_only_write_access(const struct attributes_change *c)
{
    if (c->set & ATTRIBUTE_MTIME && c->mtime.tv_nsec != UTIME_NOW)
        return false;
    if (c->set & ATTRIBUTE_ATIME && c->atime.tv_nsec != UTIME_NOW)
        return false;
    return !(c->set & ~(unsigned)(ATTRIBUTE_MTIME | ATTRIBUTE_ATIME | ATTRIBUTE_EXTENDED));
}

bool attributes_may_change(const struct attributes_caller *caller, uid_t owner, const struct attributes_change *c)
{
    if (caller->uid == 0)
        return true;
    if (caller->uid != owner)
        return needs_only_write_access(c); /* any user with access to the mount may write */
    if (c->set & ATTRIBUTE_UID && c->uid != owner)
        return false;
    return !(c->set & ATTRIBUTE_GID) || is_in_group(caller, c->gid);
}
