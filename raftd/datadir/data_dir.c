/* SPDX-License-Identifier: Apache-2.0 */
/* Where a member lives, and that it is alone there. */
#include "raftd/datadir/data_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/file.h"
#include "common/rng.h"
#include "raftd/state/members/cluster_version.h"
#include "raftd/datadir/small_file.h"

#define IDENTITY_MAGIC "RFTIDENT"
#define IDENTITY_FORMAT 3
#define IDENTITY_FORMAT_WITHOUT_LEVEL 2
#define IDENTITY_HEADER_BYTES 40
#define IDENTITY_OLD_FORMAT 1 /* without an incarnation */
#define IDENTITY_OLD_HEADER_BYTES 32
#define IDENTITY_BYTES_MAX (64 * 1024)

static enum status dir_error(struct error *ret_error, enum status st, const char *path, const char *what)
{
    return error_set(ret_error, st, "%s: %s: %s", path, what, strerror(errno));
}

static enum status take_lock(struct data_dir *d, int dir_fd, const char *path, int how, struct error *ret_error)
{
    d->lock_fd = openat(dir_fd, "lock", how | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (d->lock_fd < 0 && errno == ENOENT) /* who only looks does not make it */
        return ST_OK;
    if (d->lock_fd < 0)
        return dir_error(ret_error, ST_IO, path, "cannot open the lock file");
    if (flock(d->lock_fd, (how == O_RDONLY ? LOCK_SH : LOCK_EX) | LOCK_NB) < 0) {
        if (errno == EWOULDBLOCK)
            return error_set(ret_error, ST_BUSY, "%s: the data directory is in use by another process; find it with fuser %s/lock", path,
                             path);
        return dir_error(ret_error, ST_IO, path, "cannot lock the data directory");
    }
    return ST_OK;
}

/* ST_NOT_FOUND: nothing stands there whose name begins so. */
static enum status find_entry(const char *path, const char *prefix, struct error *ret_error)
{
    DIR *dir = opendir(path);
    struct dirent *e;
    bool found = false;
    enum status st = ST_NOT_FOUND;

    if (!dir && errno == ENOENT)
        return ST_NOT_FOUND;
    while (dir && !found && (e = file_next(dir)))
        found = e->d_name[0] != '.' && strncmp(e->d_name, prefix, strlen(prefix)) == 0;
    if (found)
        st = ST_OK;
    else if (!dir || errno)
        st = dir_error(ret_error, ST_IO, path, "cannot list the directory");
    if (dir)
        closedir(dir);
    return st;
}

/* Is a file there that says something by that? */
static enum status find_mark(const struct data_dir *d, const char *name, bool *ret_there, struct error *ret_error)
{
    *ret_there = faccessat(d->member_fd, name, F_OK, 0) == 0;
    return *ret_there || errno == ENOENT ? ST_OK : dir_error(ret_error, ST_IO, name, "cannot check whether the file exists");
}

void data_dir_encode_identity(const struct data_dir *d, unsigned level, struct buf *out)
{
    struct members initial = {0};
    struct buf state = {0};
    size_t len;
    uint8_t *p;

    members_copy(&initial, &d->initial);
    initial.level = level;
    members_encode(&initial, &state);
    len = IDENTITY_HEADER_BYTES + buf_len(&state);
    p = buf_reserve(out, len);
    put_bytes(p, IDENTITY_MAGIC, 8);
    put_le64(put_le64(put_le64(p + 16, d->cluster_id), d->member_id), d->incarnation);
    put_bytes(p + IDENTITY_HEADER_BYTES, state.data, buf_len(&state));
    put_le32(put_le32(p + 8, IDENTITY_FORMAT), crc32c(0, p + 16, len - 16));
    buf_commit(out, len);
    buf_fini(&state);
    members_fini(&initial);
}

enum status data_dir_write_identity(int member_fd, struct slice identity, struct error *ret_error)
{
    return small_file_replace(member_fd, "identity", identity.data, identity.len, ret_error);
}

static enum status identity_write(const struct data_dir *d, struct error *ret_error)
{
    struct buf b = {0};
    enum status st;

