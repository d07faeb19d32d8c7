/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/disk/rights.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <stdio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/cleanup.h"
#include "net/tls/digest.h"

#define DIGEST_IS_KNOWN 2u
#define LINK_BYTES (PATH_MAX + sizeof "/proc/self/fd/2147483647/")

enum attribute { ACCESS_ACL, DEFAULT_ACL, NFS4_ACL, SELINUX_LABEL, SMACK_LABEL, ATTRIBUTE_COUNT };

static const char *const names[ATTRIBUTE_COUNT] = {"system.posix_acl_access", "system.posix_acl_default", "system.nfs4_acl",
                                                   "security.selinux", "security.SMACK64"};

struct rights {
    int fd; /* the entry itself, or -1 to use `path` */
    char path[LINK_BYTES];
    struct buf values[ATTRIBUTE_COUNT]; /* empty: the entry lacks it */
};

static ssize_t list_attributes(const struct rights *r, char *list, size_t size)
{
    return r->fd < 0 ? llistxattr(r->path, list, size) : flistxattr(r->fd, list, size);
}

static ssize_t get_attribute(const struct rights *r, const char *name, char *value, size_t size)
{
    return r->fd < 0 ? lgetxattr(r->path, name, value, size) : fgetxattr(r->fd, name, value, size);
}

/* An empty value removes the attribute. */
static int set_attribute(const struct rights *r, const char *name, struct slice value)
{
    if (r->fd < 0)
        return value.len ? lsetxattr(r->path, name, value.data, value.len, 0) : lremovexattr(r->path, name);
    return value.len ? fsetxattr(r->fd, name, value.data, value.len, 0) : fremovexattr(r->fd, name);
}

/* The calls for extended attributes take a directory descriptor only since Linux 6.13. Call rights_fini even after a failure. */
static bool rights_read(struct rights *r, struct place p)
{
    static char list[XATTR_LIST_MAX], value[XATTR_SIZE_MAX]; /* not on the stack of a recursive walk */
    ssize_t list_len;

    memset(r->values, 0, sizeof r->values);
    r->fd = *p.name ? -1 : p.dir_fd;
    if (p.dir_fd == AT_FDCWD)
        snprintf(r->path, sizeof r->path, "%s", p.name);
    else
        snprintf(r->path, sizeof r->path, "/proc/self/fd/%d/%s", p.dir_fd, p.name);
    list_len = list_attributes(r, NULL, 0);
    if (list_len > 0)
        list_len = list_attributes(r, list, sizeof list);
    for (ssize_t at = 0; at < list_len; at += (ssize_t)strlen(list + at) + 1)
        for (size_t i = 0; i < ATTRIBUTE_COUNT; i++) {
            ssize_t len = strcmp(list + at, names[i]) == 0 ? get_attribute(r, names[i], value, sizeof value) : 0;
            if (len < 0 && errno != ENODATA && errno != ENOTSUP)
                return false;
            if (len > 0)
                buf_append(&r->values[i], value, (size_t)len);
        }
    return list_len >= 0 || errno == ENOTSUP;
}

static void rights_fini(struct rights *r)
{
    int error = errno;

    for (size_t i = 0; i < ATTRIBUTE_COUNT; i++)
        buf_fini(&r->values[i]);
    errno = error;
}

uint64_t rights_digest(struct place p)
{
    CLEANUP(rights_fini) struct rights r = {0};
    uint64_t digest = 0;

    if (!rights_read(&r, p))
        return 0;
    for (size_t i = 0; i < ATTRIBUTE_COUNT; i++) {
        uint8_t sha256[DIGEST_SHA256_BYTES];
        uint64_t part;
        if (!buf_len(&r.values[i]))
            continue;
        digest_sha256(buf_slice(&r.values[i]), sha256);
        memcpy(&part, sha256 + i, sizeof part);
        digest ^= part;
    }
    return (digest & ~(uint64_t)RIGHTS_HAS_ACL) | DIGEST_IS_KNOWN | (buf_len(&r.values[ACCESS_ACL]) ? RIGHTS_HAS_ACL : 0);
}

