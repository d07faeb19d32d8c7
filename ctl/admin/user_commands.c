/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl user add, grant, list, passwd and remove. */
#include <stdio.h>

#include "ctl/admin/commands.h"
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
    struct buf path = {0};

    if (spec->is_admin) {
        admin_print("user %s %s; it has the root role", spec->name, result);
        return;
    }
    key_to_path(spec->prefix, &path);
    admin_print("user %s %s; it may %s %s", spec->name, result, spec->is_read_only ? "read" : "read and write", buf_text(&path));
    buf_fini(&path);
}

static enum status add_user(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct user_spec spec = {.name = a->words[0], .is_read_only = a->is_read_only, .is_admin = a->is_admin};
    struct buf prefix = {0}, password = {0};
    bool exists = false;
    enum status st = check_add(a, ret_error);

    if (st == ST_OK && a->words[1] && a->words[1][0] != '/') /* it may be a password, so the message does not quote it */
        st = error_set(ret_error, ST_NOT_UNDERSTOOD, "PATH must start with /; give the password on standard input or with --password-file");
    if (st == ST_OK && a->words[1])
        st = path_to_prefix(a->words[1], &prefix, ret_error);
    if (st == ST_OK)
        st = user_exists(call->client, spec.name, &exists, ret_error);
    if (st == ST_OK && !exists && !a->has_no_password)
        st = new_password_read(a->password_file, &password, ret_error);
    loop_run_once(call->client->loop, 0); /* typing may have taken long, and timeouts start from the loop's time */
    spec.prefix = buf_slice(&prefix);
    spec.password = buf_len(&password) ? buf_text(&password) : NULL;
    if (st == ST_OK)
        st = user_ensure(call->client, &spec, ret_error);
    if (st == ST_OK) {
        print_added(&spec, exists);
        print_notes(call->client, !spec.is_admin);
    }
    new_password_wipe(&password);
    buf_fini(&prefix);
    return st;
}

static enum status grant_user(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct user_spec spec = {.name = a->words[0], .is_read_only = !a->is_read_write, .group = a->is_group ? a->words[0] : NULL};
    struct buf prefix = {0}, path = {0};
    enum status st = path_to_prefix(a->words[1], &prefix, ret_error);

    if (st == ST_OK && !*a->words[1]) /* an unset variable must not grant all keys */
        st = error_set(ret_error, ST_NOT_UNDERSTOOD, "PATH is empty; give a directory, for example: raftctl user grant deploy /app");
    spec.prefix = buf_slice(&prefix);
    if (st == ST_OK)
        st = user_grant(call->client, &spec, ret_error);
    if (st == ST_OK) {
        key_to_path(spec.prefix, &path);
        admin_print("%s %s may %s %s, and %s other rights", a->is_group ? "the machines of the group" : "user", spec.name,
                    a->is_read_write ? "read and write" : "read", buf_text(&path), a->is_group ? "keep their" : "keeps its");
        print_notes(call->client, true);
    }
    buf_fini(&prefix);
    buf_fini(&path);
    return st;
}

static enum status change_password(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct buf password = {0};
    enum status st = new_password_read(a->password_file, &password, ret_error);

    loop_run_once(call->client->loop, 0); /* typing may have taken long, and timeouts start from the loop's time */
    if (st == ST_OK)
        st = user_set_password(call->client, a->words[0], buf_text(&password), ret_error);
    if (st == ST_OK)
        admin_print("user %s has the new password", a->words[0]);
    new_password_wipe(&password);
    return st;
}

static enum status remove_user(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct buf user = {0};
    enum status st = a->is_group ? removal_remove_group(call->client, a->words[0], ret_error)
                                 : removal_remove_named(call->client, a->words[0], &user, ret_error);

    if (st == ST_OK && a->is_group)
        admin_print("machine group %s was removed", a->words[0]);
    else if (st == ST_OK)
        admin_print("user %s was removed", buf_text(&user));
    buf_fini(&user);
    return st;
}

/* ---- list ---- */

struct user_lister {
    const char *user; /* whose rights are being added */
    struct table table;
};

static void add_row(struct table *t, const char *user, const char *role, const char *access, struct slice keys)
{
    table_add_text(t, slice_of_text(user));
    admin_add_text(t, slice_of_text(role));
    table_add_text(t, slice_of_text(access));
    admin_add_text(t, keys);
}

/* Shows a prefix as PREFIX*, and any other range as FROM..END. */
static void add_permission(struct table *t, const char *user, const char *role, const Authpb__Permission *p)
{
    const char *access = p->permtype == AUTHPB__PERMISSION__TYPE__READ    ? "read"
                         : p->permtype == AUTHPB__PERMISSION__TYPE__WRITE ? "write"
                                                                          : "readwrite";
    struct buf keys = {0}, prefix_end = {0};

    buf_append_slice(&keys, slice_of_field(p->key));
    ns_prefix_end(slice_of_field(p->key), &prefix_end);
    if (slice_equal(buf_slice(&prefix_end), slice_of_field(p->range_end))) {
        buf_append_byte(&keys, '*');
    } else if (p->range_end.len) {
        buf_append_text(&keys, "..");
        buf_append_slice(&keys, slice_of_field(p->range_end));
    }
    add_row(t, user, role, access, buf_slice(&keys));
    buf_fini(&keys);
    buf_fini(&prefix_end);
}

static void add_right(void *arg, const char *role, const Authpb__Permission *p)
{
    struct user_lister *l = arg;

    if (p)
        add_permission(&l->table, l->user, role, p);
    else if (role && strcmp(role, USER_ADMIN_ROLE) == 0)
        add_row(&l->table, l->user, role, "admin", slice_of_text("*"));
    else
        add_row(&l->table, l->user, role ? role : "", "none", slice_of(NULL, 0));
}

static enum status list_users(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    static const struct table_column columns[] = {
        {"USER", "user", false}, {"ROLE", "role", false}, {"ACCESS", "access", false}, {"KEYS", "keys", false}};
    const Etcdserverpb__AuthUserListResponse *r = NULL;
    struct user_lister l;
    struct arena arena;
    enum status st;

    arena_init(&arena);
    table_init(&l.table, columns, COUNT_OF(columns), a->is_json);
    st = rpc_call(call->client, RPC_USER_LIST, slice_of(NULL, 0), &arena, &r, ret_error);
    for (size_t i = 0; st == ST_OK && i < r->n_users; i++) {
        l.user = r->users[i];
        st = user_list_rights(call->client, l.user, add_right, &l, ret_error);
        st = st == ST_USER_NOT_FOUND ? ST_OK : st; /* it was deleted meanwhile */
    }
    if (st == ST_OK)
        table_print(&l.table);
    table_fini(&l.table);
    arena_fini(&arena);
    return st;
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
