/* SPDX-License-Identifier: Apache-2.0 */
/* The store is read, compared with the directory, and changed if nobody else has changed it meanwhile; else again. */
#include "ctl/config/publish.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/escape.h"
#include "ctl/config/rollback.h"
#include "proto/pending.h"

struct publish_conf {
    struct client_conf client;
    const char *words[2]; /* DIR, PATH */
    int64_t confirm_ns;   /* 0: it stays anyway */
    bool is_dry, help;
};

static const struct option_row rows[] = {
    {"confirm", OPTION_DURATION, offsetof(struct publish_conf, confirm_ns), "0s", 0, PENDING_SECONDS_MAX *NS_PER_S,
     "the cluster takes it back after that time, unless raftctl confirm comes"},
    {"dry-run", OPTION_BOOL, offsetof(struct publish_conf, is_dry), "false", 0, 0, "check and print what would change, but change nothing"},
    CLIENT_OPTIONS(struct publish_conf, client),
    {"help", OPTION_BOOL, offsetof(struct publish_conf, help), "false", 0, 0, "print this"},
};
static const struct option_table table = {.rows = rows,
                                          .row_count = sizeof rows / sizeof *rows,
                                          .env_prefix = CLIENT_ENVIRONMENT,
                                          .words_offset = offsetof(struct publish_conf, words),
                                          .word_count_max = 2,
                                          .word_count_min = 2};

struct publishing {
    const struct publish_conf *conf;
    struct client *client;
    struct buf prefix; /* of the directory in the store */
    struct slice top;  /* of those above it: as far as somebody else's publication is asked for */
    struct difference_ranges ranges;
    struct tree tree;
};

static enum status read_store(struct publishing *p, struct keys *there, struct error *ret_error)
{
    const struct difference_ranges *r = &p->ranges;
    const struct {
        const struct buf *from, *end;
    } parts[] = {{&r->own, NULL}, {&r->own_stamp, NULL}, {&r->below, &r->below_end}, {&r->content, &r->content_end}};
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < sizeof parts / sizeof *parts; i++)
        st = keys_read(there, p->client, buf_slice(parts[i].from), parts[i].end ? buf_slice(parts[i].end) : slice_of(NULL, 0), ret_error);
    return st;
}

/* Whatever the difference relies on is still so, and then it is made. */
static void add_changes(const struct publishing *p, const struct keys *there, const struct difference *d, struct changes *c)
{
    const struct difference_ranges *r = &p->ranges;
    const Mvccpb__KeyValue *own = keys_find(there, buf_slice(&r->own));
    struct buf end = {0};

    changes_if_rev(c, buf_slice(&r->own), own ? own->mod_revision : 0);
    changes_if_none_newer(c, buf_slice(&r->below), buf_slice(&r->below_end), there->rev);
    changes_if_none_newer(c, buf_slice(&r->content), buf_slice(&r->content_end), there->rev);
    for (size_t i = 0; i < d->wanted_count; i++) {
        const struct wanted *w = &d->wanted[i];
        if (!w->is_stamp && keys_find(there, w->key))
            changes_if_there(c, w->key);
        if (w->is_written)
            changes_put(c, w->key, w->value);
    }
    for (size_t i = 0; i < d->removed_count; i++) {
        buf_clear(&end);
        buf_append_slice(&end, d->removed[i].last);
        buf_append_byte(&end, 0);
        changes_delete(c, d->removed[i].from, buf_slice(&end));
    }
    buf_fini(&end);
}

/* Whole ones. */
static int64_t confirm_seconds(const struct publish_conf *conf)
{
    return (conf->confirm_ns + NS_PER_S - 1) / NS_PER_S;
}

static void print_published(const struct publish_conf *conf, size_t count, int64_t rev)
{
    struct buf advice = {0};

    if (conf->confirm_ns) {
        buf_append_text(&advice, ", taken back unless this comes in time: raftctl confirm ");
        escape_shell_word(slice_of_text(conf->words[1]), &advice);
    }
    printf("revision %" PRId64 ": %zu change%s%s\n", rev, count, count == 1 ? "" : "s", buf_text(&advice));
    buf_fini(&advice);
}

