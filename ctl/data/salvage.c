/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/data/salvage.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/file.h"
#include "common/progress.h"
#include "ctl/data/output_file.h"
#include "ctl/data/stopped_member.h"
#include "net/tls/digest.h"
#include "raftd/datadir/replay.h"
#include "raftd/node/snapshot/backup.h"

#define USE_ANOTHER "use the directory of another member"

/* What the child process leaves for its parent, in shared memory. */
struct child_report {
    struct replay_position position;
    enum status status;
    struct error error;
    mvcc_rev revision;
};

struct salvage {
    const char *path;
    raft_index index; /* of the first entry that is left out */
    raft_term term;
    struct data_dir dir;
    struct progress progress;
    struct output_file file;
    struct digest *sum;
    uint64_t bytes; /* written so far */
    mvcc_rev revision;
    struct child_report *report;
};

/* ---- writing ---- */

/* Writes the bytes and empties the buffer. */
static enum status flush(struct salvage *s, struct buf *out, struct error *ret_error)
{
    struct slice bytes = buf_slice(out);

    if (!file_write_all(s->file.fd, bytes.data, bytes.len))
        return output_file_fail(&s->file, errno, ret_error);
    digest_add(s->sum, bytes);
    s->bytes += bytes.len;
    s->progress.in_percent = false;
    progress_update(&s->progress, "saving", s->bytes, 0);
    buf_clear(out);
    return ST_OK;
}

static enum status write_records(struct salvage *s, struct mvcc *store, struct buf *out, struct error *ret_error)
{
    struct mvcc_position at = mvcc_export_begin(store, 1);

    while (at.main <= s->revision) {
        enum status st = backup_append_records(store, &at, s->revision, out);

        if (st == ST_CORRUPT || st == ST_IO)
            return error_set(ret_error, st, "%s: cannot read a record of the store: %s; " USE_ANOTHER, s->path, status_text(st));
        if (st != ST_OK)
            return error_set(ret_error, st, "%s: %s", s->path, backup_explain(st));
        RETURN_IF_ERROR(flush(s, out, ret_error));
    }
    return ST_OK;
}

static enum status write_trailer(struct salvage *s, struct buf *out, struct error *ret_error)
{
    static const uint8_t padding[BACKUP_BLOCK_BYTES];
    uint8_t digest[DIGEST_SHA256_BYTES];

    buf_append(out, padding, (sizeof padding - s->bytes % sizeof padding) % sizeof padding);
    RETURN_IF_ERROR(flush(s, out, ret_error));
    digest_end(s->sum, digest);
    return file_write_all(s->file.fd, digest, sizeof digest) ? ST_OK : output_file_fail(&s->file, errno, ret_error);
}

static enum status write_backup(struct salvage *s, const struct state *state, struct error *ret_error)
{
    CLEANUP(backup_tail_fini) struct backup_tail tail = {0};
    CLEANUP(buf_fini) struct buf out = {0};

    s->revision = mvcc_revision(state->store);
    buf_append(&out, BACKUP_MAGIC, BACKUP_MAGIC_BYTES);
    RETURN_IF_ERROR(write_records(s, state->store, &out, ret_error));
    backup_tail_init(&tail, state, s->dir.cluster_id, REPLAY_CLOCK_NS);
    for (bool is_last = false; !is_last;) {
        is_last = backup_tail_append(&tail, &out);
        RETURN_IF_ERROR(flush(s, &out, ret_error));
    }
    return write_trailer(s, &out, ret_error);
}

/* ---- reading the directory ---- */

/*
 * A member has begun to apply the entry, so it is committed. Any log that has its index and term has the same entries before it (Raft,
 * section 5.3), whatever that member knew about their commitment. A majority of the voters has such a log.
 */
static enum status check_entry(const struct salvage *s, const struct mvcc *store, const struct storage_findings *log,
                               struct error *ret_error)
{
    const struct raft_entry *e = replay_entry(log, s->index);

    if (mvcc_applied_index(store) >= s->index)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: this member has applied entry %" PRIu64 ", and its store ends at entry %" PRIu64
                         "; check --index, or " USE_ANOTHER,
                         s->path, s->index, mvcc_applied_index(store));
    if (!e)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: the log ends at entry %" PRIu64 ", so it may lack acknowledged writes; check --index, or " USE_ANOTHER,
                         s->path, log->last > mvcc_applied_index(store) ? log->last : mvcc_applied_index(store));
    if (e->term != s->term)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: entry %" PRIu64 " has term %" PRIu64 " in this log, which may thus have uncommitted writes; check --term, "
                         "or " USE_ANOTHER,
                         s->path, s->index, e->term);
    return ST_OK;
}

