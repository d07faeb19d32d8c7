/* SPDX-License-Identifier: Apache-2.0 */
/* A change is undone by another one, which can be undone, too. */
#include "ctl/config/revert.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "ctl/config/rollback_history.h"
#include "ctl/config/local_tree.h"
#include "ctl/config/undo.h"

struct revert_conf {
    struct client_conf client;
    const char *words[2]; /* REVISION, PATH */
    bool is_forced, is_dry, help;
};

static const struct option_row rows[] = {
    {"force", OPTION_BOOL, offsetof(struct revert_conf, is_forced), "false", 0, 0, "also what was changed again since, or taken back"},
    {"dry-run", OPTION_BOOL, offsetof(struct revert_conf, is_dry), "false", 0, 0, "check and print what would change, but change nothing"},
    CLIENT_OPTIONS(struct revert_conf, client),
    {"help", OPTION_BOOL, offsetof(struct revert_conf, help), "false", 0, 0, "print this"},
};
static const struct option_table table = {.rows = rows,
                                          .row_count = sizeof rows / sizeof *rows,
                                          .env_prefix = CLIENT_ENVIRONMENT,
                                          .words_offset = offsetof(struct revert_conf, words),
                                          .word_count_max = 2,
                                          .word_count_min = 1};

/* The first one is named. */
static enum status check_since(const struct undo *u, struct error *ret_error)
{
    struct buf said = {0};
    size_t count = 0;

    for (size_t i = 0; i < u->count; i++) {
        int64_t rev;
        if (!undo_is_outdated(u, &u->list[i], &rev) || count++)
            continue;
        tree_path_of(u->list[i].key, &said);
        if (rev)
            buf_printf(&said, " was changed again by revision %" PRId64, rev);
        else
            buf_append_text(&said, " was removed since");
    }
    if (count > 1)
        buf_printf(&said, ", and %zu more", count - 1);
    if (count)
        error_set(ret_error, ST_STALE, "%s: nothing was undone. --force undoes it all the same", buf_text(&said));
    buf_fini(&said);
    return count ? ST_STALE : ST_OK;
}

/* *ret_done: else somebody else was faster. */
static enum status attempt(struct undo *u, const struct revert_conf *conf, struct client *client, bool *ret_done, struct error *ret_error)
{
    struct changes c;
    struct told told = {0};
    int64_t rev = 0;
    enum status st = conf->is_forced ? ST_OK : check_since(u, ret_error);

    if (st != ST_OK)
        return st;
    undo_make(u, conf->is_dry, &c, &told);
    st = changes_commit(&c, client, &rev, ret_error);
    if (st == ST_PERMISSION_DENIED && !u->is_confined) { /* who may write a file may not write the time of its directory */
        u->is_confined = true;
        st = ST_OK;
    }
    if (rev && conf->is_dry)
        told_print(&told);
    else if (rev)
        printf("revision %" PRId64 ": %zu change%s undone\n", rev, u->count, u->count == 1 ? "" : "s");
    *ret_done = rev != 0;
    told_fini(&told);
    changes_fini(&c);
    return st;
}

static enum status check_not_taken_back(struct client *client, struct slice key, int64_t rev, struct error *ret_error)
{
    struct taken_back t = {0};
    enum status st = taken_back_read(&t, client, key, rev, rev, ret_error);

    if (st == ST_OK && t.count)
        st = error_set(
            ret_error, ST_STALE,
            "in revision %" PRId64 " the cluster took back what nobody had confirmed: nothing was undone. --force brings that back", rev);
    taken_back_fini(&t);
    return st;
}

static enum status revert(const struct revert_conf *conf, struct client *client, struct slice key, int64_t rev, struct error *ret_error)
{
    struct undo u;
    bool is_done = false;
    int64_t until = loop_now_ns(client->loop) + conf->client.timeout_ns;
    enum status st = undo_read(&u, client, key, rev, ret_error);

    if (st == ST_COMPACTED)
        error_set(ret_error, st, "what was before revision %" PRId64 " is compacted: it cannot be undone any more", rev);
    if (st == ST_OK && !u.count)
        st = error_set(ret_error, ST_NOT_FOUND, "revision %" PRId64 " has changed nothing there: raftctl log tells what did", rev);
    if (st == ST_OK && !conf->is_forced)
        st = check_not_taken_back(client, key, rev, ret_error);
    while (st == ST_OK && !is_done) {
        st = attempt(&u, conf, client, &is_done, ret_error);
        if (st == ST_OK && !is_done)
            st = loop_now_ns(client->loop) < until ? undo_read_now(&u, client, ret_error)
                                                   : error_set(ret_error, ST_BUSY, "others change it all the time: nothing was undone");
    }
    undo_fini(&u);
    return st;
}

static enum status parse_revision(const char *text, int64_t *ret_rev, struct error *ret_error)
{
    char *end;
    long long rev = strtoll(text, &end, 10);

    if (end == text || *end || rev < 2 || rev == INT64_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "\"%s\" is no revision that has changed anything: raftctl log tells which have",
                         text);
    *ret_rev = rev;
    return ST_OK;
}

enum status revert_command(int argc, char **argv, struct error *ret_error)
{
    struct revert_conf conf = {0};
    struct client client = {0};
    struct buf key = {0};
    int64_t rev = 0, newest = 0;
    enum status st = client_parse(&table, &conf, argc, argv, ret_error);

    if (st == ST_OK && conf.help) {
        printf("usage: raftctl revert REVISION [PATH] [OPTIONS]\nWhat the revision has changed, at PATH and below, becomes what it was "
               "before.\n\n");
        options_print_help(&table);
        return ST_OK;
    }
    if (st == ST_OK && !conf.words[0])
        st = error_set(ret_error, ST_NOT_UNDERSTOOD, "which revision? raftctl log /app tells what was changed");
    if (st == ST_OK)
        st = parse_revision(conf.words[0], &rev, ret_error);
    if (st == ST_OK)
        st = tree_key_of(conf.words[1] ? conf.words[1] : "/", &key, ret_error);
    if (st == ST_OK)
        st = client_open(&client, &conf.client, ret_error);
    if (st == ST_OK)
        st = keys_newest(&client, buf_slice(&key), &newest, ret_error);
    if (st == ST_OK && rev > newest)
        st = error_set(ret_error, ST_FUTURE_REV, "there is no revision %" PRId64 " yet: the newest is %" PRId64, rev, newest);
    if (st == ST_OK)
        st = revert(&conf, &client, buf_slice(&key), rev, ret_error);
    client_close(&client);
    buf_fini(&key);
    return st;
}
