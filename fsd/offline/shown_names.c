/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/offline/shown_names.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/mem.h"
#include "fskeys/ns.h"

struct shown_name {
    UT_hash_handle hh;
    struct shown shown;
    uint8_t component[]; /* that of a directory ends with '/' */
};

struct shown_dir {
    UT_hash_handle hh;
    struct shown_name *names;
    int64_t listed_rev, attributes_rev;
    struct attributes attributes; /* at attributes_rev, without their message */
    struct buf listed; /* the children at listed_rev: 4 bytes of length, component, ... Only an outage moves them into `names`. */
    uint8_t prefix[];
};

struct shown_claim {
    LIST_ENTRY(shown_claim) link;
    int32_t group;
    int64_t rev;
    size_t key_len;
    uint8_t key[];
};

static void raise_rev(int64_t *rev, int64_t to)
{
    if (to > *rev)
        *rev = to;
}

static struct slice parent_of(struct slice key)
{
    return ns_parent(key, slice_of(key.data, 0));
}

static bool is_full(const struct shown_names *t)
{
    return t->bytes > SHOWN_NAMES_BYTES_MAX;
}

/* ---- entries ---- */

static struct shown_dir *find_dir(const struct shown_names *t, struct slice prefix)
{
    struct shown_dir *d;

    HASH_FIND(hh, t->dirs, prefix.len ? prefix.data : (const uint8_t *)"", prefix.len, d);
    return d;
}

static struct shown_dir *get_dir(struct shown_names *t, struct slice prefix)
{
    struct shown_dir *d = find_dir(t, prefix);

    if (d)
        return d;
    d = mem_zero(sizeof *d + prefix.len);
    put_bytes(d->prefix, prefix.data, prefix.len);
    HASH_ADD_KEYPTR(hh, t->dirs, d->prefix, prefix.len, d);
    t->bytes += sizeof *d + prefix.len;
    return d;
}

static struct shown_name *find_name(const struct shown_dir *d, struct slice component)
{
    struct shown_name *n;

    HASH_FIND(hh, d->names, component.data, component.len, n);
    return n;
}

static void note_child(struct shown_names *t, struct shown_dir *d, struct slice component, struct shown s)
{
    struct shown_name *n = find_name(d, component);

    if (!n) {
        n = mem_zero(sizeof *n + component.len);
        memcpy(n->component, component.data, component.len);
        HASH_ADD_KEYPTR(hh, d->names, n->component, component.len, n);
        t->bytes += sizeof *n + component.len;
    }
    raise_rev(&n->shown.existed_rev, s.existed_rev);
    raise_rev(&n->shown.absent_rev, s.absent_rev);
    raise_rev(&n->shown.changed_rev, s.changed_rev);
}

void shown_names_note(struct shown_names *t, struct slice key, struct shown s)
{
    struct slice prefix = parent_of(key);

    if (key.len && !is_full(t))
        note_child(t, get_dir(t, prefix), slice_behind(key, prefix.len), s);
}

/* ---- listings ---- */

static void drop_listed(struct shown_names *t, struct shown_dir *d)
{
    t->bytes -= buf_len(&d->listed);
    buf_fini(&d->listed);
}

void shown_names_note_listing(struct shown_names *t, struct slice prefix, const struct listing *l)
{
    struct shown_dir *d = is_full(t) ? NULL : get_dir(t, prefix);

    if (!d || l->rev <= d->listed_rev)
        return;
    drop_listed(t, d);
    d->listed_rev = l->rev;
    for (size_t n = 0; n < l->count; n++) {
        const struct child *c = &l->children[n];
        uint8_t len[4];

        if (c->value || c->pending || !(c->component_len || c->dir))
            continue;
        put_le32(len, c->component_len + c->dir);
        buf_append(&d->listed, len, sizeof len);
        buf_append_slice(&d->listed, child_component(l, c));
        buf_append(&d->listed, "/", c->dir);
    }
    t->bytes += buf_len(&d->listed);
}

static struct shown_dir *find_expanded_dir(struct shown_names *t, struct slice prefix)
{
    struct shown_dir *d = find_dir(t, prefix);
    struct reader r;

    if (!d)
        return NULL;
    for (r = reader_of(buf_slice(&d->listed)); reader_left(&r);) {
        uint32_t len = read_le32(&r);
        note_child(t, d, read_slice(&r, len), (struct shown){.existed_rev = d->listed_rev});
    }
    drop_listed(t, d);
    return d;
}

/* A listing shows only the directory of a name that is a key too. */
static bool was_hidden(const struct shown_dir *d, struct slice component)
{
    CLEANUP(buf_fini) struct buf name = {0};
    const struct shown_name *n;

    buf_append_slice(&name, component);
    buf_append_byte(&name, '/');
    n = find_name(d, buf_slice(&name));
    return n && n->shown.existed_rev >= d->listed_rev;
}

