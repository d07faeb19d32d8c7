/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl confirm: cancels the rollback of unconfirmed publications. */
#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/config/commands.h"
#include "ctl/config/pending_state.h"
#include "ctl/config/rollback.h"
#include "ctl/tree/path.h"
#include "proto/pending.h"

struct confirm_conf {
    struct client_conf client;
    const char *words[1]; /* PATH */
};

/* The confirmation has succeeded, so a failure here only makes the message less specific. */
static bool is_obsolete(struct client *client, const Mvccpb__KeyValue *pending)
{
    enum pending_state state = PENDING_INTACT;
    struct error ignored;

    return pending_state_read(client, pending, &state, &ignored) == ST_OK && state == PENDING_OBSOLETE;
}

static void print_confirmed(struct client *client, const struct key_set *k)
{
    CLEANUP(buf_fini) struct buf path = {0};
    struct slice prefix;
    int64_t seconds;

    for (size_t i = 0; i < k->count; i++)
        if (pending_parse(key_of(k->list[i]), &prefix, &seconds)) {
            buf_clear(&path);
            key_to_path(prefix, &path);
            printf("%s: revision %" PRId64 " %s\n", buf_text(&path), k->list[i]->mod_revision,
                   is_obsolete(client, k->list[i]) ? "was already reverted or overwritten; its rollback is cancelled"
                                                   : "is confirmed and stays");
        }
}

/* *ret_done is false if a rollback key changed concurrently, so that the caller must retry. */
static enum status try_confirm(struct client *client, struct slice prefix, bool *ret_done, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    int64_t rev = 0;

    key_set_init(&k);
    RETURN_IF_ERROR(rollback_read_pending(client, prefix, &k, ret_error));
    if (!k.count)
        return error_set(ret_error, ST_NOT_FOUND,
                         "no publication at that path awaits confirmation; it may already be confirmed or rolled back (see raftctl log)");
    RETURN_IF_ERROR(rollback_cancel(client, prefix, k.list, k.count, false, &rev, ret_error));
    *ret_done = rev != 0;
    if (!rev)
        return ST_OK;
    print_confirmed(client, &k);
    for (size_t i = 0; i < k.count; i++)
        rollback_discard(client, k.list[i]);
    return ST_OK;
}

static enum status run_confirm(struct command_call *call, struct error *ret_error)
{
    const struct confirm_conf *conf = call->conf;
    CLEANUP(buf_fini) struct buf prefix = {0};
    bool is_done = false;

    RETURN_IF_ERROR(path_to_prefix(conf->words[0] ? conf->words[0] : "/", &prefix, ret_error));
    RETURN_IF_ERROR(client_open(call->client, &conf->client, ret_error));
    call->client->scope = buf_slice(&prefix);
    while (!is_done)
        RETURN_IF_ERROR(try_confirm(call->client, buf_slice(&prefix), &is_done, ret_error));
    return ST_OK;
}

const struct command confirm_command = {
    .name = "confirm",
    .arguments = "[PATH]",
    .summary = "Keep a publication that was made with --confirm.",
    .details = "It cancels the rollbacks at or below PATH, which is / by default.",
    .example = "raftctl confirm /app",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct confirm_conf),
    .run_fn = run_confirm,
};
