/* SPDX-License-Identifier: Apache-2.0 */
/* The table of inodes. */
#include "fsd/inode/ino.h"

#include <stdlib.h>
#include <string.h>

#include "common/invariant.h"
#include "common/mem.h"
#include "common/rng.h"
#include "fsd/inode/heard_changes.h"

#define PAST_ROW UINT8_MAX /* in place of a row of the table of views */
#define TAG_BYTES (2 + sizeof(int64_t)) /* beside the key, at most */

/* ---- the tree as it was: views that come and go with their inodes ---- */

struct past_view {
    struct view view; /* first: an inode points to it */
    size_t inodes;
    struct revision_checks checks;
    UT_hash_handle hh;
};

static struct past_view *past_of(const struct view *v)
{
    return v->rev ? (struct past_view *)(uintptr_t)v : NULL;
}

static struct past_view *find_past(struct ino_table *t, int64_t rev)
{
    struct past_view *p;

    HASH_FIND(hh, t->past, &rev, sizeof rev, p);
    return p;
}

struct ino *ino_find_past_directory(struct ino_table *t, int64_t rev, struct slice key)
{
    const struct past_view *p = find_past(t, rev);

    return p ? ino_find(t, &p->view, INO_DIR, key) : NULL;
}

struct revision_checks *ino_revision_checks(const struct ino *i)
{
    return &past_of(i->view)->checks;
}

const struct view *ino_view_at(struct ino_table *t, int64_t rev)
{
    struct past_view *p = find_past(t, rev);

    if (!p) {
        p = mem_zero(sizeof *p);
        p->view = (struct view){.shows_tree = true, .rev = rev};
        HASH_ADD(hh, t->past, view.rev, sizeof rev, p);
    }
    return &p->view;
}

static void leave_view(struct ino_table *t, struct past_view *p)
{
    if (!p || --p->inodes)
        return;
    HASH_DELETE(hh, t->past, p);
    free(p);
}

/* ---- by key ---- */

/* Returns its length. */
static size_t write_tag(uint8_t *tag, const struct view *view, enum ino_kind kind, struct slice key)
{
    tag[0] = view->rev ? PAST_ROW : (uint8_t)(view - views);
    tag[1] = (uint8_t)kind;
    if (key.len)
        memcpy(tag + 2, key.data, key.len);
    if (!view->rev)
        return 2 + key.len;
    memcpy(tag + 2 + key.len, &view->rev, sizeof view->rev);
    return 2 + key.len + sizeof view->rev;
}

static void set_tag(struct ino *i, struct slice key)
{
    uint8_t *tag = mem_alloc((i->view->rev ? TAG_BYTES : 2) + key.len);

    i->tag_len = write_tag(tag, i->view, i->kind, key);
    free(i->tag);
    i->tag = tag;
}

/* The attributes stay the file's, because a call on a descriptor may use them before a lookup refreshes them. */
static void set_identity(struct ino *i, struct file_identity identity)
{
    if (i->attributes.create_rev == i->create_rev)
        i->attributes.create_rev = identity.create_rev;
    i->create_rev = identity.create_rev;
    i->file_id = identity.id;
}

void ino_set_identity(struct ino *i, struct file_identity identity)
{
    struct ino *old;

    set_identity(i, identity);
    TAILQ_FOREACH (old, &i->retirees, retiree)
        set_identity(old, identity);
}

void ino_set_key(struct ino_table *t, struct ino *i, struct slice key)
{
    struct ino *old;

    ino_unlink(t, i);
    set_tag(i, key);
    key = ino_key(i);
    TAILQ_FOREACH (old, &i->retirees, retiree)
        set_tag(old, key);
    if (i->kind == INO_DIR && key.len > t->dir_key_bytes_max)
        t->dir_key_bytes_max = key.len;
    HASH_ADD_KEYPTR(by_key, t->keys, i->tag, i->tag_len, i);
    i->linked = true;
}

static struct ino *ino_new_unlinked(struct ino_table *t, const struct view *view, enum ino_kind kind)
{
    struct ino *i = mem_zero(sizeof *i);

