/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/file.h"

#include <stdlib.h>

#include "common/codec.h"
#include "common/invariant.h"
#include "common/mem.h"

static void add_name(struct file_table *t, struct file *f)
{
    if (file_has_name(f))
        HASH_ADD_KEYPTR(by_key, t->named, f->key, f->key_len, f);
}

static void remove_name(struct file_table *t, struct file *f)
{
    if (file_has_name(f))
        HASH_DELETE(by_key, t->named, f);
}

static void copy_key(struct file *f, struct slice key)
{
    uint8_t *bytes = mem_alloc(key.len + 1);

    put_bytes(bytes, key.data, key.len);
    free(f->key);
    f->key = bytes;
    f->key_len = key.len;
}

struct file *file_new(struct file_table *t, struct slice key, enum file_state state, struct file_identity identity, int64_t rev)
{
    struct file *f = mem_zero(sizeof *f);

    *f = (struct file){.refs = 1, .state = state, .identity = identity, .known_rev = rev};
    TAILQ_INIT(&f->handles);
    copy_key(f, key);
    add_name(t, f);
    LIST_INSERT_HEAD(&t->all, f, link);
    return f;
}

void file_ref(struct file *f)
{
    f->refs++;
}

void file_unref(struct file_table *t, struct file *f)
{
    if (!f)
        return;
    INVARIANT(f->refs > 0);
    if (--f->refs)
        return;
    INVARIANT(TAILQ_EMPTY(&f->handles));
    remove_name(t, f);
    LIST_REMOVE(f, link);
    blob_unref(f->own);
    blob_unref(f->coming);
    buf_fini(&f->held);
    buf_fini(&f->attributes);
    free(f->key);
    free(f);
}

struct file *file_find(const struct file_table *t, struct slice key)
{
    const void *bytes = key.len ? (const void *)key.data : ""; /* memcmp(3) takes no NULL, whatever the length */
    struct file *f;

    HASH_FIND(by_key, t->named, bytes, key.len, f);
    return f;
}

bool file_table_has_pending(const struct file_table *t, struct slice prefix)
{
    const struct file *f;

    LIST_FOREACH (f, &t->all, link)
        if (file_is_pending(f) && slice_has_prefix(file_key(f), prefix))
            return true;
    return false;
}

void file_end(struct file_table *t, struct file *f, enum file_state state)
{
    remove_name(t, f);
    f->state = state;
}

void file_set_key(struct file_table *t, struct file *f, struct slice key)
{
    remove_name(t, f);
    copy_key(f, key);
    add_name(t, f);
}

void file_set_stored(struct file_table *t, struct file *f, struct file_identity identity, int64_t rev)
{
    bool had_name = file_has_name(f);

    f->state = FILE_STORED;
    f->identity = identity;
    f->known_rev = rev;
    if (!had_name)
        add_name(t, f);
}