    data_dir_encode_identity(d, d->initial.level, &b);
    st = data_dir_write_identity(d->member_fd, buf_slice(&b), ret_error);
    buf_fini(&b);
    return st;
}

static enum status refuse_newer(struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "member/identity: the cluster version is too new for raftd %s; start this member with a newer version of raftd",
                     PACKAGE_VERSION);
}

/* The incarnation stays 0 if an older format has none. */
static enum status identity_parse(struct data_dir *d, const uint8_t *data, size_t len, struct error *ret_error)
{
    size_t header = IDENTITY_HEADER_BYTES;
    uint32_t format;

    if (len < IDENTITY_OLD_HEADER_BYTES || memcmp(data, IDENTITY_MAGIC, 8) != 0 ||
        get_le32(data + 12) != crc32c(0, data + 16, len - 16))
        return error_set(ret_error, ST_CORRUPT, "member/identity: corrupt (%zu bytes)", len);
    format = get_le32(data + 8);
    if (format == IDENTITY_OLD_FORMAT)
        header = IDENTITY_OLD_HEADER_BYTES;
    else if (format > IDENTITY_FORMAT)
        return refuse_newer(ret_error);
    else if (format < IDENTITY_FORMAT_WITHOUT_LEVEL || len < header)
        return error_set(ret_error, ST_CORRUPT, "member/identity: corrupt: invalid format %u", format);
    d->cluster_id = get_le64(data + 16);
    d->member_id = get_le64(data + 24);
    if (format != IDENTITY_OLD_FORMAT)
        d->incarnation = get_le64(data + 32);
    if (members_decode(&d->initial, slice_of(data + header, len - header)) != ST_OK)
        return error_set(ret_error, ST_CORRUPT, "member/identity: corrupt: cannot decode the member list");
    return version_is_supported(d->initial.level) ? ST_OK : refuse_newer(ret_error);
}

/* ST_NOT_FOUND if there is none. */
static enum status identity_read(int dir_fd, struct data_dir *d, struct error *ret_error)
{
    static uint8_t data[IDENTITY_BYTES_MAX];
    size_t n;
    enum status st = small_file_read(dir_fd, "identity", data, sizeof data, &n, ret_error);

    return st == ST_OK ? identity_parse(d, data, n, ret_error) : st;
}

enum status data_dir_verify_identity(int member_fd, struct error *ret_error)
{
    struct data_dir *d = mem_zero(sizeof *d);
    enum status st = identity_read(member_fd, d, ret_error);

    members_fini(&d->initial);
    free(d);
    if (st == ST_NOT_FOUND)
        return error_set(ret_error, ST_IO, "member/identity: missing");
    return st == ST_BAD_ARGUMENT ? error_set(ret_error, ST_CORRUPT, "member/identity: corrupt: invalid format") : st;
}

enum status data_dir_begin(struct data_dir *d, uint64_t cluster_id, uint64_t member_id, const struct members *initial,
                           struct error *ret_error)
{
    enum status st = ST_OK;

    d->cluster_id = cluster_id;
    d->member_id = member_id;
    for (unsigned i = 0; st == ST_OK && i < initial->count; i++)
        st = members_add(&d->initial, initial->list[i].id, initial->list[i].name, initial->list[i].peer_urls,
                         initial->list[i].peer_url_count);
    d->initial.level = initial->level > LEVEL_MIN ? initial->level : LEVEL_MIN;
    d->voters = (struct voters){.count = d->initial.conf.voter_count};
    return st == ST_OK ? identity_write(d, ret_error) :
                         error_set(ret_error, st, "member/identity: invalid initial member list; check --initial-cluster");
}

enum status data_dir_check_owner(const struct data_dir *d, uint64_t member_id, struct error *ret_error)
{
    const struct member *is = members_look_up(&d->initial, d->member_id);
    const struct member *wanted = d->member_id == member_id ? NULL : members_look_up(&d->initial, member_id);

    if (!is || !wanted)
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "%s: the data directory belongs to member %s; give member %s its own --data-dir", d->path,
                     is->name, wanted->name);
}

/* Without an identity there is no log, and no store but that of a restore. ST_CORRUPT: there is. */
static enum status judge_new(struct data_dir *d, struct error *ret_error)
{
    enum status st = find_entry(d->wal_path, "", ret_error);

