/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl endpoints: stores the current members in raftctl.env, where raftctl, mounts and syncs find them. */
#include "common/cleanup.h"
#include "ctl/setup/agent/agent.h"
#include "ctl/setup/agent/member_link.h"
#include "ctl/setup/commands/commands.h"

struct arguments {
    const char *words[1];
    bool watches;
};

static const struct option_row rows[] = {
    {"watch", OPTION_BOOL, offsetof(struct arguments, watches), "false", 0, 0,
     "Deprecated: raftfs-renew.service already follows the members."},
};

static enum status run_endpoints(struct command_call *call, struct error *ret_error)
{
    const struct arguments *a = call->conf;
    struct host host = {0};
    struct member_link r = {.hint = a->words[0] ? host.client_url : NULL};
    enum status st;

    if (r.hint)
        RETURN_IF_ERROR(host_parse("member", a->words[0], &host, ret_error));
    if (a->watches && r.hint)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--watch takes no ADDRESS; run raftctl endpoints ADDRESS first");
    if (a->watches)
        agent_run(AGENT_ENDPOINTS);
    st = member_link_refresh(&r, ENDPOINTS_COMMAND, ret_error);
    if (st == ST_STALE) /* the service has made the same update */
        st = member_link_refresh(&r, ENDPOINTS_COMMAND, ret_error);
    member_link_close(&r);
    buf_fini(&r.listed);
    return st;
}

const struct command endpoints_command = {
    .name = "endpoints",
    .arguments = "[ADDRESS]",
    .summary = "Update and print the members that this machine uses.",
    .details = "raftfs-renew.service does this by itself. Give the ADDRESS of a member if all known addresses are outdated.",
    .example = "raftctl endpoints 10.0.0.5",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct arguments),
    COMMAND_ROWS(rows),
    .run_fn = run_endpoints,
};
