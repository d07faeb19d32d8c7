/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/last_change.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "ctl/config/last_save.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/moment.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "ctl/tree/path_history.h"

#define TIMEOUT_FACTOR 5              /* an rm -r has a revision for each file */
#define WRITES_NS_MAX (60 * NS_PER_S) /* a directory that is written for longer has a log, or a program that runs periodically */

struct change {
    int64_t rev, time_ns;
    bool removes_file, writes_file;
};

struct search {
    struct client *client;
    struct buf prefix;
    int64_t current_rev;
    struct change *list; /* newest first, after find_run */
    size_t count, cap;
    int64_t last_rev;
    struct buf author; /* of last_rev */
    struct note_history notes;
};

static void search_fini(struct search *s)
{
    buf_fini(&s->prefix);
    free(s->list);
    buf_fini(&s->author);
    note_history_fini(&s->notes);
}

/* A mkdir does not count, so that one after an `rm -r` does not hide it. */
static void on_change(void *arg, struct slice key, bool is_attributes, const Mvccpb__Event *e)
{
    struct search *s = arg;
    const Mvccpb__KeyValue *kv = e->kv;
    bool is_deletion = e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE, is_dir = slice_ends_with_slash(key);
    bool is_content = !is_dir && !is_attributes;

    if (is_dir && !is_deletion && kv->create_revision == kv->mod_revision)
        return;
    s->list = mem_grow(s->list, &s->cap, s->count + 1, sizeof *s->list);
    s->list[s->count++] = (struct change){kv->mod_revision, kv->mod_time, is_content && is_deletion, is_content && !is_deletion};
    if (kv->mod_revision <= s->last_rev)
        return;
    s->last_rev = kv->mod_revision;
    buf_clear(&s->author);
    last_save_append_author(kv, &s->author);
}

static void on_stamp(void *arg, const Mvccpb__Event *e)
{
    note_history_take(&((struct search *)arg)->notes, e);
}

static int compare_changes(const void *a, const void *b)
{
    const struct change *x = a, *y = b;

    return (x->rev < y->rev) - (x->rev > y->rev);
}

/* Returns how many of the newest entries follow each other closely. */
static size_t find_run(struct search *s)
{
    size_t count = 1;

    qsort(s->list, s->count, sizeof *s->list, compare_changes);
    while (count < s->count && s->list[count - 1].time_ns - s->list[count].time_ns <= LAST_SAVE_GAP_NS)
        count++;
    return count;
}

static bool has_whole_run(void *arg)
{
    struct search *s = arg;

    return s->count && find_run(s) < s->count;
}

/* Returns how many entries of the run remain if a revision with a note is a change of its own. */
static size_t cut_at_note(const struct search *s, size_t run)
{
    bool is_noted = note_history_has(&s->notes, s->last_rev);
    size_t count = 1;

    for (; count < run; count++)
        if (s->list[count].rev != s->last_rev && (is_noted || note_history_has(&s->notes, s->list[count].rev)))
            break;
    return count;
}

/* Leaves only the entries of the last change in the list. */
static enum status read_last_change(struct search *s, struct error *ret_error)
{
    struct path_query p = {.key = buf_slice(&s->prefix), .change_fn = on_change, .stamp_fn = on_stamp, .arg = s};
    size_t run;

    RETURN_IF_ERROR(read_current_revision(s->client, p.key, &s->current_rev, ret_error));
    p.last_rev = s->current_rev;
    RETURN_IF_ERROR(history_read_path_backward(&p, has_whole_run, s->client, ret_error));
    if (!s->count || !s->list[0].time_ns) /* etcd has no times */
        return ST_NOT_FOUND;
    run = find_run(s);
    RETURN_IF_ERROR(note_history_read_above(&s->notes, s->client, p.key, s->list[run - 1].rev, s->last_rev, ret_error));
    s->count = cut_at_note(s, run);
    return ST_OK;
}

/* It is false if that revision was compacted, or if the directory did not exist then. */
static bool had_files(struct search *s, int64_t rev)
{
    CLEANUP(listing_fini) struct listing l = {0};
    struct error ignored;

    return listing_read(&l, s->client, buf_slice(&s->prefix), rev, &ignored) == ST_OK && listing_has_files(&l);
}

static bool append_advice(struct search *s, struct buf *out)
{
    const struct change *first = &s->list[s->count - 1];
    CLEANUP(buf_fini) struct buf path = {0};
    size_t removals = 0, writes = 0;

    for (size_t i = 0; i < s->count; i++) {
        removals += s->list[i].removes_file;
        writes += s->list[i].writes_file;
    }
    if ((writes && s->list[0].time_ns - first->time_ns > WRITES_NS_MAX) || !had_files(s, first->rev - 1))
        return false;
    buf_printf(out, "the directory was last changed in revision %" PRId64, s->last_rev);
    if (buf_len(&s->author))
        buf_printf(out, " by %s", buf_text(&s->author));
    buf_printf(out, " at %s, with %zu removal%s and %zu write%s of files. The likely state before that is revision %" PRId64,
               moment_format(s->list[0].time_ns).text, removals, removals == 1 ? "" : "s", writes, writes == 1 ? "" : "s", first->rev - 1);
    key_to_shell_path(buf_slice(&s->prefix), &path);
    last_save_append_commands(s->current_rev, first->rev - 1, buf_text(&path), out);
    return buf_len(out) + buf_len(&path) <= LAST_SAVE_ADVICE_BYTES_MAX;
}

/* The user may have permission for a file of that name, although not for the directory. */
static bool is_denied(struct client *c, struct slice key, struct error *ret_error)
{
    if (!slice_ends_with_slash(key))
        return path_check_not_denied(c, key, ret_error) == ST_PERMISSION_DENIED;
    client_explain_denial(c, ADVICE_READ, key, ret_error);
    return true;
}

bool last_change_advise(struct client *c, struct slice key, struct buf *out)
{
    CLEANUP(search_fini) struct search s = {.client = c};
    CLEANUP(buf_fini) struct buf text = {0};
    struct error why;
    enum status st;
    bool is_found;

    note_history_init(&s.notes);
    key_to_prefix(key, &s.prefix);
    c->deadline_ns = clock_monotonic_ns() + TIMEOUT_FACTOR * last_save_timeout_ns(c->conf);
    st = read_last_change(&s, &why);
    is_found = st == ST_OK && append_advice(&s, &text);
    if (st == ST_PERMISSION_DENIED && is_denied(c, key, &why)) {
        buf_printf(&text, "its changes cannot be read: %s", why.text);
        is_found = true;
    }
    c->deadline_ns = 0;
    if (is_found)
        buf_append_slice(out, buf_slice(&text));
    return is_found;
}