    TAILQ_INIT(&i->readers);
    TAILQ_INIT(&i->writers);
    TAILQ_INIT(&i->retirees);
    i->id = t->next_id++;
    i->view = view;
    if (view->rev)
        past_of(view)->inodes++;
    i->kind = kind;
    HASH_ADD(by_id, t->ids, id, sizeof i->id, i);
    return i;
}

static struct ino *ino_new(struct ino_table *t, const struct view *view, enum ino_kind kind, struct slice key)
{
    struct ino *i = ino_new_unlinked(t, view, kind);

    ino_set_key(t, i, key);
    return i;
}

void ino_table_init(struct ino_table *t, struct slice root_key, uint64_t value_bytes_max)
{
    *t = (struct ino_table){.next_id = INO_ROOT, .value_bytes_max = value_bytes_max};
    TAILQ_INIT(&t->lru);
    listing_cache_init(&t->kept);
    ino_hold(ino_new(t, VIEW_PLAIN, INO_DIR, root_key));
    /* A file handle holds a node ID and can outlive the process, so the next process must not use the same IDs. */
    t->next_id += rng_seed_from_system() >> 1;
}

static void leave_lru(struct ino_table *t, struct ino *i)
{
    if (!i->in_lru)
        return;
    TAILQ_REMOVE(&t->lru, i, lru);
    i->in_lru = false;
    t->value_bytes -= i->value->len;
}

void ino_unlink(struct ino_table *t, struct ino *i)
{
    if (!i->linked)
        return;
    HASH_DELETE(by_key, t->keys, i);
    i->linked = false;
}

static void ino_free(struct ino_table *t, struct ino *i)
{
    leave_lru(t, i);
    listing_cache_drop(&t->kept, i);
    ino_unlink(t, i);
    HASH_DELETE(by_id, t->ids, i);
    blob_unref(i->value);
    attributes_fini(&i->attributes);
    blob_unref(i->witness);
    blob_unref(i->last_append.value);
    page_pin_drop(&i->pin);
    file_unref(&t->files, i->file);
    leave_view(t, past_of(i->view));
    free(i->tag);
    free(i);
}

void ino_table_fini(struct ino_table *t)
{
    struct ino *i, *next;

    HASH_ITER (by_id, t->ids, i, next)
        ino_free(t, i);
    absent_names_clear(&t->absent);
}

struct ino *ino_by_id(struct ino_table *t, uint64_t id)
{
    struct ino *i;

    HASH_FIND(by_id, t->ids, &id, sizeof id, i);
    return i;
}

struct ino *ino_find(struct ino_table *t, const struct view *view, enum ino_kind kind, struct slice key)
{
    uint8_t small[256], *tag = key.len + TAG_BYTES <= sizeof small ? small : mem_alloc(key.len + TAG_BYTES);
    size_t len = write_tag(tag, view, kind, key);
    struct ino *i;

    HASH_FIND(by_key, t->keys, tag, len, i);
    if (tag != small)
        free(tag);
    return i;
}

struct ino *ino_get(struct ino_table *t, const struct view *view, enum ino_kind kind, struct slice key)
{
    struct ino *i = ino_find(t, view, kind, key);

    return i ? i : ino_new(t, view, kind, key);
}

void ino_copy_revision(struct ino_table *t, struct ino *i, const struct ino *from)
{
    i->generation = from->generation;
    i->create_rev = from->create_rev;
    i->mod_rev = from->mod_rev;
    i->version = from->version;
    i->lease = from->lease;
    i->create_time_ns = from->create_time_ns;
    i->mod_time_ns = from->mod_time_ns;
    i->size = from->size;
    ino_set_value(t, i, from->value);
}

struct ino *ino_new_private(struct ino_table *t, struct ino *heir)
{
    struct ino *i = ino_new_unlinked(t, heir->view, INO_FILE);

    set_tag(i, ino_key(heir));
    i->retired = i->follows = i->is_private = true;
    ino_set_heir(t, i, heir);
    ino_copy_revision(t, i, heir);
    return i;
}