/* *ret_rev 0: somebody else was faster. */
static enum status make_changes(struct publishing *p, const struct keys *there, const struct difference *d, int64_t *ret_rev,
                                struct error *ret_error)
{
    struct changes c;
    enum status st = ST_OK;

    changes_init(&c, 2 * d->wanted_count + d->removed_count + 5 + buf_len(&p->prefix) / 2, buf_slice(&p->prefix));
    if (p->conf->is_dry)
        changes_make_dry(&c);
    add_changes(p, there, d, &c);
    provisional_add_conditions(&c, buf_slice(&p->prefix), p->top);
    if (p->conf->confirm_ns)
        st = provisional_add(&c, buf_slice(&p->prefix), confirm_seconds(p->conf), d, there, ret_error);
    if (st == ST_OK)
        st = changes_commit(&c, p->client, ret_rev, ret_error);
    changes_fini(&c);
    return st;
}

static enum status attempt(struct publishing *p, bool *ret_done, struct error *ret_error)
{
    struct keys there;
    struct difference d = {0};
    int64_t rev = 0;
    enum status st;

    keys_init(&there);
    st = read_store(p, &there, ret_error);
    if (st == ST_OK) {
        difference_make(&d, &p->ranges, &there, &p->tree);
        /* Even if there is no difference: the files may be about to be rolled back. */
        st = provisional_check_none(p->client, buf_slice(&p->prefix), p->conf->is_dry, &p->top, ret_error);
    }
    if (st == ST_OK && !d.told.count) {
        if (!p->conf->is_dry)
            printf("revision %" PRId64 ": nothing to change\n", there.rev);
        *ret_done = true;
    }
    if (st == ST_OK && !*ret_done && p->conf->confirm_ns)
        st = provisional_check(p->client, &there, ret_error);
    if (st == ST_OK && !*ret_done) {
        st = make_changes(p, &there, &d, &rev, ret_error);
        *ret_done = rev != 0;
    }
    if (rev && p->conf->is_dry)
        told_print(&d.told);
    else if (rev)
        print_published(p->conf, d.told.count, rev);
    difference_fini(&d);
    keys_fini(&there);
    return st;
}

static enum status publish(const struct publish_conf *conf, struct client *client, struct error *ret_error)
{
    struct publishing p = {.conf = conf, .client = client};
    bool is_done = false;
    int64_t until;
    enum status st = tree_prefix_of(conf->words[1], &p.prefix, ret_error);

    if (st != ST_OK) {
        buf_fini(&p.prefix);
        return st;
    }
    difference_ranges_of(&p.ranges, buf_slice(&p.prefix));
    st = tree_read(&p.tree, conf->words[0], buf_slice(&p.prefix), ret_error);
    if (st == ST_OK)
        st = client_open(client, &conf->client, ret_error);
    until = st == ST_OK ? loop_now_ns(client->loop) + conf->client.timeout_ns : 0;
    do
        st = st == ST_OK ? attempt(&p, &is_done, ret_error) : st;
    while (st == ST_OK && !is_done && loop_now_ns(client->loop) < until);
    if (st == ST_OK && !is_done)
        st = error_set(ret_error, ST_BUSY, "%s: others change it all the time: nothing was published. Try again when they are done",
                       conf->words[1]);
    tree_fini(&p.tree);
    difference_ranges_fini(&p.ranges);
    buf_fini(&p.prefix);
    return st;
}

enum status publish_command(int argc, char **argv, struct error *ret_error)
{
    struct publish_conf conf = {0};
    struct client client = {0};
    enum status st = client_parse(&table, &conf, argc, argv, ret_error);

    if (st != ST_OK)
        return st;
    if (conf.help) {
        printf("usage: raftctl publish DIR PATH [OPTIONS]\nThe directory DIR becomes the one at PATH in the store, in one revision.\n\n");
        options_print_help(&table);
        return ST_OK;
    }
    if (!conf.words[1])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "publish what, and where? raftctl publish DIR /app");
    st = publish(&conf, &client, ret_error);
    client_close(&client);
    return st;
}
