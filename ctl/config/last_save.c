/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/last_save.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/mem.h"
#include "ctl/client/history.h"
#include "ctl/tree/file_tree.h"
#include "ctl/tree/links.h"
#include "ctl/tree/moment.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "fskeys/author.h"
#include "fskeys/ns.h"
#include "proto/attributes.h"

#define TIMEOUT_NS (2 * NS_PER_S)
#define BLANK_GAP_NS (10 * NS_PER_S) /* while the file is missing or empty; a failover can interrupt a save for several seconds */
#define SAVE_NS_MAX (60 * NS_PER_S)  /* a file that changes for longer is a log, or a program rewrites it periodically */
#define WINDOW_REVS 10000            /* how much of the history before the last change is read */
#define TARGET_BYTES_SHOWN 200

struct change {
    int64_t rev, time_ns;
    bool is_attributes;
    bool is_blank; /* it has left the file missing or empty */
};

struct search {
    struct store_view view; /* at the current revision */
    struct slice key;       /* that was given, and then the one that was saved last among those that its symbolic links lead to */
    bool is_link;
    struct slice lost_target; /* of a link on the way that leads out of the store, or to what the user may not read; empty: none */
    struct change *list;      /* sorted by revision, with the file before its attributes */
    size_t count, cap;
    struct change last; /* of the content; rev is 0 if there is none */
    struct buf author;  /* of `last` */
    bool is_deleted;
    struct note_history notes;
};

static void search_fini(struct search *s)
{
    store_view_fini(&s->view);
    free(s->list);
    buf_fini(&s->author);
    note_history_fini(&s->notes);
}

/* ---- reading the changes ---- */

void last_save_append_author(const Mvccpb__KeyValue *kv, struct buf *out)
{
    if (kv->author)
        author_append(out, kv->author);
    else if (kv->rollback_author)
        buf_append_text(out, "an automatic rollback");
}

static void add_change(struct search *s, const Mvccpb__KeyValue *kv)
{
    bool is_attributes = !slice_equal(key_of(kv), s->key);
    struct change change = {kv->mod_revision, kv->mod_time, is_attributes, !value_size_of(kv)};

    s->list = mem_grow(s->list, &s->cap, s->count + 1, sizeof *s->list);
    s->list[s->count++] = change;
    if (is_attributes || change.rev < s->last.rev)
        return;
    s->last = change;
    buf_clear(&s->author);
    last_save_append_author(kv, &s->author);
}

static void on_event(void *arg, const Mvccpb__Event *e)
{
    add_change(arg, e->kv);
}

static enum status read_events(struct search *s, struct slice key, int64_t first_rev, int64_t last_rev, struct error *ret_error)
{
    const struct history_query h = {.from = key, .first_rev = first_rev, .last_rev = last_rev, .event_fn = on_event, .arg = s};

    return history_read(&h, s->view.client, ret_error);
}

/* *ret_kv is NULL if the file did not exist. A `rev` of 0 is the current revision. */
static enum status read_file(struct search *s, int64_t rev, const Mvccpb__KeyValue **ret_kv, struct error *ret_error)
{
    const struct range_args a = {.key = s->key, .rev = rev, .keys_only = true, .authors = true};
    Etcdserverpb__RangeResponse *r = NULL;

    RETURN_IF_ERROR(store_view_range(&s->view, &a, &r, ret_error));
    *ret_kv = r->n_kvs ? r->kvs[0] : NULL;
    return ST_OK;
}

static int64_t window_start(int64_t rev)
{
    return rev > WINDOW_REVS ? rev - WINDOW_REVS : 1;
}

/* It is false after a failure, because the user may have permission for only the file. */
static bool is_directory(struct search *s)
{
    CLEANUP(buf_fini) struct buf prefix = {0}, end = {0};
    struct range_args a = {.keys_only = true, .limit = 1};
    Etcdserverpb__RangeResponse *r = NULL;
    struct error ignored;

    buf_append_slice(&prefix, s->key);
    buf_append_byte(&prefix, '/');
    ns_prefix_end(buf_slice(&prefix), &end);
    a.key = buf_slice(&prefix);
    a.end = buf_slice(&end);
    return store_view_range(&s->view, &a, &r, &ignored) == ST_OK && r->n_kvs;
}

