/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/revision_at.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/moment.h"
#include "ctl/tree/path.h"
#include "ctl/tree/path_history.h"
#include "proto/attributes.h"

#define NO_HISTORY "that path has no files and no history; check it with raftctl ls"

/* The changes of a path around a moment. A revision of 0 means that there is none. */
struct search {
    struct client *client;
    struct slice key;
    const char *word;
    struct moment moment;
    int64_t current_rev;
    int64_t last_before, first_within, last_within, first_after;
    int64_t first_after_ns;
    bool lacks_times;
};

static void lower(int64_t *rev, int64_t other)
{
    if (!*rev || other < *rev)
        *rev = other;
}

static void on_change(void *arg, struct slice, bool, const Mvccpb__Event *e)
{
    struct search *s = arg;
    int64_t rev = e->kv->mod_revision, time_ns = e->kv->mod_time;

    s->lacks_times |= !time_ns;
    if (time_ns < s->moment.first_ns) {
        s->last_before = MAX(s->last_before, rev);
    } else if (time_ns <= s->moment.last_ns) {
        lower(&s->first_within, rev);
        s->last_within = MAX(s->last_within, rev);
    } else {
        lower(&s->first_after, rev);
        if (s->first_after == rev)
            s->first_after_ns = time_ns;
    }
}

static bool has_passed_moment(void *arg)
{
    return ((struct search *)arg)->last_before != 0;
}

static enum status fail_without_times(const struct search *s, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s: etcd records no times; give a revision from raftctl log", s->word);
}

static enum status read_changes(struct search *s, struct error *ret_error)
{
    struct path_query p = {.key = s->key, .change_fn = on_change, .arg = s};

    RETURN_IF_ERROR(read_current_revision(s->client, s->key, &s->current_rev, ret_error));
    p.last_rev = s->current_rev;
    RETURN_IF_ERROR(history_read_path_backward(&p, has_passed_moment, s->client, ret_error));
    return s->lacks_times ? fail_without_times(s, ret_error) : ST_OK;
}

static int64_t revision_before(const struct search *s, int64_t rev)
{
    return rev ? rev - 1 : s->current_rev;
}

static void announce(const struct search *s, int64_t rev)
{
    CLEANUP(buf_fini) struct buf word = {0};

    escape_name(slice_of_text(s->word), &word);
    fprintf(stderr, "note: %s is revision %" PRId64 "\n", buf_text(&word), rev);
}

/* ---- refusals ---- */

/* The members' clocks can differ, so the times of two revisions can be in the wrong order. */
static enum status check_unambiguous(const struct search *s, struct error *ret_error)
{
    int64_t first = s->first_after, last = MAX(s->last_before, s->last_within);

    if (s->first_within)
        lower(&first, s->first_within);
    if (!first || last <= first)
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "%s is ambiguous: that path changed in revisions %" PRId64 " to %" PRId64
                     " at that time; give one of them, or %" PRId64 " for the state before them",
                     s->word, first, last, first - 1);
}

static enum status read_file_keys(struct key_set *k, const struct search *s, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf attributes = {0};

    attributes_key(false, s->key, &attributes);
    k->is_keys_only = true;
    RETURN_IF_ERROR(key_set_read(k, s->client, s->key, slice_of(NULL, 0), ret_error));
    return key_set_read(k, s->client, buf_slice(&attributes), slice_of(NULL, 0), ret_error);
}

/* Gets the newest key that the path has at `rev`. A deletion by a mount or by raftctl writes a stamp, so it counts too. */
static enum status find_last_write(const struct search *s, int64_t rev, Mvccpb__KeyValue *ret_kv, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf prefix = {0};
    CLEANUP(listing_fini) struct listing l = {0};
    enum status st;

    key_to_prefix(s->key, &prefix);
    st = listing_read(&l, s->client, buf_slice(&prefix), rev, ret_error);
    if (st == ST_PERMISSION_DENIED || (st == ST_OK && !listing_has_files(&l))) {
        enum status file_status = read_file_keys(&l.keys, s, ret_error);

        st = file_status == ST_PERMISSION_DENIED ? st : file_status; /* the user may have permission for only the directory */
    }
    for (size_t i = 0; i < l.keys.count; i++)
        if (l.keys.list[i]->mod_revision > ret_kv->mod_revision)
            *ret_kv = (Mvccpb__KeyValue){.mod_revision = l.keys.list[i]->mod_revision, .mod_time = l.keys.list[i]->mod_time};
    return st == ST_COMPACTED ? ST_OK : st;
}

