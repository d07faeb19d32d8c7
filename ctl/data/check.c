/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the corruption that raftd would find at startup, and also that which it would find only on reading a record. */
#include "ctl/data/check.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/progress.h"
#include "ctl/data/check_keys.h"
#include "ctl/data/stopped_member.h"
#include "mvcc/segment/inspect.h"
#include "raftd/datadir/incarnations.h"
#include "raftd/datadir/storage.h"

struct checker {
    struct data_dir dir;
    struct progress progress;
    unsigned corruption_count;
    bool is_irreplaceable;   /* in a file that no other member can replace */
    enum status read_status; /* why a part could not be read; ST_OK if all were */
};

/* Scripts match on `part` and `what`, so these words stay as they were released. */
static void report(struct checker *c, const char *part, const char *what, const char *why)
{
    progress_end(&c->progress);
    printf("%-9s %s%s%s\n", part, what, *why ? ": " : "", why);
}

static void report_corruption(struct checker *c, const char *part, const char *why)
{
    report(c, part, "damaged", why);
    c->corruption_count++;
}

/* Reports corruption, or another error that leaves the state of the part unknown. */
static void report_error(struct checker *c, const char *part, enum status st, const struct error *why)
{
    if (st == ST_CORRUPT) {
        report_corruption(c, part, why->text);
        return;
    }
    report(c, part, "not read", why->text);
    c->read_status = st;
}

/* ---- small files ---- */

static void check_local_file(struct checker *c, const char *part, enum status st, const struct error *why)
{
    if (st == ST_OK)
        return;
    report_error(c, part, st, why);
    c->is_irreplaceable |= st == ST_CORRUPT;
}

static void check_small_files(struct checker *c)
{
    static struct met met;
    struct error why;

    check_local_file(c, "voters", voters_load(&c->dir.voters, c->dir.member_fd, &why), &why);
    check_local_file(c, "met", met_load(&met, c->dir.member_fd, &why), &why);
    if (c->dir.is_reverted)
        report(c, "member", "reverted", "the file member/reverted keeps raftd from starting");
}

/* ---- store ---- */

static void on_found(void *arg, bool is_harmless, const char *what)
{
    if (is_harmless)
        report(arg, "store", "harmless", what);
    else
        report_corruption(arg, "store", what);
}

static void on_read(void *arg, uint64_t done, uint64_t total)
{
    struct checker *c = arg;

    c->progress.in_percent = false;
    progress_update(&c->progress, "checking", done, total);
}

/* Summarizes the store and the log entries that it lacks. Then closes the store, because a process cannot open a segment twice. */
static void summarize_store(struct storage *s, const struct storage_findings *found, char *ret_text, size_t size)
{
    struct mvcc_checkpoint checkpoint;
    struct mvcc_stats stats;
    int len;

    if (!s->store)
        return;
    mvcc_get_stats(s->store, &stats);
    len = snprintf(ret_text, size, "revision %" PRId64 ", %" PRId64 " keys, %" PRIu64 " MiB in %u files", mvcc_revision(s->store),
                   stats.keys, stats.disk_bytes >> 20, stats.segments);
    mvcc_get_checkpoint(s->store, &checkpoint);
    if (found->last > checkpoint.applied_index)
        snprintf(ret_text + len, size - (size_t)len, "; %" PRIu64 " newer entries are only in the log",
                 found->last - checkpoint.applied_index);
    mvcc_close(s->store);
    s->store = NULL;
}

/* Verifies every record. An error from opening the store is reported only if no file yields a more specific one. */
static void check_store(struct checker *c, struct storage *s, const struct storage_findings *found)
{
    const struct mvcc_inspector inspector = {.found_fn = on_found, .read_fn = on_read, .arg = c};
    char path[STORE_PATH_BYTES], what[200] = "";
    unsigned corruption_count = c->corruption_count;
    struct error why;
    enum status st;

    summarize_store(s, found, what, sizeof what);
    store_dir_name(&s->store_dir, s->store_dir.generation, path);
    st = mvcc_inspect(path, &inspector, &why);
    if (c->corruption_count != corruption_count)
        return;
    if (found->store != ST_OK)
        report_error(c, "store", found->store, &found->of_store);
    else if (st != ST_OK)
        report_error(c, "store", st, &why);
    else
        report(c, "store", "whole", what);
}

/* ---- the whole directory ---- */

static void check_files(struct checker *c)
{
    struct storage s;
    struct storage_findings found;
    char what[80] = "";

    stopped_member_look(&c->dir, &c->progress, &s, &found);
    progress_end(&c->progress);
    if (found.store == ST_OK && found.log == ST_OK)
        check_keys(&s, &found);
    storage_findings_fini(&found);
    check_store(c, &s, &found);
    if (found.first && found.last >= found.first)
        snprintf(what, sizeof what, "entries %" PRIu64 " to %" PRIu64, found.first, found.last);
    if (found.log == ST_OK)
        report(c, "log", "whole", what);
    else
        report_error(c, "log", found.log, &found.of_log);
}

static const char *recovery_advice(const struct checker *c)
{
    if (c->is_irreplaceable)
        return "restore the corrupt file from a copy (other members do not have it). If the others have a quorum, you can instead remove "
               "this member and add it again; otherwise keep this directory, and see \"Corruption\" in doc/guide/backup.md";
    if (c->dir.is_reverted)
        return "keep this directory, and run raftctl member replace; without a quorum, see \"Lost quorum\" in doc/guide/backup.md";
    if (c->dir.voters.count >= HEALING_MEMBERS_MIN)
        return "start raftd while the other members are running; it quarantines the corrupt files and fetches the data from the leader";
    if (c->dir.voters.count > 1)
        return "keep this directory, restart the other member with --force-new-cluster, and add this member again with an empty data "
               "directory (a cluster of two cannot repair itself)";
    return "keep this directory, and restore the latest backup with raftctl snapshot restore (no other member has the data)";
}

enum status check_data(const char *path, struct error *ret_error)
{
    static struct checker c;
    struct error why;
    struct user_ids before;
    enum status st;

    RETURN_IF_ERROR(stopped_member_become_owner(path, &before, ret_error));
    st = data_dir_look(&c.dir, path, &why);
    if (st == ST_OK) {
        check_small_files(&c);
        check_files(&c);
    } else if (st == ST_CORRUPT) { /* without the identity, the log cannot be matched to a member */
        check_local_file(&c, "identity", st, &why);
    }
    data_dir_close(&c.dir);
    stopped_member_restore_user(&before);
    if (c.corruption_count)
        return error_set(ret_error, ST_CORRUPT, "%s: the data directory is corrupt. To recover, %s", path, recovery_advice(&c));
    if (c.read_status != ST_OK)
        return error_set(ret_error, c.read_status,
                         "%s: the check is incomplete because some files are unreadable; fix the errors above and run it again", path);
    if (c.dir.is_reverted)
        return error_set(ret_error, ST_OTHER_INCARNATION, "%s: " STORAGE_REVERTED_TEXT, path);
    return st == ST_OK ? ST_OK : error_set(ret_error, st, "%s", why.text);
}