/* Copies as many as it can. */
static bool copy_attributes(struct place from, struct place to, enum attribute first)
{
    CLEANUP(rights_fini) struct rights source = {0}, target = {0};
    int error = 0;

    if (!rights_read(&source, from) || !rights_read(&target, to))
        return false;
    for (size_t i = first; i < ATTRIBUTE_COUNT; i++) {
        struct slice value = buf_slice(&source.values[i]);
        if (slice_equal(value, buf_slice(&target.values[i])) || (!value.len && i > DEFAULT_ACL)) /* the others cannot be removed */
            continue;
        if (set_attribute(&target, names[i], value) < 0)
            error = errno;
    }
    errno = error;
    return !error;
}

bool rights_copy(struct place from, struct place to)
{
    return copy_attributes(from, to, ACCESS_ACL);
}

bool rights_copy_inherited(struct place from, struct place to)
{
    return copy_attributes(from, to, DEFAULT_ACL);
}

/* The mask limits the owning group too, so that group loses in its own entry what the mask keeps beyond `mode`. */
bool rights_chmod(struct place p, mode_t mode, mode_t *revoked)
{
    CLEANUP(rights_fini) struct rights r = {0};
    struct buf *acl = &r.values[ACCESS_ACL];
    struct stat s;
    mode_t kept = 0, returned = *revoked & mode;

    if (rights_read(&r, p) && buf_len(acl) && fstatat(p.dir_fd, p.name, &s, AT_SYMLINK_NOFOLLOW) == 0)
        kept = s.st_mode & S_IRWXG & (mode >> 3) & ~mode;
    *revoked &= ~returned;
    if (kept || (returned && buf_len(acl))) {
        struct posix_acl_xattr_entry entry;
        for (size_t at = acl->start + sizeof(struct posix_acl_xattr_header); at + sizeof entry <= acl->end; at += sizeof entry) {
            memcpy(&entry, acl->data + at, sizeof entry);
            if (le16toh(entry.e_tag) == ACL_GROUP_OBJ) {
                mode_t bits = (mode_t)le16toh(entry.e_perm) << 3;
                *revoked |= bits & kept;
                entry.e_perm = htole16((uint16_t)(((bits & ~kept) | returned) >> 3));
            }
            memcpy(acl->data + at, &entry, sizeof entry);
        }
        if (set_attribute(&r, names[ACCESS_ACL], buf_slice(acl)) < 0)
            return false;
    }
    return fchmodat(p.dir_fd, p.name, (mode | kept) & ALLPERMS, 0) == 0;
}

bool rights_keep_set_gid(gid_t gid)
{
    return !geteuid() || gid == getegid() || group_member(gid);
}

bool rights_are_handed_over(const struct stat *s)
{
    const mode_t bits = S_ISGID | S_IRWXG;

    return S_ISDIR(s->st_mode) && (s->st_mode & bits) == bits && geteuid() && s->st_uid != geteuid() && rights_keep_set_gid(s->st_gid);
}

bool rights_chown(struct place p, uid_t uid, gid_t gid)
{
    int error;

    if (fchownat(p.dir_fd, p.name, uid, gid, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) == 0)
        return true;
    error = errno;
    (void)!fchownat(p.dir_fd, p.name, (uid_t)-1, gid, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH);
    errno = error;
    return false;
}

/* EINVAL: a user namespace lacks the ID. ENOENT: /proc is not mounted. */
bool rights_are_refused(void)
{
    return errno == EPERM || errno == EACCES || errno == EINVAL || errno == ENOTSUP || errno == ENOENT || errno == ENAMETOOLONG;
}

bool rights_clone(struct place from, struct place to)
{
    struct stat s;

    if (fstatat(from.dir_fd, from.name, &s, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) < 0)
        return false;
    if (!rights_chown(to, s.st_uid, s.st_gid) && !rights_are_refused())
        return false;
    if (!rights_copy(from, to) && !rights_are_refused())
        return false;
    if (S_ISLNK(s.st_mode))
        return true;
    if (!*to.name)
        return fchmod(to.dir_fd, s.st_mode & ALLPERMS) == 0;
    return fchmodat(to.dir_fd, to.name, s.st_mode & ALLPERMS, AT_SYMLINK_NOFOLLOW) == 0;
}

void rights_drop_default(int fd)
{
    if (fgetxattr(fd, names[DEFAULT_ACL], NULL, 0) > 0)
        fremovexattr(fd, names[DEFAULT_ACL]);
}