/* A deletion is only in the history. The newest part comes first, because all of it can take longer than the timeout. */
static enum status find_deletion(struct search *s, int64_t first_rev, struct error *ret_error)
{
    int64_t recent_rev = window_start(s->view.rev);

    if (first_rev > s->view.rev)
        return ST_OK;
    if (first_rev >= recent_rev)
        return read_events(s, s->key, first_rev, s->view.rev, ret_error);
    RETURN_IF_ERROR(read_events(s, s->key, recent_rev, s->view.rev, ret_error));
    return s->last.rev >= first_rev ? ST_OK : read_events(s, s->key, first_rev, recent_rev, ret_error);
}

static enum status read_is_link(struct search *s, const Mvccpb__KeyValue *kv, struct error *ret_error)
{
    struct entry e = {.key = s->key, .kv = kv};
    const Mvccpb__KeyValue *stored = NULL;
    CLEANUP(buf_fini) struct buf key = {0};
    enum status st;

    attributes_key(false, s->key, &key);
    st = store_view_get(&s->view, buf_slice(&key), &stored, ret_error);
    entry_set_attributes(&e, false, stored, &s->view.arena);
    s->is_link = e.kind == ENTRY_LINK;
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

/* Makes the entry the subject of the search if it was saved or deleted later than the present one. */
static enum status take_if_newer(struct search *s, const struct entry *e, struct error *ret_error)
{
    struct slice key = s->key;
    int64_t rev = s->last.rev;
    const Mvccpb__KeyValue *kv = NULL;

    if (e->kind == ENTRY_DIR || (e->kind != ENTRY_MISSING && e->kv->mod_revision <= rev))
        return ST_OK;
    s->key = e->key;
    if (e->kind == ENTRY_MISSING)
        RETURN_IF_ERROR(find_deletion(s, rev + 1, ret_error));
    else
        RETURN_IF_ERROR(read_file(s, 0, &kv, ret_error));
    if (kv)
        add_change(s, kv);
    if (s->last.rev == rev) {
        s->key = key;
        return ST_OK;
    }
    s->is_link = e->kind == ENTRY_LINK;
    s->is_deleted = e->kind == ENTRY_MISSING;
    return ST_OK;
}

/* Looks up the last name of a key, or the target of the link that has this key, and follows only the links to directories before it. */
static enum status look_up(struct search *s, struct slice key, struct slice target, struct entry *ret_entry, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0};

    buf_append_byte(&path, '/');
    ns_path_of(key, slice_of_text("/"), &path);
    if (target.len)
        path.end = path.start + parent_prefix(buf_slice(&path)).len;
    buf_append_slice(&path, target);
    return file_tree_find(&s->view, buf_text(&path), false, ret_entry, ret_error);
}

/* A save through a symbolic link changes its target, and leaves the link as it is. */
static enum status follow_links(struct search *s, struct entry e, struct error *ret_error)
{
    struct error ignored;

    for (unsigned hops = 0; hops < LINK_HOPS_MAX; hops++) {
        struct slice target;

        RETURN_IF_ERROR(take_if_newer(s, &e, ret_error));
        if (e.kind != ENTRY_LINK)
            break;
        target = value_of(e.kv);
        if (!target.len || target.data[0] == '/' || look_up(s, e.key, target, &e, &ignored) != ST_OK) {
            s->lost_target = target;
            break;
        }
    }
    return ST_OK;
}

/* A missing key can lie below a link to a directory. */
static enum status find_last_change(struct search *s, struct error *ret_error)
{
    const Mvccpb__KeyValue *kv = NULL;
    struct entry e = {.key = s->key};
    struct error ignored; /* the key then counts as missing */

    RETURN_IF_ERROR(read_file(s, 0, &kv, ret_error));
    if (!kv && is_directory(s))
        return ST_OK;
    if (!kv) {
        (void)!look_up(s, s->key, slice_of(NULL, 0), &e, &ignored);
        return follow_links(s, e, ret_error);
    }
    add_change(s, kv);
    RETURN_IF_ERROR(read_is_link(s, kv, ret_error));
    if (!s->is_link)
        return ST_OK;
    e.kind = ENTRY_LINK;
    RETURN_IF_ERROR(store_view_get(&s->view, s->key, &e.kv, ret_error));
    return follow_links(s, e, ret_error);
}

