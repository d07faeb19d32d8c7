/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl user add, grant, list, passwd and remove. */
#include <stdio.h>

#include "common/cleanup.h"
#include "common/secret.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/grants.h"
#include "ctl/admin/new_password.h"
#include "ctl/admin/removal.h"
#include "ctl/admin/runner.h"
#include "ctl/admin/users.h"
#include "ctl/client/rpc.h"
#include "ctl/tree/path.h"
#include "fskeys/ns.h"
#include "fskeys/request.h"
#include "proto/auth.pb-c.h"

/* clang-format off */
#define PASSWORD_FILE_OPTION {"password-file", OPTION_FILE, offsetof(struct admin_args, password_file), "", 0, 0, \
     "Read the new password from this file instead of the terminal or standard input."}
/* clang-format on */

/* ---- add, grant, passwd, remove ---- */

static enum status check_add(const struct admin_args *a, struct error *ret_error)
{
    if (!*a->words[0] || strchr(a->words[0], ':'))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "NAME must not be empty or contain a colon; give the password on standard input or with --password-file");
    if (!a->words[1] == !a->is_admin)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "give either a PATH or --admin, for example: raftctl user add web /app");
    if (a->is_admin && a->is_read_only)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--admin may do everything; for a reader of all files, give / and --read-only");
    if (a->has_no_password && *a->password_file)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--no-password contradicts --password-file; give one of them");
    return ST_OK;
}

/* The user has been added, so a failure here only drops a note. */
static void print_notes(struct client *c, bool has_prefix)
{
    Etcdserverpb__StatusResponse status = {0};
    struct error ignored;
    bool is_enforced = true;

    if (users_are_enforced(c, &is_enforced, &ignored) == ST_OK && !is_enforced)
        fputs("raftctl: warning: authentication is disabled, so every client has full access; add the user root with --admin, then run "
              "etcdctl auth enable\n",
              stderr);
    if (has_prefix && rpc_get_status(c, &status, &ignored) == ST_OK && !status.level)
        fputs("raftctl: warning: on etcd, the user also needs a grant for attributes and locks; see USERS in raftfs(8)\n", stderr);
}

static void print_added(const struct user_spec *spec, bool existed)
{
    const char *result = existed ? "already exists and keeps its password" : "was added";
    CLEANUP(buf_fini) struct buf path = {0};

    if (spec->is_admin) {
        admin_print("user %s %s; it has the root role", spec->name, result);
        return;
    }
    key_to_path(spec->prefix, &path);
    admin_print("user %s %s; it may %s %s", spec->name, result, spec->is_read_only ? "read" : "read and write", buf_text(&path));
}

static enum status add_user(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct user_spec spec = {.name = a->words[0], .is_read_only = a->is_read_only, .is_admin = a->is_admin};
    CLEANUP(buf_fini) struct buf prefix = {0};
    CLEANUP(secret_fini) struct buf password = {0};
    bool exists = false;

    RETURN_IF_ERROR(check_add(a, ret_error));
    if (a->words[1] && a->words[1][0] != '/') /* it may be a password, so the message does not quote it */
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "PATH must start with /; give the password on standard input or with --password-file");
    if (a->words[1])
        RETURN_IF_ERROR(path_to_prefix(a->words[1], &prefix, ret_error));
    RETURN_IF_ERROR(user_check_length(call->client, &spec, ret_error));
    RETURN_IF_ERROR(user_exists(call->client, spec.name, &exists, ret_error));
    if (!exists)
        RETURN_IF_ERROR(removal_finish(call->client, spec.name, ret_error));
    if (!exists && !a->has_no_password)
        RETURN_IF_ERROR(new_password_read(a->password_file, &password, ret_error));
    loop_run_once(call->client->loop, 0); /* typing may have taken long, and timeouts start from the loop's time */
    spec.prefix = buf_slice(&prefix);
    spec.password = buf_len(&password) ? buf_text(&password) : NULL;
    RETURN_IF_ERROR(user_ensure(call->client, &spec, ret_error));
    print_added(&spec, exists);
    print_notes(call->client, !spec.is_admin);
    return ST_OK;
}

static enum status grant_user(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct user_spec spec = {.name = a->words[0], .is_read_only = !a->is_read_write, .group = a->is_group ? a->words[0] : NULL};
    CLEANUP(buf_fini) struct buf prefix = {0}, path = {0};

    RETURN_IF_ERROR(path_to_prefix(a->words[1], &prefix, ret_error));
    if (!*a->words[1]) /* an unset variable must not grant all keys */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "PATH is empty; give a directory, for example: raftctl user grant deploy /app");
    spec.prefix = buf_slice(&prefix);
    RETURN_IF_ERROR(user_grant(call->client, &spec, ret_error));
    key_to_path(spec.prefix, &path);
    admin_print("%s %s may %s %s, and %s other rights", a->is_group ? "the machines of the group" : "user", spec.name,
                a->is_read_write ? "read and write" : "read", buf_text(&path), a->is_group ? "keep their" : "keeps its");
    print_notes(call->client, true);
    return ST_OK;
}

static enum status change_password(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    CLEANUP(secret_fini) struct buf password = {0};

    RETURN_IF_ERROR(new_password_read(a->password_file, &password, ret_error));
    loop_run_once(call->client->loop, 0); /* typing may have taken long, and timeouts start from the loop's time */
    RETURN_IF_ERROR(user_set_password(call->client, a->words[0], buf_text(&password), ret_error));
    admin_print("user %s has the new password", a->words[0]);
    return ST_OK;
}

