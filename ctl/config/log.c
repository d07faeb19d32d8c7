/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl log: merges the events of a path's keys and attribute keys into one line per change. */
#include "ctl/config/commands.h"

#include <inttypes.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/decimal.h"
#include "common/escape.h"
#include "common/mem.h"
#include "ctl/client/key_set.h"
#include "ctl/client/table.h"
#include "ctl/config/revision_at.h"
#include "ctl/config/rollback_history.h"
#include "ctl/rollout/records/record_store.h"
#include "ctl/rollout/records/record_text.h"
#include "ctl/tree/moment.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "ctl/tree/path_history.h"
#include "fskeys/author.h"

#define SUBJECT_BYTES_MAX 200

struct log_conf {
    struct client_conf client;
    const char *words[1]; /* PATH */
    const char *since;    /* NULL: the whole history */
    int64_t limit;
    bool is_json;
};

static const struct option_row rows[] = {
    {"limit", OPTION_NUMBER, offsetof(struct log_conf, limit), "0", 0, INT64_MAX, "Print only the newest N changes; 0 prints all."},
    {"since", OPTION_TEXT, offsetof(struct log_conf, since), NULL, 0, 0,
     "WHEN\tPrint only the changes after a revision, or since a time such as 14:30, or an age such as 15m."},
    {"json", OPTION_BOOL, offsetof(struct log_conf, is_json), "false", 0, 0, "Print JSON, with the whole messages and commit IDs."},
    {"n", OPTION_REFUSED, 0, NULL, 0, 0, "use --limit N to print only the newest N changes"},
};

/* ---- collecting events ---- */

struct entry {
    int64_t rev, time_ns;
    const char *what;
    struct slice key;    /* a file's key or a directory's prefix */
    struct slice author; /* formatted */
    bool is_attributes;
};

struct entries {
    struct arena arena;
    struct entry *list;
    size_t count, cap;
    struct slice author; /* of the last entry; shared with the next one if equal */
    struct note_history notes;
};

static void entries_fini(struct entries *e)
{
    free(e->list);
    note_history_fini(&e->notes);
    arena_fini(&e->arena);
}

#define ROLLBACK_FOR "taken back for " /* followed by the publisher */
static const char no_author[] = "-", rollback_author[] = "taken back";

static struct slice intern_author(struct entries *e, const Mvccpb__KeyValue *kv)
{
    const Mvccpb__Author *a = kv->rollback_author ? kv->rollback_author : kv->author;
    CLEANUP(buf_fini) struct buf text = {0};

    if (kv->rollback_author)
        buf_append_text(&text, ROLLBACK_FOR);
    if (a)
        author_append(&text, a);
    else
        buf_append_text(&text, no_author);
    if (!slice_equal(buf_slice(&text), e->author))
        e->author = arena_copy(&e->arena, buf_slice(&text));
    return e->author;
}

static void add(struct entries *e, const Mvccpb__Event *event, const char *what, struct slice key, bool is_attributes)
{
    const Mvccpb__KeyValue *kv = event->kv;

    e->list = mem_grow(e->list, &e->cap, e->count + 1, sizeof *e->list);
    e->list[e->count++] = (struct entry){.rev = kv->mod_revision,
                                         .time_ns = kv->mod_time,
                                         .what = what,
                                         .key = key,
                                         .author = intern_author(e, kv),
                                         .is_attributes = is_attributes};
}

static const char *action_of(const Mvccpb__Event *event)
{
    if (event->type == MVCCPB__EVENT__EVENT_TYPE__DELETE)
        return "remove";
    return event->kv->create_revision == event->kv->mod_revision ? "add" : "change";
}

/* A deletion of attributes counts too: that is how a revert restores the default mode. */
static void on_change(void *arg, struct slice key, bool is_attributes, const Mvccpb__Event *event)
{
    struct entries *e = arg;

    add(e, event, is_attributes ? "mode" : action_of(event), arena_copy(&e->arena, key), is_attributes);
}