static enum status replay_and_write(struct salvage *s, const struct storage *storage, const struct storage_findings *log,
                                    struct error *ret_error)
{
    CLEANUP(state_fini) struct state state = {0};
    struct error why;
    enum status st = replay_log(storage, log, s->index - 1, &s->report->position, &state, &why);

    if (st != ST_OK)
        return error_set(ret_error, st, "%s: %s; %s", s->path, why.text, st == ST_BAD_ARGUMENT ? "upgrade raftctl" : USE_ANOTHER);
    s->sum = digest_new_sha256();
    st = write_backup(s, &state, ret_error);
    digest_free(s->sum);
    return st;
}

static void close_store(struct storage *storage)
{
    mvcc_close(storage->store);
}

static enum status salvage_files(struct salvage *s, struct error *ret_error)
{
    CLEANUP(close_store) struct storage storage = {0};
    CLEANUP(storage_findings_fini) struct storage_findings found = {0};

    stopped_member_look(&s->dir, &s->progress, &storage, &found);
    if (found.store != ST_OK)
        return error_set(ret_error, found.store, "%s; " USE_ANOTHER, found.of_store.text);
    if (found.log != ST_OK)
        return error_set(ret_error, found.log, "%s; " USE_ANOTHER, found.of_log.text);
    RETURN_IF_ERROR(check_entry(s, storage.store, &found, ret_error));
    return replay_and_write(s, &storage, &found, ret_error);
}

/* Only the directory is read as its owner. The backup belongs to the user who runs the command. */
static enum status salvage_as_owner(struct salvage *s, struct error *ret_error)
{
    CLEANUP(stopped_member_restore_user) struct user_ids before = {geteuid(), getegid()};
    enum status st;

    RETURN_IF_ERROR(stopped_member_become_owner(s->path, &before, ret_error));
    st = data_dir_look(&s->dir, s->path, ret_error);
    if (st == ST_OK)
        st = salvage_files(s, ret_error);
    data_dir_close(&s->dir);
    progress_end(&s->progress);
    return st;
}

/* ---- the child process ---- */

static enum status explain_crash(const struct salvage *s, int wait_status, struct error *ret_error)
{
    const struct replay_position *at = &s->report->position;
    const char *how = WIFSIGNALED(wait_status) ? strsignal(WTERMSIG(wait_status)) : "Exited";

    if (!at->index)
        return error_set(ret_error, ST_IO, "%s: raftctl crashed or ran out of memory (%s); add memory, or " USE_ANOTHER, s->path, how);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "%s: applying entry %" PRIu64 " crashed or ran out of memory (%s); if no member got past this entry, run the command "
                     "again with --index %" PRIu64 " --term %" PRIu64,
                     s->path, at->index, how, at->index, at->term);
}

/* An entry that crashes raftd crashes this program too. The parent survives, to name that entry and to remove the partial file. */
static enum status salvage_in_child(struct salvage *s, struct error *ret_error)
{
    int wait_status = 0;
    pid_t child = fork();

    if (child < 0)
        return error_set(ret_error, ST_IO, "cannot start a process: %s", strerror(errno));
    if (!child) {
        s->report->status = salvage_as_owner(s, &s->report->error);
        s->report->revision = s->revision;
        _exit(0);
    }
    while (waitpid(child, &wait_status, 0) < 0 && errno == EINTR)
        continue;
    if (wait_status)
        return explain_crash(s, wait_status, ret_error);
    if (s->report->status != ST_OK)
        *ret_error = s->report->error;
    s->revision = s->report->revision;
    return s->report->status;
}

/* The caller closes s->file. */
static enum status salvage_to(struct salvage *s, const char *path, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf shown = {0};

    RETURN_IF_ERROR(output_file_open(&s->file, path, ret_error));
    RETURN_IF_ERROR(salvage_in_child(s, ret_error));
    RETURN_IF_ERROR(output_file_verify_backup(&s->file, ret_error));
    RETURN_IF_ERROR(output_file_commit(&s->file, ret_error));
    escape_name(slice_of_text(path), &shown);
    printf("%s: saved at revision %" PRId64 ", with all writes before entry %" PRIu64 "\n", buf_text(&shown), s->revision, s->index);
    return ST_OK;
}

enum status backup_salvage(const char *dir, uint64_t index, uint64_t term, const char *path, struct error *ret_error)
{
    struct salvage s = {.path = dir, .index = index, .term = term};
    enum status st;

    RETURN_IF_ERROR(output_file_validate(path, ret_error));
    s.report = mmap(NULL, sizeof *s.report, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (s.report == MAP_FAILED)
        return error_set(ret_error, ST_IO, "cannot allocate memory: %s", strerror(errno));
    st = salvage_to(&s, path, ret_error);
    output_file_close(&s.file);
    munmap(s.report, sizeof *s.report);
    return st;
}