    if (st == ST_NOT_FOUND && !d->has_log && find_mark(d, "restoring", &d->is_half_restored, ret_error) != ST_OK)
        return ST_IO;
    if (st == ST_NOT_FOUND && !d->is_half_restored)
        st = find_entry(d->member_path, "store", ret_error);
    if (st == ST_OK)
        st = error_set(ret_error, ST_CORRUPT, "member/identity: missing, although the directory contains a log or a store");
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static enum status refuse_half_restored(const struct data_dir *d, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "%s: the data directory contains an incomplete restore; run raftctl snapshot restore again, or remove %s to start "
                     "without the backup",
                     d->path, d->member_path);
}

/* Who lives there; is_new: nobody does. */
static enum status identity_find(struct data_dir *d, struct error *ret_error)
{
    enum status st = identity_read(d->member_fd, d, ret_error);

    d->is_new = st == ST_NOT_FOUND;
    if (st != ST_OK && !d->is_new)
        return st;
    if (d->is_new && faccessat(d->member_fd, "snap/db", F_OK, 0) == 0)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: the directory contains etcd data, which raftd cannot open; use another --data-dir, and see "
                         "doc/etcd/migrating.md to copy the keys",
                         d->path);
    return d->is_new ? judge_new(d, ret_error) : ST_OK;
}

static enum status identity_open(struct data_dir *d, uint64_t random_seed, struct error *ret_error)
{
    struct rng rng = {.state = random_seed};
    enum status st = identity_find(d, ret_error);

    if (st == ST_OK && !d->incarnation)
        d->incarnation = rng_next(&rng) | 1; /* data_dir_begin or mark_version stores it */
    return st;
}

/* Its name must outlive a power cut, as all that will stand in it. */
static enum status make_name_durable(int dir_fd, const char *path, struct error *ret_error)
{
    int parent = openat(dir_fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC); /* whatever way it was given: x, /x, x/ */
    enum status st = ST_OK;

    /* Where names may be made but not listed, all of the file system. One that is never written to has nothing to lose. */
    if (parent < 0 ? errno != EACCES || syncfs(dir_fd) < 0 : fsync(parent) < 0 && errno != EINVAL && errno != EROFS)
        st = dir_error(ret_error, ST_IO, path, "cannot sync the parent directory");
    if (parent >= 0)
        close(parent);
    return st;
}

bool data_dir_is_inhabited(const char *path)
{
    char identity[4096];

    return snprintf(identity, sizeof identity, "%s/member/identity", path) < (int)sizeof identity && access(identity, F_OK) == 0;
}

static enum status name_parts(struct data_dir *d, struct error *ret_error)
{
    bool fits = snprintf(d->member_path, sizeof d->member_path, "%s/member", d->path) < (int)sizeof d->member_path &&
                snprintf(d->wal_path, sizeof d->wal_path, "%s/member/wal", d->path) < (int)sizeof d->wal_path;

    return fits ? ST_OK : error_set(ret_error, ST_BAD_ARGUMENT, "the path of the data directory is too long; use a shorter one");
}

/* Follows member/wal if it is a file that holds a path. Anything else is validated when the WAL is opened. */
static enum status find_wal(struct data_dir *d, struct error *ret_error)
{
    char line[sizeof d->wal_path];
    struct stat info;
    size_t len = 0;

    if (fstatat(d->member_fd, "wal", &info, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISREG(info.st_mode))
        return ST_OK;
    if (small_file_read(d->member_fd, "wal", line, sizeof line, &len, ret_error) == ST_IO)
        return ST_IO;
    d->is_wal_outside = len > 1 && line[0] == '/' && line[len - 1] == '\n';
    if (d->is_wal_outside)
        snprintf(d->wal_path, sizeof d->wal_path, "%.*s", (int)len - 1, line);
    return ST_OK;
}

static enum status find_marks(struct data_dir *d, struct error *ret_error)
{
    enum status st = find_mark(d, "begun", &d->has_log, ret_error);