static void on_stamp(void *arg, const Mvccpb__Event *event)
{
    note_history_take(&((struct entries *)arg)->notes, event);
}

/* ---- printing ---- */

/* Orders entries newest first, then by path, with a file before its attributes. */
static int compare(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int order = (x->rev < y->rev) - (x->rev > y->rev);

    order = order ? order : slice_compare(x->key, y->key);
    return order ? order : x->is_attributes - y->is_attributes;
}

/* Sorts the entries, and keeps those to print: the newest `limit`, without the attributes of a file that changed in the same revision. */
static void select_entries(struct entries *e, int64_t limit)
{
    size_t count = 0;

    if (e->count)
        qsort(e->list, e->count, sizeof *e->list, compare);
    for (size_t i = 0; i < e->count && (!limit || (int64_t)count < limit); i++) {
        const struct entry *next = &e->list[i], *last = count ? &e->list[count - 1] : NULL;
        bool is_duplicate = next->is_attributes && last && last->rev == next->rev && slice_equal(last->key, next->key);
        if (!is_duplicate)
            e->list[count++] = *next;
    }
    e->count = count;
}

/* Appends the short commit ID and the first line of the message, after a tab, which no other column contains. */
static void append_note(struct note n, struct buf *out)
{
    struct slice rest = slice_trim(n.message), subject = slice_trim(slice_cut_at(&rest, '\n'));
    size_t len = subject.len < SUBJECT_BYTES_MAX ? subject.len : SUBJECT_BYTES_MAX;

    while (len && len < subject.len && (subject.data[len] & 0xc0) == 0x80) /* not inside a character */
        len--;
    buf_append_text(out, n.commit.len || subject.len ? "\t" : "");
    escape_name(slice_of(n.commit.data, n.commit.len < NOTE_COMMIT_DIGITS ? n.commit.len : NOTE_COMMIT_DIGITS), out);
    buf_append_text(out, n.commit.len && subject.len ? " " : "");
    escape_name(slice_of(subject.data, len), out);
    buf_append_text(out, rest.len || len < subject.len ? " ..." : "");
}

static void print_entry(const struct entry *e, struct note note)
{
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_path(e->key, &path);
    append_note(note, &path);
    printf("%" PRId64 "  %s  %s%.*s  %-6s  %s\n", e->rev, moment_format(e->time_ns).text, note.rollback_of ? ROLLBACK_FOR : "",
           (int)e->author.len, (const char *)e->author.data, e->what, buf_text(&path));
}

static const struct table_column json_columns[] = {{.field = "revision"}, {.field = "time"}, {.field = "author"},  {.field = "rollback"},
                                                   {.field = "action"},   {.field = "path"}, {.field = "message"}, {.field = "commit"}};

static void add_known(struct table *t, struct slice text)
{
    if (text.len)
        table_add_exact(t, text);
    else
        table_add_unknown(t);
}

/* The author and the path are already escaped, as in the other commands' JSON. */
static void print_json_entry(struct table *t, const struct entry *e, struct note note)
{
    struct slice author = e->author;
    bool is_rollback = slice_strip_prefix(&author, slice_of_text(ROLLBACK_FOR)) || slice_is(author, rollback_author);
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_path(e->key, &path);
    table_add_number(t, e->rev);
    if (e->time_ns)
        table_add_time(t, e->time_ns / NS_PER_S);
    else
        table_add_unknown(t);
    add_known(t, slice_is(author, rollback_author) || slice_is(author, no_author) ? slice_of(NULL, 0) : author);
    table_add_bool(t, is_rollback || note.rollback_of);
    table_add_text(t, slice_of_text(e->what));
    table_add_exact(t, buf_slice(&path));
    add_known(t, note.message);
    add_known(t, note.commit);
    table_print_part(t);
}