static int compare_changes(const void *a, const void *b)
{
    const struct change *x = a, *y = b;

    if (x->rev != y->rev)
        return x->rev < y->rev ? -1 : 1;
    return x->is_attributes - y->is_attributes;
}

/* Fills the list with the changes up to the last one. A change of attributes counts, because an editor may chmod before it writes. */
static enum status read_changes(struct search *s, struct error *ret_error)
{
    int64_t last_rev = s->last.rev, first_rev = window_start(last_rev);
    CLEANUP(buf_fini) struct buf attributes = {0};

    s->count = 0;
    attributes_key(false, s->key, &attributes);
    RETURN_IF_ERROR(read_events(s, s->key, first_rev, last_rev, ret_error));
    if (!s->count)
        return error_set(ret_error, ST_COMPACTED, "the last change has been compacted");
    RETURN_IF_ERROR(read_events(s, buf_slice(&attributes), first_rev, last_rev, ret_error));
    qsort(s->list, s->count, sizeof *s->list, compare_changes);
    for (size_t i = 0; i < s->count; i++)
        if (s->list[i].is_attributes)
            s->list[i].is_blank = i && s->list[i - 1].is_blank;
    return note_history_read_above(&s->notes, s->view.client, parent_prefix(s->key), s->list[0].rev, last_rev, ret_error);
}

/* ---- the rule ---- */

static bool is_same_save(const struct search *s, const struct change *earlier, const struct change *later)
{
    if (earlier->rev == later->rev)
        return true;
    if (note_history_has(&s->notes, earlier->rev) || note_history_has(&s->notes, later->rev))
        return false;
    return later->time_ns - earlier->time_ns <= (earlier->is_blank ? BLANK_GAP_NS : LAST_SAVE_GAP_NS);
}

/* Returns whether the state before the save is known. *ret_kv is NULL if the file did not exist then. */
static bool find_before(struct search *s, int64_t *ret_rev, const Mvccpb__KeyValue **ret_kv)
{
    const Mvccpb__KeyValue *kv = NULL;
    const struct change *first;
    struct error ignored;

    if (!s->last.time_ns || read_changes(s, &ignored) != ST_OK) /* etcd has no times */
        return false;
    first = &s->list[s->count - 1];
    while (first > s->list && is_same_save(s, first - 1, first))
        first--;
    if (s->last.time_ns - first->time_ns > SAVE_NS_MAX || first->rev <= 2) /* revert refuses revision 1 */
        return false;
    if (read_file(s, first->rev - 1, &kv, &ignored) != ST_OK)
        return false;
    if (kv && kv->mod_revision < s->list[0].rev) { /* the save may have begun before the history that was read */
        const struct change unlisted = {kv->mod_revision, kv->mod_time, false, !value_size_of(kv)};

        if (is_same_save(s, &unlisted, first))
            return false;
    }
    *ret_rev = first->rev - 1;
    *ret_kv = kv;
    return kv || !s->is_deleted; /* otherwise a revert would change nothing */
}

/* ---- the advice ---- */

static void append_time(const char *lead, int64_t time_ns, struct buf *out)
{
    if (time_ns)
        buf_printf(out, "%s%s", lead, moment_format(time_ns).text);
}

static void append_preview(int64_t current_rev, int64_t rev, const char *path, struct buf *out)
{
    buf_printf(out, ". Preview it with raftctl diff %" PRId64 " %" PRId64 " %s ; ", current_rev, rev, path);
}

void last_save_append_commands(int64_t current_rev, int64_t rev, const char *path, struct buf *out)
{
    append_preview(current_rev, rev, path, out);
    buf_printf(out, "to restore it, run raftctl revert --to %" PRId64 " %s", rev, path);
}

static const char *noun_of(const struct search *s)
{
    return s->is_link ? "link" : "file";
}

