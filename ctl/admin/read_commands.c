/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl get and ls. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/runner.h"
#include "ctl/tree/file_tree.h"

/* Any client may have written the value, so a terminal gets its control characters as escapes. */
static void write_to_terminal(struct slice value)
{
    CLEANUP(buf_fini) struct buf shown = {0};

    for (size_t i = 0, len; i < value.len; i += len) {
        struct slice rest = slice_behind(value, i);
        bool is_layout = *rest.data == '\n' || *rest.data == '\t' || slice_has_prefix(rest, slice_of_text("\r\n"));
        if (escape_classify(rest, &len) == CHAR_PRINTABLE || is_layout)
            buf_append(&shown, rest.data, len);
        else
            escape_name(slice_of(rest.data, len), &shown);
    }
    if (value.len && value.data[value.len - 1] != '\n')
        buf_append_byte(&shown, '\n');
    fputs(buf_text(&shown), stdout);
}

static enum status get(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    CLEANUP(store_view_fini) struct store_view v = {0};
    struct entry e = {0};

    store_view_init(&v, call->client);
    RETURN_IF_ERROR(file_tree_find_existing(&v, a->words[0], true, &e, ret_error));
    if (e.kind == ENTRY_DIR)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: is a directory; list it with raftctl ls", a->words[0]);
    if (isatty(STDOUT_FILENO))
        write_to_terminal(slice_of_field(e.kv->value));
    else if (e.kv->value.len)
        fwrite(e.kv->value.data, 1, e.kv->value.len, stdout);
    return ST_OK;
}

static void add_owner(struct table *t, bool is_set, uint32_t id)
{
    if (is_set)
        table_add_number(t, id);
    else
        table_add_unknown(t);
}

static const char *type_name(const struct entry *e)
{
    if (e->kind == ENTRY_DIR)
        return "directory";
    return e->kind == ENTRY_LINK ? "link" : "file";
}

static void add_row(struct table *t, const struct entry *e)
{
    const struct attributes a = e->attributes ? *e->attributes : (struct attributes){0};
    char mode[sizeof "07777"];

    snprintf(mode, sizeof mode, "%04o", (unsigned)(e->mode & 07777));
    table_add_text(t, slice_of_text(type_name(e)));
    table_add_text(t, slice_of_text(mode));
    add_owner(t, a.set & ATTRIBUTE_UID, a.uid);
    add_owner(t, a.set & ATTRIBUTE_GID, a.gid);
    table_add_size(t, e->kind == ENTRY_DIR ? 0 : value_size_of(e->kv));
    if (entry_mtime_s(e))
        table_add_time(t, entry_mtime_s(e));
    else
        table_add_unknown(t);
    table_add_text(t, e->name);
    admin_add_text(t, e->kind == ENTRY_LINK ? slice_of_field(e->kv->value) : slice_of(NULL, 0));
}

static void entry_list_cleanup(struct entry_list *entries)
{
    free(entries->list);
}

static enum status add_directory(struct table *t, struct store_view *v, struct slice prefix, struct error *ret_error)
{
    CLEANUP(entry_list_cleanup) struct entry_list entries = {0};

    RETURN_IF_ERROR(file_tree_list(v, prefix, &entries, ret_error));
    for (size_t i = 0; i < entries.count; i++)
        add_row(t, &entries.list[i]);
    return ST_OK;
}

static enum status ls(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    static const struct table_column columns[] = {{"TYPE", "type", false}, {"MODE", "mode", false},    {"UID", "uid", true},
                                                  {"GID", "gid", true},    {"SIZE", "size", true},     {"MODIFIED", "modified", false},
                                                  {"NAME", "name", false}, {"TARGET", "target", false}};
    CLEANUP(store_view_fini) struct store_view v = {0};
    struct entry e = {0};
    CLEANUP(table_fini) struct table t = {0};

    store_view_init(&v, call->client);
    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    RETURN_IF_ERROR(file_tree_find_existing(&v, a->words[0] ? a->words[0] : "/", false, &e, ret_error));
    if (e.kind == ENTRY_DIR)
        RETURN_IF_ERROR(add_directory(&t, &v, e.key, ret_error));
    else
        add_row(&t, &e);
    table_print(&t);
    return ST_OK;
}

const struct command get_command = {
    .name = "get",
    .arguments = "PATH",
    .summary = "Print a file.",
    .example = "raftctl get /app/limit",
    COMMAND_CONF(struct admin_args),
    .run_fn = get,
};

const struct command ls_command = {
    .name = "ls",
    .arguments = "[PATH]",
    .summary = "List a directory.",
    .details = "PATH is / by default. If it is a file, ls describes that file.",
    .example = "raftctl ls /app",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(admin_json_rows),
    .run_fn = ls,
};
