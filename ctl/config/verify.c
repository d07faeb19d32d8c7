/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl verify: checks the signatures that cover a path and its parts. It hashes the values itself, and does not trust the member. */
#include "ctl/config/commands.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/sign/signed_tree.h"
#include "ctl/tree/path.h"

struct verify_conf {
    struct client_conf client;
    const char *words[1]; /* PATH */
    const char *allowed_signers;
};

static const struct option_row rows[] = {
    {"allowed-signers", OPTION_FILE, offsetof(struct verify_conf, allowed_signers), "", 0, 0,
     "The allowed signing keys, in the format of ssh-keygen(1). Required."},
};

/* Lists PATH or, if that is a file, its directory. *prefix is shortened then. */
static enum status read_directory(struct listing *l, struct client *c, const char *path, struct slice *prefix, struct error *ret_error)
{
    struct slice file = slice_of(prefix->data, prefix->len - 1);
    bool exists;

    RETURN_IF_ERROR(listing_read(l, c, *prefix, 0, ret_error));
    exists = listing_has_files(l);
    if (!exists && file.len) {
        *prefix = parent_prefix(file);
        listing_fini(l);
        RETURN_IF_ERROR(listing_read(l, c, *prefix, 0, ret_error));
        exists = key_set_find(&l->keys, file) != NULL;
    }
    if (!exists)
        return error_set(ret_error, ST_NOT_FOUND, "%s: no such file or directory", path);
    return listing_read_marker_sizes(l, c, ret_error);
}

static enum status verify_listing(const struct verify_conf *conf, struct client *c, struct slice prefix, const struct listing *l,
                                  struct error *ret_error)
{
    struct signed_query q = {
        .client = c, .policy.allowed_signers = conf->allowed_signers, .prefix = prefix, .listing = l, .reads_values = true};
    CLEANUP(signed_tree_fini) struct signed_tree t = {0};
    CLEANUP(buf_fini) struct buf path = {0};

    RETURN_IF_ERROR(signed_tree_read(&t, &q, ret_error));
    key_to_path(t.files.prefix, &path);
    printf("revision %" PRId64 ": %s is signed by %.*s\n", l->version.read_rev, buf_text(&path), (int)t.files.signer.len,
           (const char *)t.files.signer.data);
    return ST_OK;
}

static enum status verify_nested(const struct verify_conf *conf, struct client *c, struct slice prefix, int64_t rev,
                                 struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};

    RETURN_IF_ERROR(listing_read(&l, c, prefix, rev, ret_error));
    RETURN_IF_ERROR(listing_read_marker_sizes(&l, c, ret_error));
    return verify_listing(conf, c, prefix, &l, ret_error);
}

/* A signature does not cover the signature files below it, but the hosts of those subdirectories go by them. */
static enum status verify(const struct verify_conf *conf, struct client *c, struct error *ret_error)
{
    struct slice prefix = c->scope;
    CLEANUP(listing_fini) struct listing l = {0};

    RETURN_IF_ERROR(read_directory(&l, c, conf->words[0], &prefix, ret_error));
    RETURN_IF_ERROR(verify_listing(conf, c, prefix, &l, ret_error));
    for (size_t i = l.first_file; i < l.keys.count; i++) {
        struct slice key = key_of(l.keys.list[i]), dir = parent_prefix(key);
        if (signature_is_key(key) && dir.len > c->scope.len && slice_has_prefix(dir, c->scope))
            RETURN_IF_ERROR(verify_nested(conf, c, dir, l.version.read_rev, ret_error));
    }
    return ST_OK;
}

static enum status run_verify(struct command_call *call, struct error *ret_error)
{
    const struct verify_conf *conf = call->conf;
    CLEANUP(buf_fini) struct buf prefix = {0};

    if (!*conf->allowed_signers)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "verify needs --allowed-signers FILE; give the file that the hosts use");
    RETURN_IF_ERROR(path_to_prefix(conf->words[0], &prefix, ret_error));
    RETURN_IF_ERROR(client_open(call->client, &conf->client, ret_error));
    call->client->scope = buf_slice(&prefix);
    return verify(conf, call->client, ret_error);
}

const struct command verify_command = {
    .name = "verify",
    .arguments = "PATH",
    .summary = "Check that PATH is signed by an allowed signing key, and unchanged.",
    .details = "It also checks each subdirectory that has a signature of its own.",
    .example = "raftctl verify /app --allowed-signers /etc/raftfs/allowed_signers",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct verify_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_verify,
};
