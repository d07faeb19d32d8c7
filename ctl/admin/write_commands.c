/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl put and rm. Each looks up its path, and commits one transaction that fails if that result is outdated; then it starts again. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/file.h"
#include "common/limits.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/runner.h"
#include "ctl/rollout/records/record_store.h"
#include "ctl/tree/file_tree.h"
#include "fskeys/ns.h"
#include "proto/directory_ranges.h"

struct change {
    const struct admin_args *args;
    struct slice value;     /* put */
    mode_t mode;            /* put: including the file type; 0: keep it */
    mode_t new_file_mode;   /* put: applies if `mode` is 0 */
    const char *verb;       /* for the output */
    bool prints_mode;       /* put: the umask has made `mode` differ from the default */
    struct key_set records; /* rm: of the directories that it removes */
    struct buf records_ops; /* their deletion, which is left out if the store refuses it */
    struct store_view view;
    struct buf txn;
    /* Updates of the parent directory. They are left out if the user may not write them, or if the store is full and only deletes. */
    struct buf parent_ops;
};

typedef enum status (*plan_fn)(struct change *ch, struct error *ret_error);

static enum status send_txn(struct change *ch, bool updates_parent, int64_t *ret_rev, struct error *ret_error)
{
    const Etcdserverpb__TxnResponse *r = NULL;
    CLEANUP(buf_fini) struct buf request = {0};

    buf_append_slice(&request, buf_slice(&ch->txn));
    buf_append_slice(&request, buf_slice(&ch->records_ops));
    if (updates_parent)
        buf_append_slice(&request, buf_slice(&ch->parent_ops));
    RETURN_IF_ERROR(rpc_call(ch->view.client, RPC_TXN, buf_slice(&request), &ch->view.arena, &r, ret_error));
    *ret_rev = r->succeeded ? r->header->revision : 0;
    return ST_OK;
}

static enum status send_with_fallback(struct change *ch, int64_t *ret_rev, struct error *ret_error)
{
    enum status st = send_txn(ch, true, ret_rev, ret_error);

    if ((st == ST_PERMISSION_DENIED || st == ST_NO_SPACE || st == ST_INDEX_FULL) && buf_len(&ch->parent_ops))
        return send_txn(ch, false, ret_rev, ret_error);
    return st;
}

/* *ret_rev is 0 after a conflict with a concurrent change. */
static enum status commit(struct change *ch, int64_t *ret_rev, struct error *ret_error)
{
    struct client *c = ch->view.client;
    enum status st = send_with_fallback(ch, ret_rev, ret_error);
    struct error inner;

    if ((st == ST_PERMISSION_DENIED || st == ST_TOO_MANY_OPS) && buf_len(&ch->records_ops)) {
        buf_clear(&ch->records_ops);
        st = send_with_fallback(ch, ret_rev, ret_error);
    }
    if (st == ST_PERMISSION_DENIED)
        return client_explain_denial(c, ADVICE_READ_WRITE, c->scope, ret_error);
    if (!status_has_rule(st, RETRY_OUTCOME_UNKNOWN))
        return st;
    inner = *ret_error;
    return error_set(ret_error, st, "%s. The change may have been committed; check with raftctl log", inner.text);
}

static void change_fini(struct change *ch)
{
    key_set_fini(&ch->records);
    buf_fini(&ch->records_ops);
    store_view_fini(&ch->view);
    buf_fini(&ch->txn);
    buf_fini(&ch->parent_ops);
}

/* Prints the result. *ret_rev is 0 after a conflict. */
static enum status try_apply(const struct change *wanted, struct client *c, plan_fn plan, int64_t *ret_rev, struct error *ret_error)
{
    CLEANUP(change_fini) struct change ch = *wanted;

    store_view_init(&ch.view, c);
    key_set_init(&ch.records);
    RETURN_IF_ERROR(plan(&ch, ret_error));
    RETURN_IF_ERROR(commit(&ch, ret_rev, ret_error));
    if (!*ret_rev)
        return ST_OK;
    records_finish_removal(&ch.records, c, *ret_rev);
    if (ch.prints_mode)
        admin_print("revision %" PRId64 ": %s %s with mode %04o", *ret_rev, ch.verb, ch.args->words[0], ch.mode & ACCESSPERMS);
    else
        admin_print("revision %" PRId64 ": %s %s", *ret_rev, ch.verb, ch.args->words[0]);
    return ST_OK;
}