static void maybe_free(struct ino_table *t, struct ino *i)
{
    struct ino *tree_dir = i->tree_dir;

    if (i->lookups || i->holds)
        return;
    ino_leave_heir(t, i); /* a private inode may never have been opened */
    ino_free(t, i);
    if (tree_dir && !--tree_dir->holds && !tree_dir->lookups)
        ino_free(t, tree_dir);
}

void ino_hold(struct ino *i)
{
    i->holds++;
}

void ino_release(struct ino_table *t, struct ino *i)
{
    INVARIANT(i->holds > 0);
    i->holds--;
    maybe_free(t, i);
}

void ino_forget(struct ino_table *t, struct ino *i, uint64_t lookups)
{
    i->lookups -= lookups < i->lookups ? lookups : i->lookups;
    maybe_free(t, i);
}

void ino_set_value(struct ino_table *t, struct ino *i, struct blob *b)
{
    struct ino *oldest;

    blob_ref(b);
    leave_lru(t, i);
    blob_unref(i->value);
    i->value = b;
    if (!b)
        return;
    TAILQ_INSERT_TAIL(&t->lru, i, lru);
    i->in_lru = true;
    t->value_bytes += b->len;
    /* Open handles keep theirs alive; this only forgets. */
    while (t->value_bytes > t->value_bytes_max && (oldest = TAILQ_FIRST(&t->lru)) != i)
        ino_set_value(t, oldest, NULL);
}

static const struct blob *value_of_reader(const struct ino *i, int64_t rev)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &i->readers, link)
        if (fh->rev == rev && fh->value)
            return fh->value;
    return NULL;
}

const struct blob *ino_value_at(const struct ino *i, int64_t rev)
{
    const struct blob *found = i->value && i->mod_rev == rev ? i->value : value_of_reader(i, rev);
    const struct ino *old;

    TAILQ_FOREACH (old, &i->retirees, retiree)
        found = found ? found : value_of_reader(old, rev);
    return found;
}

void ino_touch(struct ino_table *t, struct ino *i)
{
    if (!i->in_lru)
        return;
    TAILQ_REMOVE(&t->lru, i, lru);
    TAILQ_INSERT_TAIL(&t->lru, i, lru);
}

void ino_leave_heir(struct ino_table *t, struct ino *i)
{
    struct ino *heir = i->heir;

    if (!heir)
        return;
    TAILQ_REMOVE(&heir->retirees, i, retiree);
    i->heir = NULL;
    ino_release(t, heir);
}

void ino_set_heir(struct ino_table *t, struct ino *i, struct ino *heir)
{
    ino_hold(heir);
    ino_leave_heir(t, i);
    i->heir = heir;
    TAILQ_INSERT_TAIL(&heir->retirees, i, retiree);
}

uint64_t ino_number(const struct view *view, enum ino_kind kind, struct slice key, int64_t create_rev, uint64_t file_id)
{
    /* Several keys can be created by one revision: the key belongs to it. A directory has no creating revision of its own. */
    uint64_t h = hash_bytes(HASH_BASIS, key.data, key.len);
    int64_t birth_rev = create_rev ^ (int64_t)file_id;

    if (!view->shows_tree)
        birth_rev = views - view; /* its files are no store's: what tells them from those is the view. No revision is negative */
    h = hash_bytes(h, &birth_rev, sizeof birth_rev);
    if (view->rev) /* whoever compares two revisions of a file takes one number for one content */
        h = hash_bytes(h, &view->rev, sizeof view->rev);
    h >>= 2;
    h |= (uint64_t)(kind == INO_DIR) << 62;
    return h | (uint64_t)(view != VIEW_PLAIN) << 63;
}

uint64_t ino_stable_number(const struct ino *i)
{
    if (i->id == INO_ROOT)
        return INO_ROOT;
    return ino_number(i->view, i->kind, ino_key(i), i->kind == INO_FILE ? i->create_rev : 0, i->file_id) ^ i->generation;
}

bool ino_is_numbered(const struct ino *i, uint64_t number)
{
    return (number ^ ino_stable_number(i)) <= UINT16_MAX || number == ino_number(i->view, i->kind, ino_key(i), 0, 0);
}
