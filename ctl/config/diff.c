/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl diff: compares the keys at a path in one revision with another revision, or with a local directory. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "common/decimal.h"
#include "common/mem.h"
#include "ctl/config/commands.h"
#include "ctl/config/revision_at.h"
#include "ctl/config/source.h"
#include "ctl/config/text_diff.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/path.h"
#include "ctl/tree/path_history.h"
#include "ctl/tree/signature.h"
#include "ctl/tree/summary.h"
#include "ctl/tree/tree.h"

#define LABEL_BYTES_MAX 65536u /* a label is an argument of diff(1), and Linux limits each to 128 KiB */

#define REVISION_DIGITS_MAX 18
#define BATCH_BYTES (4u << 20)
#define FETCH_BYTES (256u << 10) /* of the values in one response, which must cross a slow link within --command-timeout */

struct diff_conf {
    struct client_conf client;
    const char *words[3]; /* OLD, NEW, PATH; or one of the first two, and PATH */
    struct source_conf source;
    bool is_brief;
};

static const struct option_row rows[] = {
    SOURCE_OPTIONS(struct diff_conf),
    {"brief", OPTION_BOOL, offsetof(struct diff_conf, is_brief), "false", 0, 0, "List only the changed files, without their lines."},
};

/* One side of the comparison. */
struct side {
    const char *dir;  /* NULL: a revision */
    const char *time; /* that stands for the revision, or NULL */
    int64_t rev;      /* 0: the current one */
    struct listing listing;
    struct tree files;
};

struct change {
    struct entry old, new; /* the mode of an absent one is 0 */
    bool has_lines;
};

/* The changes that are not printed yet. Their values are fetched together, and compared in one run of diff(1). */
struct batch {
    struct change *list;
    size_t count, cap;
    size_t pair_count, bytes; /* of the changes that have lines */
};

struct comparison {
    struct side old, new;
    struct source source;
    struct key_filter filter;
    struct buf key, prefix; /* the path as a file and as a directory */
    struct client *client;
    bool is_brief;
    struct batch batch;
    struct text_diff text_diff;
    struct error *error;
};

static void comparison_fini(struct comparison *c)
{
    text_diff_fini(&c->text_diff);
    free(c->batch.list);
    tree_fini(&c->old.files);
    listing_fini(&c->old.listing);
    tree_fini(&c->new.files);
    listing_fini(&c->new.listing);
    source_close(&c->source);
    buf_fini(&c->key);
    buf_fini(&c->prefix);
}

/* ---- reading ---- */

static bool is_number(const char *word)
{
    return *word && !word[strspn(word, "0123456789")];
}

static bool is_time(const char *word)
{
    struct stat s;

    return revision_at_accepts(word) && !(stat(word, &s) == 0 && S_ISDIR(s.st_mode));
}

/* `word` is NULL for the current revision. */
static enum status parse_side(const char *word, struct side *s, struct error *ret_error)
{
    uint64_t rev;

    if (word && is_time(word)) {
        s->time = word;
        return ST_OK;
    }
    if (!word || !is_number(word)) {
        s->dir = word;
        return ST_OK;
    }
    s->rev = 0;
    if (strlen(word) <= REVISION_DIGITS_MAX && decimal_parse(slice_of_text(word), INT64_MAX, &rev))
        s->rev = (int64_t)rev;
    if (!s->rev)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s is not a revision; for a directory of that name, write ./%s", word, word);
    return ST_OK;
}

static enum status read_file(struct key_set *k, struct client *client, struct slice key, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf attributes = {0};

    attributes_key(false, key, &attributes);
    RETURN_IF_ERROR(key_set_read_each(k, client, (struct slice[]){buf_slice(&attributes)}, 1, ret_error));
    k->accepts_digests = true;
    return key_set_read(k, client, key, slice_of(NULL, 0), ret_error);
}

/* Between two revisions the path may also be a file. A user may have permission for only the file or only the directory. */
static enum status read_keys(const struct comparison *c, struct side *s, struct client *client, struct error *ret_error)
{
    struct key_set *k = &s->listing.keys;
    enum status st = listing_read_comparable(&s->listing, client, buf_slice(&c->prefix), s->rev, ret_error), file_status;

    if (c->old.dir || c->new.dir || buf_len(&c->key) == buf_len(&c->prefix) || (st != ST_OK && st != ST_PERMISSION_DENIED))
        return st;
    file_status = read_file(k, client, buf_slice(&c->key), ret_error);
    key_set_sort(k);
    return file_status == ST_PERMISSION_DENIED ? st : file_status;
}

/* A publication leaves the setgid bit of a directory as it is, so that is no difference from a local directory. */
static void keep_published_modes(struct tree *t)
{
    for (size_t i = 0; i < t->count; i++) {
        struct entry *e = &t->list[i];
        e->mode = entry_published_mode(e->mode);
        e->directory_mode = entry_published_mode(e->directory_mode);
    }
}