static enum status apply(const struct change *ch, struct client *c, plan_fn plan, struct error *ret_error)
{
    int64_t deadline_ns, rev = 0;

    RETURN_IF_ERROR(try_apply(ch, c, plan, &rev, ret_error));
    deadline_ns = loop_now_ns(c->loop) + c->conf->timeout_ns; /* a slow upload must not use up the time for a retry */
    while (!rev && loop_now_ns(c->loop) < deadline_ns)
        RETURN_IF_ERROR(try_apply(ch, c, plan, &rev, ret_error));
    if (!rev)
        return error_set(ret_error, ST_BUSY, "%s: other clients kept changing it, so nothing was changed; retry", ch->args->words[0]);
    return ST_OK;
}

static void stamp_directory(struct change *ch, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf key = {0};

    attributes_stamp_key(prefix, &key);
    txn_put(&ch->parent_ops, TXN_THEN, buf_slice(&key), slice_of(NULL, 0), 0);
}

/* ---- put ---- */

/* Sets the mode. A file that becomes a link loses its other attributes. */
static enum status plan_mode(struct change *ch, struct entry e, struct error *ret_error)
{
    const Mvccpb__KeyValue *stored = NULL;
    struct slice message;
    CLEANUP(buf_fini) struct buf key = {0};

    attributes_key(false, e.key, &key);
    RETURN_IF_ERROR(store_view_get(&ch->view, buf_slice(&key), &stored, ret_error));
    message = entry_encode_mode(&e, S_ISLNK(ch->mode) ? NULL : stored, ch->mode, true, &ch->view.arena);
    txn_if_mod(&ch->txn, buf_slice(&key), stored ? stored->mod_revision : 0);
    txn_put(&ch->txn, TXN_THEN, buf_slice(&key), message, 0);
    return ST_OK;
}

static enum status plan_put(struct change *ch, struct error *ret_error)
{
    const char *path = ch->args->words[0];
    struct entry e = {0};

    RETURN_IF_ERROR(file_tree_find(&ch->view, path, !ch->args->is_link, &e, ret_error));
    if (e.kind == ENTRY_DIR || slice_ends_with_slash(slice_of_text(path)))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: is a directory; give the path of a file", path);
    txn_if_mod(&ch->txn, e.key, e.kv ? e.kv->mod_revision : 0);
    txn_put(&ch->txn, TXN_THEN, e.key, ch->value, e.kv ? LEASE_KEPT : 0);
    if (e.kind == ENTRY_MISSING)
        stamp_directory(ch, e.existing_parent);
    if (e.kind == ENTRY_MISSING && !ch->mode && ch->new_file_mode != entry_default_mode(false)) {
        ch->mode = ch->new_file_mode;
        ch->prints_mode = true;
    }
    return ch->mode ? plan_mode(ch, e, ret_error) : ST_OK;
}

static enum status parse_mode(const struct admin_args *a, mode_t *ret_mode, struct error *ret_error)
{
    size_t len = strlen(a->mode);
    unsigned long bits = strtoul(a->mode, NULL, 8);

    if (a->is_link && (len || !a->words[1] || !*a->words[1] || strlen(a->words[1]) >= PATH_MAX))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--link needs the link's target as VALUE, of less than %d bytes, and no --mode",
                         PATH_MAX);
    if (strspn(a->mode, "01234567") != len || bits > 0777)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--mode %s: give an octal mode up to 0777, such as 0600", a->mode);
    if (a->is_link)
        *ret_mode = S_IFLNK | 0777;
    else
        *ret_mode = len ? S_IFREG | (mode_t)bits : 0;
    return ST_OK;
}

