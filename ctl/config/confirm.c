/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl confirm: what would be taken back stays. */
#include <inttypes.h>
#include <stdio.h>

#include "ctl/config/pending_state.h"
#include "ctl/config/rollback.h"
#include "ctl/config/local_tree.h"
#include "proto/pending.h"

struct confirm_conf {
    struct client_conf client;
    const char *words[1]; /* PATH */
    bool help;
};

static const struct option_row rows[] = {
    CLIENT_OPTIONS(struct confirm_conf, client),
    {"help", OPTION_BOOL, offsetof(struct confirm_conf, help), "false", 0, 0, "print this"},
};
static const struct option_table table = {.rows = rows,
                                          .row_count = sizeof rows / sizeof *rows,
                                          .env_prefix = CLIENT_ENVIRONMENT,
                                          .words_offset = offsetof(struct confirm_conf, words),
                                          .word_count_max = 1};

/* The confirmation has succeeded, so a failure here only makes the message less specific. */
static bool is_obsolete(struct client *client, const Mvccpb__KeyValue *pending)
{
    enum pending_state state = PENDING_INTACT;
    struct error ignored;

    return pending_state_read(client, pending, &state, &ignored) == ST_OK && state == PENDING_OBSOLETE;
}

static void print_confirmed(struct client *client, const struct keys *k)
{
    struct buf path = {0};
    struct slice prefix;
    int64_t seconds;

    for (size_t i = 0; i < k->count; i++)
        if (pending_parse(key_of(k->list[i]), &prefix, &seconds)) {
            buf_clear(&path);
            tree_path_of(prefix, &path);
            printf("%s: revision %" PRId64 " %s\n", buf_text(&path), k->list[i]->mod_revision,
                   is_obsolete(client, k->list[i]) ? "was already reverted or overwritten; its rollback is cancelled" : "stays");
        }
    buf_fini(&path);
}

/* *ret_done: else something was taken back just now, or is new. */
static enum status attempt(struct client *client, struct slice prefix, bool *ret_done, struct error *ret_error)
{
    struct keys k;
    struct changes c;
    int64_t rev = 0;
    enum status st;

    keys_init(&k);
    st = provisional_read(client, prefix, &k, ret_error);
    if (st == ST_OK && !k.count)
        st = error_set(ret_error, ST_NOT_FOUND, "nothing is to be confirmed there: it was before, or was taken back. raftctl log tells");
    if (st == ST_OK) {
        changes_init(&c, 2 * k.count, prefix);
        for (size_t i = 0; i < k.count; i++) {
            changes_if_rev(&c, key_of(k.list[i]), k.list[i]->mod_revision);
            changes_delete(&c, key_of(k.list[i]), slice_of(NULL, 0));
        }
        st = changes_commit(&c, client, &rev, ret_error);
        changes_fini(&c);
    }
    if (rev)
        print_confirmed(client, &k);
    *ret_done = rev != 0;
    keys_fini(&k);
    return st;
}

enum status confirm_command(int argc, char **argv, struct error *ret_error)
{
    struct confirm_conf conf = {0};
    struct client client = {0};
    struct buf prefix = {0};
    bool is_done = false;
    enum status st = client_parse(&table, &conf, argc, argv, ret_error);

    if (st == ST_OK && conf.help) {
        printf("usage: raftctl confirm [PATH] [OPTIONS]\nWhat was published with --confirm, at PATH and below, stays.\n\n");
        options_print_help(&table);
        return ST_OK;
    }
    if (st == ST_OK)
        st = tree_prefix_of(conf.words[0] ? conf.words[0] : "/", &prefix, ret_error);
    if (st == ST_OK)
        st = client_open(&client, &conf.client, ret_error);
    while (st == ST_OK && !is_done)
        st = attempt(&client, buf_slice(&prefix), &is_done, ret_error);
    client_close(&client);
    buf_fini(&prefix);
    return st;
}
