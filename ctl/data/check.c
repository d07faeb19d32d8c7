/* SPDX-License-Identifier: Apache-2.0 */
/* What a start would find, and what it finds only when somebody reads it. */
#include "ctl/data/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/limits.h"
#include "ctl/client/progress.h"
#include "mvcc/inspect.h"
#include "raftd/datadir/incarnations.h"
#include "raftd/datadir/storage.h"

struct checking {
    struct data_dir dir;
    struct progress progress;
    unsigned damages;
    bool is_own_damaged;  /* what no other member has */
    enum status obstacle; /* ST_OK: all was looked at */
};

static void tell(struct checking *c, const char *part, const char *what, const char *why)
{
    progress_end(&c->progress);
    printf("%-9s %s%s%s\n", part, what, *why ? ": " : "", why);
}

static void tell_damage(struct checking *c, const char *part, const char *why)
{
    tell(c, part, "damaged", why);
    c->damages++;
}

/* Damage, or something else that is in the way: then nobody knows. */
static void tell_fault(struct checking *c, const char *part, enum status st, const struct error *why)
{
    if (st == ST_CORRUPT) {
        tell_damage(c, part, why->text);
        return;
    }
    tell(c, part, "not read", why->text);
    c->obstacle = st;
}

/* Root looks as the user whose member it is: for others it is closed, and so is what is in it. */
static enum status take_owners_place(const char *path, struct error *ret_error)
{
    struct stat st;

    if (geteuid() != 0 || stat(path, &st) < 0 || st.st_uid == 0)
        return ST_OK;
    if (setegid(st.st_gid) < 0 || seteuid(st.st_uid) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot be looked at as user %u, whose it is", path, st.st_uid);
    return ST_OK;
}

/* ---- small files ---- */

static void check_own(struct checking *c, const char *part, enum status st, const struct error *why)
{
    if (st == ST_OK)
        return;
    tell_fault(c, part, st, why);
    c->is_own_damaged |= st == ST_CORRUPT;
}

static void check_small_files(struct checking *c)
{
    static struct met met;
    struct error why;

    check_own(c, "voters", voters_load(&c->dir.voters, c->dir.member_fd, &why), &why);
    check_own(c, "met", met_load(&met, c->dir.member_fd, &why), &why);
}

/* ---- store ---- */

static void on_found(void *arg, bool is_harmless, const char *what)
{
    if (is_harmless)
        tell(arg, "store", "harmless", what);
    else
        tell_damage(arg, "store", what);
}

static void on_read(void *arg, uint64_t done, uint64_t whole)
{
    struct checking *c = arg;

    c->progress.in_percent = false;
    progress_tell(&c->progress, "checking", done, whole);
}

static void on_keys_read(void *arg, uint64_t records, uint64_t whole)
{
    struct checking *c = arg;

    c->progress.in_percent = true;
    progress_tell(&c->progress, "reading keys", records, whole);
}

/* What is in it, and what only the log has; it is closed then: no process opens a segment twice. */
static void describe(struct storage *s, const struct storage_findings *found, char *ret_text, size_t size)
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
        snprintf(ret_text + len, size - (size_t)len, "; what is newer is in the log, in %" PRIu64 " entries",
                 found->last - checkpoint.applied_index);
    mvcc_close(s->store);
    s->store = NULL;
}

/* All its records. What a start finds is told where no file tells it better. */
static void check_store(struct checking *c, struct storage *s, const struct storage_findings *found)
{
    const struct mvcc_inspector inspector = {.found_fn = on_found, .read_fn = on_read, .arg = c};
    char path[STORE_PATH_BYTES], what[200] = "";
    unsigned damages = c->damages;
    struct error why;
    enum status st;

    describe(s, found, what, sizeof what);
    store_dir_name(&s->store_dir, s->store_dir.generation, path);
    st = mvcc_inspect(path, &inspector, &why);
    if (c->damages != damages)
        return;
    if (found->store != ST_OK)
        tell_fault(c, "store", found->store, &found->of_store);
    else if (st != ST_OK)
        tell_fault(c, "store", st, &why);
    else
        tell(c, "store", "whole", what);
}

/* ---- all of it ---- */

static void check_files(struct checking *c)
{
    struct storage s = {.dir = &c->dir,
                        .store_options = {.memtable_bytes = MEMTABLE_BYTES,
                                          .seal_entries = SEAL_ENTRIES_MAX,
                                          .progress_fn = on_keys_read,
                                          .progress_arg = c},
                        .wal_options = {.cluster_id = c->dir.cluster_id, .member_id = c->dir.member_id}};
    struct storage_findings found;
    char what[80] = "";

    storage_look(&s, &found);
    check_store(c, &s, &found);
    if (found.first && found.last >= found.first)
        snprintf(what, sizeof what, "entries %" PRIu64 " to %" PRIu64, found.first, found.last);
    if (found.log == ST_OK)
        tell(c, "log", "whole", what);
    else
        tell_fault(c, "log", found.log, &found.of_log);
}

static const char *way_out(const struct checking *c)
{
    if (c->is_own_damaged)
        return "no other member has that file: put back a copy, or remove this member and add it anew, with an empty directory: raftd(8), "
               "Damage";
    if (c->dir.voters.count >= HEALING_MEMBERS_MIN)
        return "start raftd while the other members run: it sets aside what is damaged, and gets it back from them";
    if (c->dir.voters.count > 1)
        return "only the other member has it: keep the directory, and see raftd(8), Damage";
    return "nobody else has it: keep the directory, and go back to the last backup: raftctl snapshot restore";
}

enum status check_data(const char *path, struct error *ret_error)
{
    static struct checking c;
    struct error why;
    enum status st = take_owners_place(path, ret_error);

    if (st != ST_OK)
        return st;
    st = data_dir_look(&c.dir, path, &why);
    if (st == ST_OK) {
        check_small_files(&c);
        check_files(&c);
    } else if (st == ST_CORRUPT) { /* without it nothing tells whose log it is */
        check_own(&c, "identity", st, &why);
    }
    data_dir_close(&c.dir);
    if (c.damages)
        return error_set(ret_error, ST_CORRUPT, "%s: damaged. The way out: %s", path, way_out(&c));
    if (c.obstacle != ST_OK)
        return error_set(ret_error, c.obstacle, "%s: not all of it could be read", path);
    return st == ST_OK ? ST_OK : error_set(ret_error, st, "%s", why.text);
}