    if (st == ST_OK)
        st = find_wal(d, ret_error);
    if (st == ST_OK)
        st = find_mark(d, "restored", &d->is_restored, ret_error);
    if (st == ST_OK)
        st = find_mark(d, "replica", &d->is_replica, ret_error);
    if (st == ST_OK)
        st = find_mark(d, "repairing", &d->is_repairing, ret_error);
    if (st == ST_OK)
        st = find_mark(d, "reverted", &d->is_reverted, ret_error);
    return st == ST_OK ? find_mark(d, "damaged", &d->has_damage, ret_error) : st;
}

static enum status look_inside(struct data_dir *d, int dir_fd, struct error *ret_error)
{
    enum status st = take_lock(d, dir_fd, d->path, O_RDONLY, ret_error);

    if (st == ST_OK)
        st = name_parts(d, ret_error);
    if (st != ST_OK)
        return st;
    d->member_fd = openat(dir_fd, "member", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (d->member_fd < 0 && errno == ENOENT)
        return error_set(ret_error, ST_NOT_FOUND, "%s: not a raftd data directory; check the path", d->path);
    if (d->member_fd < 0)
        return dir_error(ret_error, ST_IO, d->member_path, "cannot open the directory");
    st = find_marks(d, ret_error);
    if (st == ST_OK)
        st = identity_find(d, ret_error);
    if (st == ST_OK && d->is_half_restored)
        return refuse_half_restored(d, ret_error);
    d->voters = (struct voters){.count = d->initial.conf.voter_count};
    return st == ST_OK && d->is_new ? error_set(ret_error, ST_NOT_FOUND, "%s: not a raftd data directory; check the path", d->path) : st;
}

enum status data_dir_look(struct data_dir *d, const char *path, struct error *ret_error)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    enum status st;

    *d = (struct data_dir){.lock_fd = -1, .member_fd = -1, .path = path};
    if (fd < 0)
        return dir_error(ret_error, ST_IO, path, "cannot open the directory");
    st = look_inside(d, fd, ret_error);
    close(fd);
    return st;
}

enum status data_dir_open_to_restore(struct data_dir *d, const char *path, uint64_t random_seed, struct error *ret_error)
{
    int dir_fd = -1;
    enum status st;

    *d = (struct data_dir){.lock_fd = -1, .member_fd = -1, .path = path};
    st = private_dir_open(path, PRIVATE_DIR_NAMED, &d->privacy, &dir_fd, ret_error);
    if (st == ST_OK)
        st = take_lock(d, dir_fd, path, O_RDWR | O_CREAT, ret_error);
    if (st == ST_OK)
        st = name_parts(d, ret_error);
    if (st == ST_OK)
        st = private_dir_open(d->member_path, PRIVATE_DIR_MEMBER, &d->privacy, &d->member_fd, ret_error);
    if (st == ST_OK)
        st = find_marks(d, ret_error);
    if (st == ST_OK)
        st = identity_open(d, random_seed, ret_error);
    if (st == ST_OK) {
        d->voters = (struct voters){.count = d->initial.conf.voter_count};
        st = voters_load(&d->voters, d->member_fd, ret_error);
    }
    if (st == ST_OK && fsync(dir_fd) < 0)
        st = dir_error(ret_error, ST_IO, path, "cannot sync the directory");
    if (st == ST_OK && d->is_new) /* also if it was there: who made it may have been killed before this */
        st = make_name_durable(dir_fd, path, ret_error);
    if (dir_fd >= 0)
        close(dir_fd);
    if (st != ST_OK)
        data_dir_close(d);
    return st;
}

/* Locks older releases out, before anything is written that they cannot read. */
static enum status mark_version(struct data_dir *d, struct error *ret_error)
{
    if (d->initial.level >= LEVEL_MIN)
        return ST_OK;
    d->initial.level = LEVEL_MIN;
    return d->is_new ? ST_OK : identity_write(d, ret_error);
}

enum status data_dir_open(struct data_dir *d, const char *path, uint64_t random_seed, struct error *ret_error)
{
    enum status st = data_dir_open_to_restore(d, path, random_seed, ret_error);

