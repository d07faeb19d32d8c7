/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Extended attributes: user.* are kept (attributes.h), raftfs.* tell what the store says of a key. The latter are not listed, so that whoever
 * copies a file leaves them alone.
 */
#include <errno.h>
#include <stdlib.h>

#include "common/mem.h"
#include "fsd/cache/attr_state.h"
#include "fsd/tree/setattr.h"
#include "fsd/tree/tree.h"
#include "fskeys/author.h"

#define KEPT_PREFIX "user."

static bool is_kept(const char *name)
{
    return strncmp(name, KEPT_PREFIX, sizeof KEPT_PREFIX - 1) == 0;
}

/* ---- what the store says ---- */

static bool tell_key(const struct ino *i, struct buf *out)
{
    buf_append_slice(out, ino_key(i));
    return true;
}

static bool tell_number(int64_t n, struct buf *out)
{
    buf_printf(out, "%lld", (long long)n);
    return n > 0;
}

static bool tell_create_revision(const struct ino *i, struct buf *out)
{
    return tell_number(i->create_rev, out);
}

static bool tell_mod_revision(const struct ino *i, struct buf *out)
{
    return tell_number(i->mod_rev, out);
}

static bool tell_version(const struct ino *i, struct buf *out)
{
    return tell_number(i->version, out);
}

/* As etcdctl prints it. */
static bool tell_lease(const struct ino *i, struct buf *out)
{
    buf_printf(out, "%llx", (unsigned long long)i->lease);
    return i->lease != 0;
}

static const struct told {
    const char *name;
    bool of_files;                                      /* a directory is no key */
    bool (*tell)(const struct ino *i, struct buf *out); /* false: there is nothing to tell */
} told[] = {
    {"raftfs.key", false, tell_key},
    {"raftfs.create_revision", true, tell_create_revision},
    {"raftfs.mod_revision", true, tell_mod_revision},
    {"raftfs.version", true, tell_version},
    {"raftfs.lease", true, tell_lease},
};

static const struct told *find_told(const char *name)
{
    for (size_t i = 0; i < sizeof told / sizeof *told; i++)
        if (strcmp(told[i].name, name) == 0)
            return &told[i];
    return NULL;
}

/* ---- reading ---- */

struct asking { /* op->own */
    char *name;
    size_t size; /* 0: only how much it is */
};

static void release_asking(struct op *op)
{
    free(((struct asking *)op->own)->name);
}

static void begin_asking(fuse_req_t req, fuse_ino_t id, const char *name, size_t size, void (*found)(struct op *op, struct ino *i))
{
    struct op *op = op_on_inode(req, id, "getxattr");

    if (!op)
        return;
    *(struct asking *)op_own(op, sizeof(struct asking)) = (struct asking){mem_text(name), size};
    op->on_end = release_asking;
    op_find_attributes(op, found);
}

static void reply(struct op *op, struct slice value)
{
    size_t size = ((const struct asking *)op->own)->size;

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
    const char *name = ((const struct asking *)op->own)->name;
    const struct told *t = find_told(name);
    struct buf text = {0};
    struct slice value;

    if (t ? (!t->of_files || i->kind == INO_FILE) && t->tell(i, &text)
          : attributes_extended(message_of(i), slice_of_text(name), &op->fs->arena, &value))
        reply(op, t ? buf_slice(&text) : value);
    else
        op_fail(op, ENODATA);
    buf_fini(&text);
}

static void reply_names(struct op *op, struct ino *i)
{
    struct buf names = {0};

    attributes_list_extended(message_of(i), &op->fs->arena, &names);
    reply(op, buf_slice(&names));
    buf_fini(&names);
}

/* ---- who wrote it ---- */

#define AUTHOR_NAME "raftfs.author"

static void ask_author(struct op *op);

static void on_author(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__RangeResponse *r = op_range_answer(op, &st, answer);
    struct buf text = {0};

    if (!r) {
        op_fail_status(op, st);
    } else if (op_is_behind(op, op->ino->view, r->header)) {
        ask_author(op);
    } else if (r->n_kvs && r->kvs[0]->author) {
        author_append(&text, r->kvs[0]->author);
        reply(op, buf_slice(&text));
    } else {
        op_fail(op, ENODATA); /* gone, the cluster's own doing, or of a store that does not know */
    }
    buf_fini(&text);
}

/* Not kept: few ask, and each file would pay for it. */
static void ask_author(struct op *op)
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
        ask_author(op);
    else
        op_fail(op, ENODATA);
}

void fs_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    if (strcmp(name, AUTHOR_NAME) == 0)
        begin_asking(req, id, name, size, find_author);
    else if (is_kept(name) || find_told(name))
        begin_asking(req, id, name, size, reply_value);
    else
        fuse_reply_err(req, ENOTSUP);
}

void fs_listxattr(fuse_req_t req, fuse_ino_t id, size_t size)
{
    begin_asking(req, id, "", size, reply_names);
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
    if (is_kept(name))
        set(req, id,
            &(struct attributes_change){
                .set = ATTRIBUTE_EXTENDED, .name = slice_of_text(name), .value = slice_of(value, size), .flags = flags});
    else
        fuse_reply_err(req, ENOTSUP);
}

void fs_removexattr(fuse_req_t req, fuse_ino_t id, const char *name)
{
    if (is_kept(name))
        set(req, id, &(struct attributes_change){.set = ATTRIBUTE_EXTENDED, .name = slice_of_text(name), .remove = true});
    else
        fuse_reply_err(req, ENOTSUP);
}
