/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/data/check_keys.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/limits.h"
#include "mvcc/record/record.h"
#include "mvcc/transfer.h"
#include "proto/reserved.h"
#include "raftd/datadir/replay.h"

#define LINES_MAX 100u
#define KEY_BYTES_SHOWN 200u
#define BATCH_BYTES (1u << 20)
#define BATCH_RECORDS 1024u

struct key_checker {
    struct mvcc *store;
    struct buf text;
    uint64_t count;
};

/* Returns false if there are too many lines. Otherwise the caller completes the line. */
static bool begin_line(struct key_checker *c, const char *what, struct slice key)
{
    if (++c->count > LINES_MAX)
        return false;
    buf_clear(&c->text);
    escape_name(slice_of(key.data, key.len < KEY_BYTES_SHOWN ? key.len : KEY_BYTES_SHOWN), &c->text);
    printf("key       %s: %s%s: ", what, buf_text(&c->text), key.len > KEY_BYTES_SHOWN ? "..." : "");
    return true;
}

static bool is_current(const struct key_checker *c, const struct mvcc_kv *kv)
{
    mvcc_rev create_rev, mod_rev;

    return mvcc_revisions(c->store, kv->key, &create_rev, &mod_rev) && mod_rev == kv->mod_rev;
}

/* An old version counts for the size, because snapshots and backups contain it until it is compacted. */
static void check_record(struct key_checker *c, const struct mvcc_kv *kv)
{
    const struct key_family *family = family_of(kv->key);
    uint64_t bytes = kv->key.len + kv->value_len;

    if (bytes > RECORD_BYTES_MAX && begin_line(c, "oversized", kv->key))
        printf("key and value have %" PRIu64 " bytes at revision %" PRId64 ", which can break snapshots and backups; %s\n", bytes,
               kv->mod_rev, is_current(c, kv) ? "delete or rename the key, write another one, and compact" : "compact a later revision");
    if (family && !family_parse(family, kv->key, &c->text) && is_current(c, kv) && begin_line(c, "malformed", kv->key))
        printf("its prefix is reserved for %s; delete the key\n", family->name);
}

static enum status check_records(struct key_checker *c)
{
    struct mvcc_position at = mvcc_export_begin(c->store, 1);
    CLEANUP(buf_fini) struct buf records = {0};

    while (at.main <= mvcc_revision(c->store)) {
        enum status st;

        buf_clear(&records);
        st = mvcc_export(c->store, &at, mvcc_revision(c->store), BATCH_BYTES, BATCH_RECORDS, &records);
        for (struct slice rest = buf_slice(&records); rest.len; rest = slice_behind(rest, record_len(rest.data))) {
            struct mvcc_kv kv;
            uint32_t flags;
            int64_t sub;

            record_decode(rest.data, &kv, &sub, &flags);
            check_record(c, &kv);
        }
        RETURN_IF_ERROR(st); /* the records before a failure are checked too */
    }
    return ST_OK;
}

/* A record that cannot be read ends the search. The check of the store reports it. */
static void replay_and_check(const struct storage *s, const struct storage_findings *log)
{
    struct key_checker c = {.store = s->store};
    struct state state;
    struct error ignored;

    if (replay_log(s, log, log->last, &(struct replay_position){0}, &state, &ignored) == ST_OK && check_records(&c) == ST_OK &&
        c.count > LINES_MAX)
        printf("key       %" PRIu64 " more are not shown\n", c.count - LINES_MAX);
    state_fini(&state);
    buf_fini(&c.text);
}

/* The newest keys are only in the log. A child process applies it, because an entry that crashes raftd crashes this program too. */
void check_keys(const struct storage *s, const struct storage_findings *log)
{
    int status = 0;
    pid_t child;

    (void)fflush(stdout);
    child = fork();
    if (!child) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        replay_and_check(s, log);
        (void)fflush(stdout);
        _exit(0);
    }
    while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR)
        continue;
    if (child < 0 || status)
        printf("key       not checked: %s\n",
               child < 0 ? "cannot start a process" : "applying the log crashed or ran out of memory; see the last line of raftd's log");
}