    if (st != ST_OK)
        return st;
    st = d->is_half_restored ? refuse_half_restored(d, ret_error) : mark_version(d, ret_error);
    if (st != ST_OK)
        data_dir_close(d);
    return st;
}

/* A file that says something by being there. The text is for people: where there is no room for it, the mark counts all the same. */
static enum status make_mark(struct data_dir *d, const char *name, const char *text, struct error *ret_error)
{
    int fd = openat(d->member_fd, name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    bool is_kept = fd >= 0 && write(fd, text, strlen(text)) >= 0 && fsync(fd) == 0;
    enum status st = fd < 0 || fsync(d->member_fd) < 0 ? dir_error(ret_error, ST_IO, name, "cannot create the file") : ST_OK;

    (void)is_kept;
    if (fd >= 0)
        close(fd);
    return st;
}

enum status data_dir_note_restoring(struct data_dir *d, struct error *ret_error)
{
    return make_mark(d, "restoring", "", ret_error);
}

enum status data_dir_begin_restored(struct data_dir *d, uint64_t cluster_id, uint64_t member_id, const struct members *initial,
                                    struct error *ret_error)
{
    enum status st = make_mark(d, "restored", "", ret_error);

    if (st == ST_OK)
        st = data_dir_begin(d, cluster_id, member_id, initial, ret_error);
    if (st == ST_OK) /* where it stays it says nothing, beside an identity or a log */
        unlinkat(d->member_fd, "restoring", 0);
    return st;
}

enum status data_dir_log_begun(struct data_dir *d, struct error *ret_error)
{
    enum status st = d->has_log ? ST_OK : make_mark(d, "begun", "", ret_error);

    d->has_log = st == ST_OK;
    return st;
}

enum status data_dir_note_damage(struct data_dir *d, const char *what, struct error *ret_error)
{
    enum status st = make_mark(d, "damaged", what, ret_error);

    d->has_damage = d->has_damage || st == ST_OK;
    return st;
}

void data_dir_get_damage(const struct data_dir *d, struct error *ret_what)
{
    int fd = openat(d->member_fd, "damaged", O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, ret_what->text, sizeof ret_what->text - 1);

    if (fd >= 0)
        close(fd);
    if (n <= 0) {
        error_set(ret_what, ST_CORRUPT, "member/damaged does not name the record");
        return;
    }
    for (ssize_t i = 0; i < n; i++)
        if ((unsigned char)ret_what->text[i] < ' ')
            ret_what->text[i] = ' ';
    ret_what->text[n] = 0;
}

static enum status remove_mark(struct data_dir *d, const char *name, struct error *ret_error)
{
    if ((unlinkat(d->member_fd, name, 0) < 0 && errno != ENOENT) || fsync(d->member_fd) < 0)
        return dir_error(ret_error, ST_IO, name, "cannot remove the file");
    return ST_OK;
}

enum status data_dir_forget_damage(struct data_dir *d, struct error *ret_error)
{
    enum status st = d->has_damage ? remove_mark(d, "damaged", ret_error) : ST_OK;

    if (st == ST_OK)
        d->has_damage = false;
    return st;
}

static enum status set_mark(struct data_dir *d, const char *name, bool is_set, bool *ret_is_set, struct error *ret_error)
{
    enum status st = is_set ? make_mark(d, name, "", ret_error) : remove_mark(d, name, ret_error);

    if (st == ST_OK)
        *ret_is_set = is_set;
    return st;
}

enum status data_dir_set_replica(struct data_dir *d, bool is_replica, struct error *ret_error)
{
    return set_mark(d, "replica", is_replica, &d->is_replica, ret_error);
}

enum status data_dir_set_repairing(struct data_dir *d, bool is_repairing, struct error *ret_error)
{
    return set_mark(d, "repairing", is_repairing, &d->is_repairing, ret_error);
}

enum status data_dir_set_reverted(struct data_dir *d, bool is_reverted, struct error *ret_error)
{
    return set_mark(d, "reverted", is_reverted, &d->is_reverted, ret_error);
}

void data_dir_close(struct data_dir *d)
{
    if (d->has_wal_fd)
        close(d->wal_fd);
    d->has_wal_fd = false;
    if (d->member_fd >= 0)
        close(d->member_fd);
    d->member_fd = -1;
    if (d->lock_fd >= 0)
        close(d->lock_fd);
    d->lock_fd = -1;
    members_fini(&d->initial);
}