static enum status remove_user(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    CLEANUP(buf_fini) struct buf user = {0};

    if (a->is_group) {
        RETURN_IF_ERROR(removal_remove_group(call->client, a->words[0], ret_error));
        admin_print("machine group %s was removed", a->words[0]);
    } else {
        RETURN_IF_ERROR(removal_remove_named(call->client, a->words[0], &user, ret_error));
        admin_print("user %s was removed", buf_text(&user));
    }
    return ST_OK;
}

/* ---- list ---- */

struct user_lister {
    const char *user; /* whose rights are being added */
    struct table *table;
};

static void add_row(struct table *t, const char *user, const char *role, const char *access, struct slice keys)
{
    table_add_text(t, slice_of_text(user));
    admin_add_text(t, slice_of_text(role));
    table_add_text(t, slice_of_text(access));
    admin_add_text(t, keys);
}

static const char *access_name(const Authpb__Permission *p)
{
    if (p->permtype == AUTHPB__PERMISSION__TYPE__READ)
        return "read";
    return p->permtype == AUTHPB__PERMISSION__TYPE__WRITE ? "write" : "readwrite";
}

/* Shows a prefix as PREFIX*, and any other range as FROM..END. */
static void add_permission(struct table *t, const char *user, const char *role, const Authpb__Permission *p)
{
    CLEANUP(buf_fini) struct buf keys = {0}, prefix_end = {0};

    buf_append_slice(&keys, slice_of_field(p->key));
    ns_prefix_end(slice_of_field(p->key), &prefix_end);
    if (slice_equal(buf_slice(&prefix_end), slice_of_field(p->range_end))) {
        buf_append_byte(&keys, '*');
    } else if (p->range_end.len) {
        buf_append_text(&keys, "..");
        buf_append_slice(&keys, slice_of_field(p->range_end));
    }
    add_row(t, user, role, access_name(p), buf_slice(&keys));
}

static void add_right(void *arg, const char *role, const Authpb__Permission *p)
{
    struct user_lister *l = arg;

    if (p)
        add_permission(l->table, l->user, role, p);
    else if (role && strcmp(role, USER_ADMIN_ROLE) == 0)
        add_row(l->table, l->user, role, "admin", slice_of_text("*"));
    else
        add_row(l->table, l->user, role ? role : "", "none", slice_of(NULL, 0));
}

static enum status list_users(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    static const struct table_column columns[] = {
        {"USER", "user", false}, {"ROLE", "role", false}, {"ACCESS", "access", false}, {"KEYS", "keys", false}};
    CLEANUP(table_fini) struct table t = {0};
    struct user_lister lister = {.table = &t};

    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    RETURN_IF_ERROR(users_list_rights(call->client, &lister.user, add_right, &lister, ret_error));
    table_print(&t);
    return ST_OK;
}

/* ---- command lines ---- */

static const struct option_row user_add_rows[] = {
    ADMIN_SWITCH("read-only", is_read_only, "Let the user only read PATH."),
    ADMIN_SWITCH("admin", is_admin, "Grant the root role instead of rights on a PATH."),
    ADMIN_SWITCH("no-password", has_no_password, "The user authenticates only with a client certificate of its name."),
    PASSWORD_FILE_OPTION,
};
const struct command user_add_command = {
    .name = "user add",
    .arguments = "NAME [PATH]",
    .summary = "Create a user with rights on a directory.",
    .details = "The user may read and write PATH. For an existing user, only its rights on PATH are set.",
    .example = "raftctl user add deploy /app",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(user_add_rows),
    .run_fn = add_user,
};

static const struct option_row user_grant_rows[] = {
    ADMIN_SWITCH("read-write", is_read_write, "Allow writing, too."),
    ADMIN_GROUP_OPTION,
};
const struct command user_grant_command = {
    .name = "user grant",
    .arguments = "NAME PATH",
    .summary = "Let a user or a machine group read a further directory.",
    .details = "The command takes no right away. The user of a machine is mount-MACHINE.",
    .example = "raftctl user grant --group web /certificates",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(user_grant_rows),
    .run_fn = grant_user,
};

const struct command user_list_command = {
    .name = "user list",
    .summary = "List the users and their rights.",
    .example = "raftctl user list --json",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(admin_json_rows),
    .run_fn = list_users,
};

static const struct option_row user_passwd_rows[] = {PASSWORD_FILE_OPTION};
const struct command user_passwd_command = {
    .name = "user passwd",
    .arguments = "NAME",
    .summary = "Change a user's password.",
    .example = "raftctl user passwd deploy",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(user_passwd_rows),
    .run_fn = change_password,
};

static const struct option_row user_remove_rows[] = {ADMIN_GROUP_OPTION};
const struct command user_remove_command = {
    .name = "user remove",
    .arguments = "NAME",
    .summary = "Remove a user, a machine or a machine group.",
    .details = "NAME is a user, or else a machine or a host that raftctl rollout shows.\n"
               "Its rights are removed too. Its files stay, and so does what raftctl user clean deletes.",
    .example = "raftctl user remove deploy",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(user_remove_rows),
    .run_fn = remove_user,
};