static enum status read_input(struct buf *ret_value, struct error *ret_error)
{
    if (!file_read_all(STDIN_FILENO, REQUEST_BYTES_CEILING + 1, ret_value))
        return error_set(ret_error, ST_IO, "cannot read standard input: %s", strerror(errno));
    if (buf_len(ret_value) > REQUEST_BYTES_CEILING)
        return error_set(ret_error, ST_LIMIT, "standard input exceeds the largest possible value (15 MiB); split it");
    return ST_OK;
}

/* A script may store a file's name on purpose, and cron would mail the warning, so only a terminal gets it. */
static void warn_if_local_file(const char *path, const char *value)
{
    CLEANUP(buf_fini) struct buf key = {0}, file = {0};
    struct stat s;

    if (!isatty(STDERR_FILENO) || stat(value, &s) < 0 || !S_ISREG(s.st_mode))
        return;
    escape_shell_word(slice_of_text(path), &key);
    escape_shell_word(slice_of_text(value), &file);
    fprintf(stderr, "raftctl: warning: this stores the name of a local file; to store its content, run raftctl put %s < %s\n",
            buf_text(&key), buf_text(&file));
}

static mode_t read_umask(void)
{
    mode_t mask = umask(0);

    umask(mask);
    return mask;
}

static enum status put(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct change ch = {.args = a, .new_file_mode = entry_default_mode(false) & ~read_umask(), .verb = "wrote"};
    CLEANUP(buf_fini) struct buf input = {0};

    RETURN_IF_ERROR(parse_mode(a, &ch.mode, ret_error));
    if (a->words[1] && !a->is_link)
        warn_if_local_file(a->words[0], a->words[1]);
    if (!a->words[1]) {
        RETURN_IF_ERROR(read_input(&input, ret_error));
        loop_run_once(call->client->loop, 0); /* the input may have taken long, and timeouts start from the loop's time */
    }
    ch.value = a->words[1] ? slice_of_text(a->words[1]) : buf_slice(&input);
    return apply(&ch, call->client, plan_put, ret_error);
}

/* ---- rm ---- */

static void delete_file(struct change *ch, struct slice key)
{
    CLEANUP(buf_fini) struct buf attributes = {0};

    if (slice_ends_with_slash(key)) /* %empty: without its value, the key remains as its directory's marker */
        txn_put(&ch->txn, TXN_THEN, key, slice_of(NULL, 0), LEASE_KEPT);
    else
        txn_delete(&ch->txn, TXN_THEN, key, NO_END);
    attributes_key(false, key, &attributes);
    txn_delete(&ch->txn, TXN_THEN, buf_slice(&attributes), NO_END);
}

static void delete_tree(struct change *ch, struct slice prefix)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_of(prefix);

    for (unsigned i = 0; i < ranges.count; i++)
        txn_delete(&ch->txn, TXN_THEN, buf_slice(&ranges.list[i].from), buf_slice(&ranges.list[i].end));
}

/* Requires that the directory has no key but its marker. */
static enum status require_empty(struct change *ch, struct slice prefix, bool has_value, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf after_marker = {0}, end = {0};
    Etcdserverpb__RangeResponse *r = NULL;

    ns_prefix_end(prefix, &end);
    RETURN_IF_ERROR(store_view_range(&ch->view, &(struct range_args){.key = prefix, .end = buf_slice(&end), .limit = 2}, &r, ret_error));
    if (has_value || r->n_kvs != 1 || r->kvs[0]->key.len != prefix.len || r->kvs[0]->value.len)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the directory is not empty; add --recursive to remove everything in it",
                         ch->args->words[0]);
    buf_append_slice(&after_marker, prefix);
    buf_append_byte(&after_marker, 0);
    txn_if_value(&ch->txn, prefix, slice_of(NULL, 0));
    txn_if_create(&ch->txn, buf_slice(&after_marker), buf_slice(&end), 0);
    return ST_OK;
}

static enum status delete_directory(struct change *ch, struct slice prefix, struct error *ret_error)
{
    struct slice name = slice_of(prefix.data, prefix.len - 1);
    const Mvccpb__KeyValue *value = NULL; /* %value; the name of a directory %empty is its parent's marker instead */
    enum status st = slice_ends_with_slash(name) ? ST_OK : store_view_get(&ch->view, name, &value, ret_error);