static bool has_local_side(const struct comparison *c)
{
    return c->old.dir || c->new.dir;
}

static enum status get_stored_keys(void *arg, const struct key_set **ret_keys, struct error *ret_error)
{
    const struct side *s = arg;

    (void)ret_error;
    *ret_keys = &s->listing.keys;
    return ST_OK;
}

/* A local side needs the listing of the other one. */
static enum status read_side(struct comparison *c, struct side *s, struct client *client, struct error *ret_error)
{
    const struct source_base base = {c->is_brief ? SOURCE_FOR_NAMES : SOURCE_FOR_LINES, get_stored_keys, c->old.dir ? &c->new : &c->old};
    enum status st;

    tree_init(&s->files, buf_slice(&c->prefix));
    if (s->dir)
        return source_read(&c->source, s->dir, &base, &s->files, ret_error);
    if (s->time)
        RETURN_IF_ERROR(revision_at_find(client, buf_slice(has_local_side(c) ? &c->prefix : &c->key), s->time, &s->rev, ret_error));
    st = read_keys(c, s, client, ret_error);
    s->rev = s->listing.keys.rev;
    if (st == ST_COMPACTED)
        return error_set(ret_error, st, "revision %" PRId64 " has been compacted; raftctl log lists the revisions that remain", s->rev);
    if (st == ST_FUTURE_REV)
        return error_set(ret_error, st, "revision %" PRId64 " does not exist yet; raftctl log lists the revisions", s->rev);
    RETURN_IF_ERROR(st);
    tree_add_keys(&s->files, &s->listing.keys);
    if (has_local_side(c))
        keep_published_modes(&s->files);
    return ST_OK;
}

/* ---- printing ---- */

static void append_label(const struct side *s, const struct entry *e, struct buf *ret_label)
{
    if (!e->mode) {
        buf_append_text(ret_label, "/dev/null");
        return;
    }
    key_to_path(e->key, ret_label);
    if (buf_len(ret_label) > LABEL_BYTES_MAX) {
        ret_label->end = ret_label->start + LABEL_BYTES_MAX;
        buf_append_text(ret_label, "...");
    }
    if (s->dir)
        buf_append_text(ret_label, "\t(local)");
    else
        buf_printf(ret_label, "\t(revision %" PRId64 ")", s->rev);
}

static enum status print_summary(const struct comparison *c, const struct change *ch)
{
    struct slice key = ch->new.mode ? ch->new.key : ch->old.key;

    summary_line_print(&(struct summary_line){key, ch->old.mode, ch->new.mode, ch->has_lines}, true);
    if (ferror(stdout)) /* for example, the reader of a pipe has exited */
        return error_set(c->error, ST_IO, "cannot write to standard output");
    return ST_OK;
}

static enum status print_lines(struct comparison *c, const struct change *ch, const struct text_pair *pair)
{
    CLEANUP(buf_fini) struct buf old_label = {0}, new_label = {0};

    append_label(&c->old, &ch->old, &old_label);
    append_label(&c->new, &ch->new, &new_label);
    return text_diff_print(&c->text_diff, pair, buf_text(&old_label), buf_text(&new_label), c->error);
}

/* Makes `values` hold the batch's keys of one side, with their values. The listing keeps the digests, so that the values do not pile up. */
static enum status fetch_values(const struct comparison *c, const struct side *s, struct key_set *values)
{
    struct slice keys[TEXT_DIFF_PAIRS_MAX];
    size_t count = 0, bytes = 0;

    key_set_init(values);
    values->rev = s->rev;
    for (size_t i = 0; i < c->batch.count; i++) {
        struct change *ch = &c->batch.list[i];
        struct entry *e = s == &c->old ? &ch->old : &ch->new;
        Mvccpb__KeyValue *copy;

        if (!ch->has_lines || !e->kv)
            continue;
        if (bytes + entry_size(e) > FETCH_BYTES) {
            RETURN_IF_ERROR(key_set_fetch_values(values, c->client, keys, count, c->error));
            count = bytes = 0;
        }
        copy = arena_alloc(&values->arena, sizeof *copy);
        *copy = *e->kv;
        e->kv = copy;
        keys[count++] = e->key;
        bytes += entry_size(e);
        key_set_append(values, copy);
    }
    return key_set_fetch_values(values, c->client, keys, count, c->error);
}

static enum status print_batch(struct comparison *c)
{
    CLEANUP(key_set_fini) struct key_set old_values = {0}, new_values = {0};
    struct text_pair pairs[TEXT_DIFF_PAIRS_MAX] = {0};
    struct batch *b = &c->batch;