static void print_entries(const struct entries *e, bool is_json)
{
    struct table json;

    table_init(&json, json_columns, COUNT_OF(json_columns), true);
    for (size_t i = 0; i < e->count; i++) {
        const struct entry *next = &e->list[i];
        if (is_json)
            print_json_entry(&json, next, note_history_find(&e->notes, next->rev));
        else
            print_entry(next, note_history_find(&e->notes, next->rev));
    }
    if (is_json)
        table_print(&json);
    table_fini(&json);
}

/* ---- automatic rollbacks ---- */

static bool may_be_rollback(const struct entry *e)
{
    return slice_equal(e->author, slice_of_text(no_author)) && e->time_ns; /* etcd stores neither authors nor times */
}

/* Labels rollbacks from before cluster version 6. Otherwise they look like a user's change and might be reverted by mistake. */
static enum status mark_rollbacks(struct entries *e, struct client *c, struct slice key, struct error *ret_error)
{
    CLEANUP(rollback_history_fini) struct rollback_history t = {0};
    int64_t first_rev = INT64_MAX, last_rev = 0;

    for (size_t i = 0; i < e->count; i++)
        if (may_be_rollback(&e->list[i])) {
            first_rev = e->list[i].rev < first_rev ? e->list[i].rev : first_rev;
            last_rev = e->list[i].rev > last_rev ? e->list[i].rev : last_rev;
        }
    if (last_rev)
        RETURN_IF_ERROR(rollback_history_read(&t, c, key, first_rev, last_rev, ret_error));
    for (size_t i = 0; i < e->count && t.count; i++)
        if (may_be_rollback(&e->list[i]) && rollback_history_has(&t, e->list[i].rev))
            e->list[i].author = slice_of_text(rollback_author);
    return ST_OK;
}

/* ---- the command ---- */

/* Returns the length of the raftfs mount point that `path` starts with, or 0. It does not access the mount, which may hang. */
static size_t mount_point_len(const char *path)
{
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    const struct mntent *m;
    size_t found = 0;

    while (mounts && (m = getmntent(mounts))) {
        size_t len = strlen(m->mnt_dir);
        if (strcmp(m->mnt_type, "fuse.raftfs") == 0 && len > found && strncmp(path, m->mnt_dir, len) == 0 &&
            (!path[len] || path[len] == '/'))
            found = len;
    }
    if (mounts)
        endmntent(mounts);
    return found;
}

/* An empty log is not an error, so this goes to standard error and leaves the exit status 0. */
static void report_no_match(const char *path)
{
    size_t len = mount_point_len(path);
    CLEANUP(buf_fini) struct buf text = {0};

    buf_append_text(&text, "raftctl: no changes found at or below ");
    escape_name(slice_of_text(path), &text);
    buf_append_text(&text, " since the last compaction. PATH is a key or key prefix, not a path in a mount");
    if (len) {
        buf_append_text(&text, ": replace the mount point with the mount's -o prefix (default /), as in: raftctl log ");
        escape_shell_word(slice_of_text(path[len] ? path + len : "/"), &text);
    }
    fprintf(stderr, "%s\n", buf_text(&text));
}

/* Waves change no file, and a compaction removes the changes. The records have both. */
static enum status mention_records(struct client *c, const char *path, bool is_log_empty, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf prefix = {0}, text = {0};
    CLEANUP(records_fini) struct records rs = {0};
    enum status st;

    RETURN_IF_ERROR(path_to_prefix(path, &prefix, ret_error));
    st = records_read(&rs, c, buf_slice(&prefix), 0, ret_error); /* a partial result is mentioned too */
    if (isatty(STDERR_FILENO))
        records_describe_rollout(&rs, &text);
    if (is_log_empty && rs.count) {
        buf_append_text(&text, "for the earlier publications, run raftctl rollout --history ");
        key_to_shell_path(rs.prefix, &text);
        buf_append_byte(&text, '\n');
    }
    fflush(stdout);
    fputs(buf_text(&text), stderr);
    return st;
}