static struct shown find_in_parent(struct shown_names *t, struct slice key)
{
    struct slice prefix = parent_of(key), component = slice_behind(key, prefix.len);
    const struct shown_dir *d = find_expanded_dir(t, prefix);
    const struct shown_name *n = d ? find_name(d, component) : NULL;
    struct shown s = n ? n->shown : (struct shown){0};

    if (d && s.existed_rev < d->listed_rev && !was_hidden(d, component))
        raise_rev(&s.absent_rev, d->listed_rev);
    return s;
}

struct shown shown_names_find(struct shown_names *t, struct slice key)
{
    struct shown s;

    if (!t->dirs || !key.len)
        return (struct shown){0};
    s = find_in_parent(t, key);
    for (key = parent_of(key); key.len; key = parent_of(key))
        raise_rev(&s.absent_rev, find_in_parent(t, key).absent_rev);
    return s;
}

void shown_names_visit(struct shown_names *t, struct slice prefix, void (*visit_fn)(void *arg, struct slice key), void *arg)
{
    const struct shown_dir *d = find_expanded_dir(t, prefix);
    CLEANUP(buf_fini) struct buf key = {0};

    for (const struct shown_name *n = d ? d->names : NULL; n; n = n->hh.next) {
        buf_clear(&key);
        buf_append_slice(&key, prefix);
        buf_append(&key, n->component, n->hh.keylen);
        visit_fn(arg, buf_slice(&key));
    }
}

/* ---- attributes of directories ---- */

void shown_names_note_attributes(struct shown_names *t, struct slice prefix, const struct attributes *a, int64_t rev)
{
    struct shown_dir *d = is_full(t) ? find_dir(t, prefix) : get_dir(t, prefix);

    if (!d || rev < d->attributes_rev)
        return;
    d->attributes_rev = rev;
    d->attributes = *a;
    d->attributes.bytes = NULL;
}

const struct attributes *shown_names_find_attributes(const struct shown_names *t, struct slice prefix)
{
    const struct shown_dir *d = find_dir(t, prefix);

    return d && d->attributes_rev ? &d->attributes : NULL;
}

/* ---- claims ---- */

static int64_t *unnamed_claim_rev(struct shown_names *t, int32_t group)
{
    return &t->unnamed_claim_revs[(uint32_t)group % SHOWN_CLAIM_SLOTS];
}

void shown_names_note_claim(struct shown_names *t, struct slice key, int32_t group, int64_t rev)
{
    struct shown_claim *c;

    raise_rev(&t->claim_rev, rev);
    if (is_full(t)) {
        raise_rev(unnamed_claim_rev(t, group), rev);
        return;
    }
    c = mem_zero(sizeof *c + key.len);
    c->group = group;
    c->rev = rev;
    c->key_len = key.len;
    put_bytes(c->key, key.data, key.len);
    LIST_INSERT_HEAD(&t->claims, c, link);
    t->bytes += sizeof *c + key.len;
}

int64_t shown_names_claim_rev(struct shown_names *t, int32_t group)
{
    const struct shown_claim *c;
    int64_t rev = *unnamed_claim_rev(t, group);

    LIST_FOREACH (c, &t->claims, link)
        if (c->group == group && c->rev > rev && shown_names_find(t, slice_of(c->key, c->key_len)).absent_rev <= c->rev)
            rev = c->rev;
    return rev;
}

/* ---- dropping ---- */

static void drop_names(struct shown_names *t, struct shown_dir *d, int64_t rev)
{
    struct shown_name *n, *next;

    HASH_ITER (hh, d->names, n, next) {
        if (n->shown.existed_rev > rev || n->shown.absent_rev > rev)
            continue;
        t->bytes -= sizeof *n + n->hh.keylen;
        HASH_DELETE(hh, d->names, n);
        free(n);
    }
}

static void drop_claims(struct shown_names *t, int64_t rev)
{
    if (t->claim_rev <= rev)
        t->claim_rev = 0;
    for (size_t n = 0; n < SHOWN_CLAIM_SLOTS; n++)
        if (t->unnamed_claim_revs[n] <= rev)
            t->unnamed_claim_revs[n] = 0;
    for (struct shown_claim *c = LIST_FIRST(&t->claims), *later; c; c = later) {
        later = LIST_NEXT(c, link);
        if (c->rev > rev)
            continue;
        t->bytes -= sizeof *c + c->key_len;
        LIST_REMOVE(c, link);
        free(c);
    }
}

void shown_names_drop(struct shown_names *t, int64_t rev)
{
    struct shown_dir *d, *next;

    if (t->claim_rev)
        drop_claims(t, rev);
    HASH_ITER (hh, t->dirs, d, next) {
        drop_names(t, d, rev);
        if (d->attributes_rev <= rev)
            d->attributes_rev = 0;
        if (d->listed_rev > rev)
            continue;
        drop_listed(t, d);
        if (d->names || d->attributes_rev)
            continue;
        t->bytes -= sizeof *d + d->hh.keylen;
        HASH_DELETE(hh, t->dirs, d);
        free(d);
    }
}