    RETURN_IF_ERROR(fetch_values(c, &c->old, &old_values));
    RETURN_IF_ERROR(fetch_values(c, &c->new, &new_values));
    for (size_t i = 0, at = 0; i < b->count; i++)
        if (b->list[i].has_lines)
            pairs[at++] = (struct text_pair){entry_value(&b->list[i].old), entry_value(&b->list[i].new)};
    text_diff_prepare(&c->text_diff, pairs, b->pair_count);
    for (size_t i = 0, at = 0; i < b->count; i++) {
        RETURN_IF_ERROR(print_summary(c, &b->list[i]));
        if (b->list[i].has_lines)
            RETURN_IF_ERROR(print_lines(c, &b->list[i], &pairs[at++]));
    }
    b->count = b->pair_count = b->bytes = 0;
    return ST_OK;
}

static enum status on_change(void *arg, const struct entry *old, const struct entry *new)
{
    struct comparison *c = arg;
    const struct entry absent = {0};
    struct change ch = {.old = old ? *old : absent, .new = new ? *new : absent};
    struct batch *b = &c->batch;

    if (!c->old.dir && !c->new.dir && source_excludes_key(&c->source, &c->filter, buf_slice(&c->prefix), (new ? new : old)->key))
        return ST_OK;
    if (((c->old.dir && !old) || (c->new.dir && !new)) && signature_is_key((new ? new : old)->key)) /* publish --sign adds it */
        return ST_OK;
    ch.has_lines = !entry_has_same_value(&ch.old, &ch.new);
    if (c->is_brief || (!ch.has_lines && !b->count))
        return print_summary(c, &ch);
    b->list = mem_grow(b->list, &b->cap, b->count + 1, sizeof *b->list);
    b->list[b->count++] = ch;
    if (!ch.has_lines)
        return ST_OK;
    b->pair_count++;
    b->bytes += entry_size(&ch.old) + entry_size(&ch.new);
    return b->pair_count == TEXT_DIFF_PAIRS_MAX || b->bytes >= BATCH_BYTES ? print_batch(c) : ST_OK;
}

/* ---- the command ---- */

static enum status parse_words(const char *const *words, struct comparison *c, struct error *ret_error)
{
    const char *old = words[0], *new = words[1], *path = words[2];

    if (!path) {
        old = is_number(words[0]) || is_time(words[0]) ? words[0] : NULL;
        new = old ? NULL : words[0];
        path = words[1];
    }
    RETURN_IF_ERROR(parse_side(old, &c->old, ret_error));
    RETURN_IF_ERROR(parse_side(new, &c->new, ret_error));
    if (c->old.dir && c->new.dir)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "diff needs a revision on one side, for example: raftctl diff 42 ./app /app");
    RETURN_IF_ERROR(path_to_key(path, &c->key, ret_error));
    return path_to_prefix(path, &c->prefix, ret_error);
}

static enum status reject_local_options(const struct source_conf *conf, struct error *ret_error)
{
    if (conf->ref)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--git needs a local directory, for example: raftctl diff ./app /app --git HEAD");
    if (conf->copies_unsafe_links)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--copy-unsafe-links needs a local directory, for example: raftctl diff ./app /app");
    if (conf->chmod)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--chmod needs a local directory, for example: raftctl diff ./app /app --chmod F600");
    return ST_OK;
}

static enum status run_diff(struct command_call *call, struct error *ret_error)
{
    const struct diff_conf *conf = call->conf;
    struct client *client = call->client;
    CLEANUP(comparison_fini) struct comparison c = {.client = client, .is_brief = conf->is_brief, .error = ret_error};

    RETURN_IF_ERROR(parse_words(conf->words, &c, ret_error));
    if (!c.old.dir && !c.new.dir)
        RETURN_IF_ERROR(reject_local_options(&conf->source, ret_error));
    RETURN_IF_ERROR(source_open(&c.source, &conf->source, ret_error));
    RETURN_IF_ERROR(client_open(client, &conf->client, ret_error));
    client->scope = buf_slice(&c.prefix);
    RETURN_IF_ERROR(read_side(&c, c.old.dir ? &c.new : &c.old, client, ret_error));
    RETURN_IF_ERROR(read_side(&c, c.old.dir ? &c.old : &c.new, client, ret_error));
    if (!c.old.dir && !c.new.dir && !c.old.listing.keys.count && !c.new.listing.keys.count)
        RETURN_IF_ERROR(path_check_not_denied(client, buf_slice(&c.key), ret_error));
    RETURN_IF_ERROR(tree_compare(&c.old.files, &c.new.files, on_change, &c));
    return print_batch(&c);
}

const struct command diff_command = {
    .name = "diff",
    .arguments = "[OLD] NEW PATH",
    .summary = "Compare a local directory or a revision with another revision.",
    .details = "OLD and NEW are revisions, times such as 14:30, ages such as 15m, or local directories. If only one is given, the\n"
               "other is the current revision.",
    .example = "raftctl diff ./app /app",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct diff_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_diff,
};
