/* SPDX-License-Identifier: Apache-2.0 */
/* Listing the directories of the view .leases: all leases, the files of one lease, and its attached keys. */
#include "fsd/views/leases.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/mem.h"
#include "common/order.h"
#include "fsd/client/permitted.h"

#define SCAN_PAGE_KEYS 256

struct lease_reading {
    struct lease_op step;
    struct virtual_dir *dir;
};

/* Adds the directory's children among the lease's keys. Sorting makes the duplicates of a subdirectory adjacent. */
static void add_keys(struct fs *fs, struct virtual_dir *d, struct lease_op *s, struct slice prefix)
{
    struct reader r = reader_of(buf_slice(&s->keys));
    char **names = mem_alloc((s->key_count + 1) * sizeof *names);
    size_t count = 0;

    while (reader_left(&r)) {
        uint32_t len = read_le32(&r);
        struct slice key = read_slice(&r, len), rest;
        const uint8_t *slash;
        CLEANUP(buf_fini) struct buf name = {0};
        if (!slice_has_prefix(key, prefix) || !key.len || !key.data[0])
            continue;
        rest = slice_of(key.data + prefix.len, key.len - prefix.len);
        slash = rest.len ? memchr(rest.data, '/', rest.len) : NULL;
        ns_name_of(slash ? slice_of(rest.data, (size_t)(slash - rest.data)) : rest, prefix.len == buf_len(&fs->root), &name);
        buf_append_byte(&name, slash ? '/' : '.'); /* the last byte encodes the type */
        names[count++] = mem_text(buf_text(&name));
    }
    qsort(names, count, sizeof *names, order_texts);
    for (size_t i = 0; i < count; i++) {
        size_t len = strlen(names[i]) - 1;
        if (!i || strcmp(names[i], names[i - 1]) != 0)
            virtual_dir_add(d, names[i][len] == '/' ? S_IFDIR : S_IFREG, slice_of(names[i], len));
    }
    for (size_t i = 0; i < count; i++)
        free(names[i]);
    free(names);
}

static void on_keys(struct op *op)
{
    struct lease_reading *r = op->own;
    struct lease_path path = lease_path_of(op->parent);

    if (path.place == LEASES_KEYS) {
        add_keys(op->fs, r->dir, &r->step, path.rest);
    } else {
        virtual_dir_add(r->dir, S_IFDIR, slice_of_text("keys"));
        for (unsigned i = 0; lease_file_name(i); i++)
            virtual_dir_add(r->dir, S_IFREG, slice_of_text(lease_file_name(i)));
    }
    virtual_dir_reply(op, r->dir);
}

/*
 * The store lists the keys of a lease only for a user who may read all of them. For any other user, the mount scans the readable part of
 * the directory.
 */
static void scan_from(struct op *op, struct slice from);

static void on_scanned(struct op *op, enum status st, struct slice response)
{
    struct lease_op *s = lease_op_of(op);
    const Etcdserverpb__RangeResponse *r = op_range_or_fail(op, st, response);

    if (!r)
        return;
    for (size_t i = 0; i < r->n_kvs; i++)
        if (r->kvs[i]->lease == s->id)
            lease_op_add_key(s, slice_of(r->kvs[i]->key.data, r->kvs[i]->key.len));
    if (r->more && r->n_kvs) {
        buf_clear(&op->key2);
        buf_append(&op->key2, r->kvs[r->n_kvs - 1]->key.data, r->kvs[r->n_kvs - 1]->key.len);
        buf_append_byte(&op->key2, 0);
        scan_from(op, buf_slice(&op->key2));
    } else {
        scan_from(op, buf_slice(&op->end));
    }
}

static void scan_from(struct op *op, struct slice from)
{
    struct range_args a = {.limit = SCAN_PAGE_KEYS, .keys_only = op->fs->store->reports_sizes}; /* etcd omits the lease with the value */

    if (!permitted_next_range(op, lease_path_of(op->parent).rest, from)) {
        on_keys(op);
        return;
    }
    a.key = buf_slice(&op->key);
    a.end = buf_slice(&op->end);
    op_call_range(op, &a, on_scanned);
}

static void scan_directory(struct op *op)
{
    if (op->fs->store->permissions)
        scan_from(op, lease_path_of(op->parent).rest);
    else
        op_fail_status(op, ST_PERMISSION_DENIED);
}

/* Lists named leases by name and the others by ID. The store returns the IDs only if the mount's user may read all their keys. */
static void on_ids(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__LeaseLeasesResponse none = ETCDSERVERPB__LEASE_LEASES_RESPONSE__INIT;
    const Etcdserverpb__LeaseLeasesResponse *r = op_decode(op, st, response, &etcdserverpb__lease_leases_response__descriptor);
    struct lease_reading *l = op->own;
    struct reader named = reader_of(buf_slice(&l->step.keys));

    if (st == ST_PERMISSION_DENIED)
        r = &none;
    if (!r) {
        op_fail(op, lease_response_error(st));
        return;
    }
    while (reader_left(&named)) {
        int64_t id = (int64_t)read_le64(&named);
        uint32_t len = read_le32(&named);
        virtual_dir_add(l->dir, S_IFDIR, read_slice(&named, len));
        for (size_t i = 0; i < r->n_leases; i++)
            if (r->leases[i]->id == id)
                r->leases[i]->id = 0;
    }
    for (size_t i = 0; i < r->n_leases; i++) {
        char text[LEASE_ID_DIGITS + 1];
        snprintf(text, sizeof text, "%016" PRIx64, (uint64_t)r->leases[i]->id);
        if (r->leases[i]->id)
            virtual_dir_add(l->dir, S_IFDIR, slice_of_text(text));
    }
    virtual_dir_reply(op, l->dir);
}

/* Any store user can write a name key. The kernel fails a whole listing that contains an invalid name. */
static bool is_file_name(struct slice name)
{
    if (!name.len || name.len > NAME_BYTES_MAX)
        return false;
    return !memchr(name.data, '/', name.len) && !memchr(name.data, 0, name.len);
}

static void on_names(struct op *op, enum status st, struct slice response)
{
    Etcdserverpb__LeaseLeasesRequest all = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
    struct buf *names = &lease_op_of(op)->keys;
    const Etcdserverpb__RangeResponse *r = op_range_or_fail(op, st, response);

    if (!r)
        return;
    for (size_t i = 0; i < r->n_kvs; i++) {
        size_t len = r->kvs[i]->key.len - LEASE_NAME_BEGIN_BYTES;
        uint8_t *p;
        if (!is_file_name(slice_of(r->kvs[i]->key.data + LEASE_NAME_BEGIN_BYTES, len)))
            continue;
        p = buf_reserve(names, 12 + len);
        put_bytes(put_le32(put_le64(p, (uint64_t)r->kvs[i]->lease), (uint32_t)len), r->kvs[i]->key.data + LEASE_NAME_BEGIN_BYTES, len);
        buf_commit(names, 12 + len);
    }
    op->call.expects_denial = true;
    op_call_message(op, PATH_LEASE_LIST, &all.base, on_ids);
}

void lease_list(struct op *op, struct virtual_dir *d)
{
    struct lease_reading *r = lease_op_begin(op, sizeof *r);
    struct lease_path path = lease_path_of(op->parent);

    *r = (struct lease_reading){.dir = d, .step = {.wants_keys = path.place == LEASES_KEYS, .keys_denied = scan_directory}};
    if (path.place == LEASES_TOP)
        lease_fetch_names(op, on_names);
    else
        lease_find(op, path.name, on_keys);
}