/* A compaction keeps the files of its revision. If none of them is newer than the moment, they were there then. */
static enum status check_within_history(const struct search *s, int64_t rev, struct error *ret_error)
{
    Mvccpb__KeyValue kept = {0};
    int64_t oldest_ns = s->first_after_ns;

    if (s->last_before || s->last_within)
        return ST_OK;
    RETURN_IF_ERROR(find_last_write(s, rev, &kept, ret_error));
    if (kept.mod_revision && !kept.mod_time)
        return fail_without_times(s, ret_error);
    if (kept.mod_revision && kept.mod_time <= s->moment.last_ns)
        return ST_OK;
    if (kept.mod_revision)
        oldest_ns = kept.mod_time;
    if (!oldest_ns) {
        RETURN_IF_ERROR(path_check_not_denied(s->client, s->key, ret_error));
        return error_set(ret_error, ST_NOT_FOUND, "%s: " NO_HISTORY, s->word);
    }
    return error_set(ret_error, ST_COMPACTED,
                     "%s is before the history of that path, which begins at %s; give a later time, or mount a backup with raftfs FILE DIR",
                     s->word, moment_format(oldest_ns).text);
}

/* ---- entry points ---- */

bool revision_at_accepts(const char *word)
{
    struct moment ignored;

    return moment_parse(word, clock_wall_ns(), &ignored) != MOMENT_INVALID;
}

static enum status parse(struct search *s, int64_t now_ns, bool *ret_is_repeated, struct error *ret_error)
{
    enum moment_syntax syntax = moment_parse(s->word, now_ns, &s->moment);

    *ret_is_repeated = syntax == MOMENT_REPEATED;
    if (syntax == MOMENT_VALID || syntax == MOMENT_REPEATED)
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s did not occur in the local time zone; add an offset, such as +0100", s->word);
}

enum status revision_at_find(struct client *c, struct slice key, const char *word, int64_t *ret_rev, struct error *ret_error)
{
    struct search s = {.client = c, .key = key, .word = word};
    int64_t now_ns = clock_wall_ns(), rev;
    bool is_repeated = false;

    RETURN_IF_ERROR(parse(&s, now_ns, &is_repeated, ret_error));
    if (is_repeated)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s is ambiguous: it occurred twice in the local time zone; add an offset, as in %s for the first time", word,
                         moment_format(s.moment.first_ns).text);
    RETURN_IF_ERROR(read_changes(&s, ret_error));
    if (s.moment.first_ns > now_ns && !s.last_within && !s.first_after) /* otherwise the members' clocks are ahead */
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s is in the future: it is now %s; for an earlier day, add the date", word,
                         moment_format(now_ns).text);
    RETURN_IF_ERROR(check_unambiguous(&s, ret_error));
    rev = revision_before(&s, s.first_after);
    RETURN_IF_ERROR(check_within_history(&s, rev, ret_error));
    announce(&s, rev);
    *ret_rev = rev;
    return ST_OK;
}

enum status revision_at_find_start(struct client *c, struct slice key, const char *word, int64_t *ret_rev, struct error *ret_error)
{
    struct search s = {.client = c, .key = key, .word = word};
    Mvccpb__KeyValue kept = {0};
    bool is_repeated;
    int64_t rev;

    RETURN_IF_ERROR(parse(&s, clock_wall_ns(), &is_repeated, ret_error));
    RETURN_IF_ERROR(read_changes(&s, ret_error));
    if (s.first_within)
        lower(&s.first_after, s.first_within);
    rev = revision_before(&s, s.first_after);
    if (!s.last_before)
        RETURN_IF_ERROR(find_last_write(&s, rev, &kept, ret_error));
    if (kept.mod_revision && !kept.mod_time)
        return fail_without_times(&s, ret_error);
    if (kept.mod_revision && kept.mod_time >= s.moment.first_ns)
        fprintf(stderr, "note: the changes up to %s have been compacted, so the log begins after revision %" PRId64 "\n",
                moment_format(kept.mod_time).text, rev);
    else if (s.last_before || s.first_after || kept.mod_revision)
        announce(&s, rev);
    else if (path_check_not_denied(c, key, ret_error) == ST_OK) /* otherwise the log reports that error */
        fputs("note: " NO_HISTORY "\n", stderr);
    *ret_rev = rev;
    return ST_OK;
}