static void append_links(const struct search *s, struct slice given_key, struct buf *out)
{
    if (s->lost_target.len) {
        buf_append_text(out, "a save through this symbolic link changes ");
        escape_name(slice_of(s->lost_target.data, s->lost_target.len < TARGET_BYTES_SHOWN ? s->lost_target.len : TARGET_BYTES_SHOWN), out);
        buf_append_text(out, ", which is outside the store, or unreadable; ");
    }
    if (slice_equal(s->key, given_key))
        return;
    buf_append_text(out, "a symbolic link leads to ");
    key_to_path(s->key, out);
    buf_append_text(out, "; ");
}

static void append_last_change(struct search *s, struct buf *out)
{
    buf_printf(out, "the %s was %s in revision %" PRId64, noun_of(s), s->is_deleted ? "deleted" : "last saved", s->last.rev);
    if (buf_len(&s->author))
        buf_printf(out, " by %s", buf_text(&s->author));
    append_time(" at ", s->last.time_ns, out);
}

/* Appends nothing if the state before the save is unknown. Nor does it advise removing a link whose target may have been saved later. */
static void append_commands(struct search *s, const char *path, struct buf *out)
{
    const Mvccpb__KeyValue *kv = NULL;
    int64_t rev = 0;

    if (!find_before(s, &rev, &kv) || (!kv && s->lost_target.len))
        return;
    buf_printf(out, ". The likely state before that is revision %" PRId64, rev);
    if (kv) {
        buf_printf(out, ": %" PRIu64 " byte%s", value_size_of(kv), value_size_of(kv) == 1 ? "" : "s");
        append_time(", saved at ", kv->mod_time, out);
        last_save_append_commands(s->view.rev, rev, path, out);
        return;
    }
    buf_printf(out, ", in which the %s did not exist", noun_of(s));
    append_preview(s->view.rev, rev, path, out);
    buf_printf(out, "to remove the %s, run raftctl revert --to %" PRId64 " %s --force", noun_of(s), rev, path);
}

static bool advise(struct search *s, struct buf *out)
{
    CLEANUP(buf_fini) struct buf path = {0}, text = {0}, commands = {0};
    struct slice given_key = s->key;
    struct error ignored;

    if (find_last_change(s, &ignored) != ST_OK || !s->last.rev)
        return false;
    key_to_shell_path(s->key, &path);
    append_links(s, given_key, &text);
    append_last_change(s, &text);
    append_commands(s, buf_text(&path), &commands);
    if (buf_len(&commands) && buf_len(&text) + buf_len(&commands) + buf_len(&path) <= LAST_SAVE_ADVICE_BYTES_MAX) {
        buf_append_slice(&text, buf_slice(&commands));
    } else {
        buf_append_text(&text, "; ");
        last_save_advise_generally(buf_text(&path), &text);
    }
    buf_append_slice(out, buf_slice(&text));
    return true;
}

int64_t last_save_timeout_ns(const struct client_conf *conf)
{
    return conf->counts_silence ? TIMEOUT_NS : conf->timeout_ns;
}

bool last_save_advise(struct client *c, struct slice key, struct buf *out)
{
    CLEANUP(search_fini) struct search s = {.key = key};
    struct slice scope = c->scope;
    bool is_found;

    store_view_init(&s.view, c);
    note_history_init(&s.notes);
    c->deadline_ns = clock_monotonic_ns() + last_save_timeout_ns(c->conf);
    is_found = !slice_ends_with_slash(key) && advise(&s, out);
    c->deadline_ns = 0;
    c->scope = scope;
    return is_found;
}

bool last_save_find_target(struct client *c, struct slice key, int64_t rev, struct buf *out)
{
    CLEANUP(search_fini) struct search s = {.key = key, .last.rev = rev};
    struct slice scope = c->scope;
    struct error ignored;
    bool is_found;

    store_view_init(&s.view, c);
    note_history_init(&s.notes);
    c->deadline_ns = clock_monotonic_ns() + last_save_timeout_ns(c->conf);
    is_found = !slice_ends_with_slash(key) && find_last_change(&s, &ignored) == ST_OK && !slice_equal(s.key, key);
    c->deadline_ns = 0;
    c->scope = scope;
    if (is_found)
        key_to_shell_path(s.key, out);
    return is_found;
}

void last_save_advise_generally(const char *path, struct buf *out)
{
    buf_append_text(out, "to take a save back, find the last revision before all of its lines in raftctl log, and run ");
    buf_printf(out, "raftctl revert --to REVISION %s", path);
}
