/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl embedded status and stop. Neither connects as a client, so they also work if the store has users, or hangs. */
#include <ftw.h>

#include "common/cleanup.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/embedded.h"
#include "ctl/admin/runner.h"

#define WALK_DESCRIPTORS 8
#define STAT_BLOCK_BYTES 512u

static uint64_t walked_bytes; /* nftw(3) passes no argument to its callback */

static int count_file(const char *path, const struct stat *s, int type, struct FTW *place)
{
    (void)path;
    (void)place;
    if (type == FTW_F)
        walked_bytes += (uint64_t)s->st_blocks * STAT_BLOCK_BYTES;
    return 0;
}

static enum status find_store(struct private_store *ret_store, struct error *ret_error)
{
    RETURN_IF_ERROR(private_store_locate(ret_store, ret_error));
    if (!private_store_exists(ret_store))
        return error_set(ret_error, ST_NOT_FOUND, "there is no private store in %s; raftfs creates it when it mounts without a source",
                         ret_store->home);
    return ST_OK;
}

static enum status print_status(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    static const struct table_column columns[] = {{"STATE", "state", false},       {"PID", "pid", true},
                                                  {"SIZE", "disk_bytes", true},    {"DIRECTORY", "directory", false},
                                                  {"ENDPOINT", "endpoint", false}, {NULL, "log", false}};
    struct private_store s;
    CLEANUP(table_fini) struct table t = {0};
    pid_t pid = 0;

    RETURN_IF_ERROR(find_store(&s, ret_error));
    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    if (private_store_is_listening(&s, &pid))
        table_add_text(&t, slice_of_text("running"));
    else
        table_add_text(&t, slice_of_text(private_store_is_locked(&s) ? "busy" : "stopped"));
    admin_add_number(&t, pid);
    if (nftw(s.data_dir, count_file, WALK_DESCRIPTORS, FTW_PHYS) == 0)
        table_add_size(&t, walked_bytes);
    else
        table_add_unknown(&t);
    table_add_text(&t, slice_of_text(s.home));
    table_add_text(&t, slice_of_text(s.client_url));
    table_add_text(&t, slice_of_text(s.log));
    table_print(&t);
    return ST_OK;
}

static enum status stop(struct command_call *call, struct error *ret_error)
{
    struct private_store s;

    (void)call;
    RETURN_IF_ERROR(find_store(&s, ret_error));
    RETURN_IF_ERROR(embedded_stop(&s, ret_error));
    admin_print("the private store is stopped; its data stays in %s", s.home);
    return ST_OK;
}

const struct command embedded_status_command = {
    .name = "embedded status",
    .summary = "Show the private store of raftfs.",
    .details = "raftfs starts it when it is given no source. Other commands reach it with --endpoints embedded.",
    .example = "raftctl embedded status",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(admin_json_rows),
    .run_fn = print_status,
};

const struct command embedded_stop_command = {
    .name = "embedded stop",
    .summary = "Stop the private store of raftfs.",
    .details = "Unmount it first. The next mount starts it again.",
    .example = "raftctl embedded stop",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct admin_args),
    .run_fn = stop,
};
