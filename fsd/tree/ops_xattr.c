/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Extended attributes. user.* attributes are stored (attributes.h). raftfs.* attributes show the key's metadata; they are not listed,
 * so that programs do not copy them with the file.
 */
#include <errno.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fsd/cache/attr_state.h"
#include "fsd/tree/setattr.h"
#include "fsd/tree/tree.h"
#include "fskeys/author.h"

#define USER_PREFIX "user."

static bool is_user_attribute(const char *name)
{
    return strncmp(name, USER_PREFIX, sizeof USER_PREFIX - 1) == 0;
}

/* ---- key metadata ---- */

enum metadata { META_KEY, META_CREATE_REV, META_MOD_REV, META_VERSION, META_LEASE, META_NONE };

static enum metadata find_metadata(const char *name)
{
    static const char *const names[META_NONE] = {"raftfs.key", "raftfs.create_revision", "raftfs.mod_revision", "raftfs.version",
                                                 "raftfs.lease"};
    enum metadata m = META_KEY;

    while (m < META_NONE && strcmp(names[m], name) != 0)
        m++;
    return m;
}

/* Returns false if the inode has no such value. A directory has only META_KEY. */
static bool format_metadata(const struct ino *i, enum metadata m, struct buf *out)
{
    int64_t number = i->version;

    if (m == META_KEY) {
        buf_append_slice(out, ino_key(i));
        return true;
    }
    if (m == META_LEASE) {
        buf_printf(out, "%llx", (unsigned long long)i->lease); /* hexadecimal, as in etcdctl */
        return i->kind == INO_FILE && i->lease != 0;
    }
    if (m == META_CREATE_REV)
        number = i->create_rev;
    else if (m == META_MOD_REV)
        number = i->mod_rev;
    buf_printf(out, "%lld", (long long)number);
    return i->kind == INO_FILE && number > 0;
}

/* ---- reading ---- */

struct xattr_read { /* op->own */
    char *name;
    size_t size; /* of the caller's buffer; 0 requests only the size */
};

static void release_read(struct op *op)
{
    free(((struct xattr_read *)op->own)->name);
}

static void start_read(fuse_req_t req, fuse_ino_t id, const char *name, size_t size, void (*found)(struct op *op, struct ino *i))
{
    struct op *op = op_on_inode(req, id, "getxattr");

    if (!op)
        return;
    *(struct xattr_read *)op_own(op, sizeof(struct xattr_read)) = (struct xattr_read){mem_text(name), size};
    op->on_end = release_read;
    op_find_attributes(op, found);
}

static void reply(struct op *op, struct slice value)
{
    size_t size = ((const struct xattr_read *)op->own)->size;

    if (size && size < value.len) {
        op_fail(op, ERANGE);
        return;
    }
    if (size)
        fuse_reply_buf(op->req, (const char *)value.data, value.len);
    else
        fuse_reply_xattr(op->req, value.len);
    op_end(op);
}

static struct slice message_of(const struct ino *i)
{
    return attr_belong(i) ? blob_slice(i->attributes.bytes) : slice_of(NULL, 0);
}

static void reply_value(struct op *op, struct ino *i)
{
    const char *name = ((const struct xattr_read *)op->own)->name;
    enum metadata m = find_metadata(name);
    CLEANUP(buf_fini) struct buf text = {0};
    struct slice value;

    if (m != META_NONE ? format_metadata(i, m, &text) : attributes_extended(message_of(i), slice_of_text(name), &op->fs->arena, &value))
        reply(op, m != META_NONE ? buf_slice(&text) : value);
    else
        op_fail(op, ENODATA);
}

static void reply_names(struct op *op, struct ino *i)
{
    CLEANUP(buf_fini) struct buf names = {0};

    attributes_list_extended(message_of(i), &op->fs->arena, &names);
    reply(op, buf_slice(&names));
}

/* ---- raftfs.author ---- */

#define AUTHOR_NAME "raftfs.author"

static void request_author(struct op *op);

static void on_author(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__RangeResponse *r = op_range_response(op, &st, response);
    CLEANUP(buf_fini) struct buf text = {0};

    if (!r) {
        op_fail_status(op, st);
    } else if (op_is_behind(op, op->ino->view, r->header)) {
        request_author(op);
    } else if (r->n_kvs && (r->kvs[0]->author || r->kvs[0]->rollback_author)) {
        author_append(&text, r->kvs[0]->author ? r->kvs[0]->author : r->kvs[0]->rollback_author);
        reply(op, buf_slice(&text));
    } else {
        op_fail(op, ENODATA); /* deleted, written by the cluster itself, or the store records no authors */
    }
}

/* The author is not cached: it is rarely read, and would cost memory in each inode. */
static void request_author(struct op *op)
{
    struct range_args a = {.key = ino_key(op->ino),
                           .rev = op->ino->view->rev,
                           .serializable = op_reads_locally(op, op->ino->view),
                           .keys_only = true,
                           .authors = true};

    op_call_range(op, &a, on_author);
}

static void find_author(struct op *op, struct ino *i)
{
    if (i->kind == INO_FILE && i->view->shows_tree && i->linked)
        request_author(op);
    else
        op_fail(op, ENODATA);
}

void fs_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    if (strcmp(name, AUTHOR_NAME) == 0)
        start_read(req, id, name, size, find_author);
    else if (is_user_attribute(name) || find_metadata(name) != META_NONE)
        start_read(req, id, name, size, reply_value);
    else
        fuse_reply_err(req, ENOTSUP);
}

void fs_listxattr(fuse_req_t req, fuse_ino_t id, size_t size)
{
    start_read(req, id, "", size, reply_names);
}

/* ---- setting ---- */

static void set(fuse_req_t req, fuse_ino_t id, const struct attributes_change *c)
{
    struct op *op = op_on_inode(req, id, c->remove ? "removexattr" : "setxattr");
    int error;

    if (!op)
        return;
    error = setattr_prepare(op, c);
    if (error)
        op_fail(op, error);
    else
        setattr_commit(op, op_fail);
}

void fs_setxattr(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags)
{
    if (is_user_attribute(name))
        set(req, id,
            &(struct attributes_change){
                .set = ATTRIBUTE_EXTENDED, .name = slice_of_text(name), .value = slice_of(value, size), .flags = flags});
    else
        fuse_reply_err(req, ENOTSUP);
}

void fs_removexattr(fuse_req_t req, fuse_ino_t id, const char *name)
{
    if (is_user_attribute(name))
        set(req, id, &(struct attributes_change){.set = ATTRIBUTE_EXTENDED, .name = slice_of_text(name), .remove = true});
    else
        fuse_reply_err(req, ENOTSUP);
}