    if (st != ST_OK && st != ST_PERMISSION_DENIED)
        return st;
    ch->view.client->scope = prefix;
    if (value)
        delete_file(ch, name);
    delete_tree(ch, prefix);
    RETURN_IF_ERROR(records_plan_removal(&ch->records, ch->view.client, prefix, &ch->records_ops, ret_error));
    return ch->args->is_recursive ? ST_OK : require_empty(ch, prefix, value != NULL, ret_error);
}

/* As in a mount, a directory outlives its last entry: it gets its marker if it has no key besides `name` and those below it. */
static void keep_parent(struct change *ch, struct slice parent, struct slice name)
{
    CLEANUP(buf_fini) struct buf txn = {0}, from = {0}, end = {0};

    txn_if_create(&txn, parent, name, 0);
    buf_append_slice(&from, name);
    buf_append_byte(&from, 0);
    buf_append_slice(&end, name);
    buf_append_byte(&end, '/');
    txn_if_create(&txn, buf_slice(&from), buf_slice(&end), 0);
    ns_prefix_end(buf_slice(&end), &from);
    ns_prefix_end(parent, &end);
    txn_if_create(&txn, buf_slice(&from), buf_slice(&end), 0);
    txn_put(&txn, TXN_THEN, parent, slice_of(NULL, 0), 0);
    txn_nest(&ch->parent_ops, TXN_THEN, buf_slice(&txn));
}

static enum status plan_rm(struct change *ch, struct error *ret_error)
{
    const char *path = ch->args->words[0];
    size_t len = strlen(path);
    struct entry e = {0};
    struct slice name;
    char *trimmed;

    while (len > 1 && path[len - 1] == '/') /* "LINK/" must not remove the directory that the link leads to */
        len--;
    trimmed = arena_alloc(&ch->view.arena, len + 1);
    *(char *)mempcpy(trimmed, path, len) = 0;
    RETURN_IF_ERROR(file_tree_find_existing(&ch->view, trimmed, false, &e, ret_error));
    if (!e.name.len)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: /, . and .. cannot be removed; name the entries to remove", path);
    if (path[len] && e.kind != ENTRY_DIR)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: not a directory", path);
    name = slice_of(e.key.data, e.key.len - (e.kind == ENTRY_DIR));
    if (e.parent.len > 1 && name.len > e.parent.len)
        keep_parent(ch, e.parent, name);
    stamp_directory(ch, e.parent);
    if (e.kind == ENTRY_DIR)
        return delete_directory(ch, e.key, ret_error);
    txn_if_mod(&ch->txn, e.key, e.kv->mod_revision);
    delete_file(ch, e.key);
    return ST_OK;
}

static enum status rm(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;

    return apply(&(struct change){.args = a, .verb = "removed"}, call->client, plan_rm, ret_error);
}

/* ---- command lines ---- */

static const struct option_row put_rows[] = {
    {"mode", OPTION_TEXT, offsetof(struct admin_args, mode), "", 0, 0, "OCTAL\tSet the file's mode in the same revision."},
    ADMIN_SWITCH("link", is_link, "Make PATH a symbolic link to VALUE."),
};
const struct command put_command = {
    .name = "put",
    .arguments = "PATH [VALUE]",
    .summary = "Write VALUE or standard input to a file.",
    .details = "Missing directories are created. A new file gets mode 0644 less the umask.",
    .example = "raftctl put /app/limit 100",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(put_rows),
    .run_fn = put,
};

static const struct option_row rm_rows[] = {
    ADMIN_SWITCH("recursive", is_recursive, "Remove a directory with everything in it, in one revision."),
    ADMIN_SWITCH("r", is_recursive, "Short for --recursive."),
};
const struct command rm_command = {
    .name = "rm",
    .arguments = "PATH",
    .summary = "Remove a file or a directory.",
    .example = "raftctl rm --recursive /app/old",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(rm_rows),
    .run_fn = rm,
};