/* A log that was wanted from a certain revision on must not look complete if a compaction has cut it. */
static enum status read_history(struct path_query *p, struct client *c, struct error *ret_error)
{
    enum status st = history_read_path(p, c, ret_error);

    if (st != ST_COMPACTED || !p->is_exact)
        return st;
    fprintf(stderr, "note: revision %" PRId64 " has been compacted, so the log may lack the first changes after it\n", p->first_rev - 1);
    ((struct entries *)p->arg)->count = 0;
    p->is_exact = false;
    return history_read_path(p, c, ret_error);
}

static enum status read_entries(struct client *c, struct slice key, int64_t after_rev, bool is_exact, int64_t limit, struct entries *e,
                                struct error *ret_error)
{
    struct path_query p = {.key = key,
                           .first_rev = after_rev + 1,
                           .is_exact = is_exact,
                           .limit = limit,
                           .change_fn = on_change,
                           .stamp_fn = on_stamp,
                           .arg = e};

    RETURN_IF_ERROR(read_current_state(c, key, &p.last_rev, &p.is_file, ret_error));
    if (after_rev > p.last_rev)
        return error_set(ret_error, ST_FUTURE_REV, "revision %" PRId64 " does not exist yet; the current revision is %" PRId64, after_rev,
                         p.last_rev);
    if (after_rev < p.last_rev)
        RETURN_IF_ERROR(read_history(&p, c, ret_error));
    if (!e->count)
        return path_check_not_denied(c, key, ret_error);
    select_entries(e, limit);
    RETURN_IF_ERROR(note_history_read_above(&e->notes, c, key, e->list[e->count - 1].rev, e->list[0].rev, ret_error));
    return mark_rollbacks(e, c, key, ret_error);
}

/* *ret_rev stays 0 for a time, which needs the store. */
static enum status parse_since(const char *text, int64_t *ret_rev, struct error *ret_error)
{
    uint64_t rev = 0;

    if (text && !revision_at_accepts(text) && !decimal_parse(slice_of_text(text), INT64_MAX - 1, &rev))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--since \"%s\": give a revision, " MOMENT_EXAMPLES, text);
    *ret_rev = (int64_t)rev;
    return ST_OK;
}

static enum status run_log(struct command_call *call, struct error *ret_error)
{
    const struct log_conf *conf = call->conf;
    CLEANUP(entries_fini) struct entries entries = {0};
    CLEANUP(buf_fini) struct buf key = {0};
    int64_t after_rev = 0;
    bool is_time = conf->since && revision_at_accepts(conf->since);

    arena_init(&entries.arena);
    note_history_init(&entries.notes);
    RETURN_IF_ERROR(path_to_key(conf->words[0], &key, ret_error));
    RETURN_IF_ERROR(parse_since(conf->since, &after_rev, ret_error));
    RETURN_IF_ERROR(client_open(call->client, &conf->client, ret_error));
    call->client->scope = buf_slice(&key);
    if (is_time)
        RETURN_IF_ERROR(revision_at_find_start(call->client, buf_slice(&key), conf->since, &after_rev, ret_error));
    RETURN_IF_ERROR(read_entries(call->client, buf_slice(&key), after_rev, after_rev && !is_time, conf->limit, &entries, ret_error));
    print_entries(&entries, conf->is_json);
    if (!entries.count && conf->since)
        return ST_OK;
    if (!entries.count)
        report_no_match(conf->words[0]);
    if (!conf->is_json && (!entries.count || isatty(STDERR_FILENO)))
        return mention_records(call->client, conf->words[0], !entries.count, ret_error);
    return ST_OK;
}

const struct command log_command = {
    .name = "log",
    .arguments = "PATH",
    .summary = "List the changes at or below PATH.",
    .details = "The newest comes first. The columns are revision, time, author, action, path and any message.",
    .example = "raftctl log /app --limit 20",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct log_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_log,
};
