/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl user prune. Silence is measured by the fleet's uptime, so neither an outage nor a wrong clock counts. */
#include <stdio.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/admin/machine_group.h"
#include "ctl/admin/removal.h"
#include "ctl/admin/runner.h"
#include "ctl/certs/identity.h"
#include "ctl/certs/registry.h"
#include "ctl/setup/cluster/uptime.h"
#include "ctl/setup/commands/commands.h"
#include "proto/certificates.h"

struct arguments {
    struct client_conf client;
    const char *words[1];
    int64_t silent_s;
    bool is_dry_run;
};

static const struct option_row rows[] = {
    {"silent", OPTION_SECONDS, offsetof(struct arguments, silent_s), "7d", REPORT_INTERVAL_S, LIFETIME_MAX_S,
     "DURATION\tRemove the machines that have not reported for at least this long."},
    {"dry-run", OPTION_BOOL, offsetof(struct arguments, is_dry_run), "false", 0, 0, "Only print the machines."},
};

struct survey {
    const struct arguments *arguments;
    int64_t now_s, uptime_s;
    size_t group_size, spared_count;
    struct buf users; /* of the silent machines, each followed by a NUL */
};

/* A signer of release 0.6.0 records only the wall clock, so such a machine must be silent by both. */
static void note_if_silent(void *arg, const char *name, const void *record)
{
    const Raftfs__MachineRecord *m = record;
    struct survey *s = arg;
    int64_t limit_s = s->arguments->silent_s + SEEN_LAG_S;
    bool seems_silent = m->seen_s > 0 && m->seen_s <= s->now_s - limit_s;

    if (m->role != RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY || m->n_key_ids != 1 ||
        !machine_group_has_named(s->arguments->words[0], name, m->key_ids[0]))
        return;
    s->group_size++;
    if (m->seen_uptime_s <= s->uptime_s - limit_s && (m->seen_uptime_s || seems_silent))
        buf_printf(&s->users, CERT_USER_BEGIN "%s%c", name, 0);
    else
        s->spared_count += seems_silent;
}

static enum status survey_read(struct survey *s, struct client *c, struct error *ret_error)
{
    CLEANUP(registry_fini) struct registry registry = {0};

    registry_init(&registry, c);
    RETURN_IF_ERROR(uptime_read(&registry, &s->uptime_s, ret_error));
    return registry_list(&registry, REGISTRY_MACHINES, note_if_silent, s, ret_error);
}

static void survey_fini(struct survey *s)
{
    buf_fini(&s->users);
}

static enum status run_prune(struct command_call *call, struct error *ret_error)
{
    const struct arguments *a = call->conf;
    CLEANUP(survey_fini) struct survey s = {.arguments = a, .now_s = clock_wall_ns() / NS_PER_S};

    RETURN_IF_ERROR(survey_read(&s, call->client, ret_error));
    if (!s.group_size)
        fprintf(stderr, "raftctl: warning: that machine group has no machines; give the NAME of raftctl invite --uses\n");
    if (s.spared_count)
        fprintf(stderr,
                "raftctl: kept %zu silent machine%s, because only time in which other hosts reported counts; see raftctl user remove\n",
                s.spared_count, s.spared_count == 1 ? "" : "s");
    for (struct slice rest = buf_slice(&s.users); rest.len;) {
        const char *user = (const char *)slice_cut_at(&rest, 0).data;
        enum status st = a->is_dry_run ? ST_OK : removal_remove_user(call->client, user, ret_error);
        if (st != ST_USER_NOT_FOUND) /* another command may have removed the machine since the listing */
            RETURN_IF_ERROR(st);
        admin_print("%s %s", a->is_dry_run ? "would remove" : "removed", user + strlen(CERT_USER_BEGIN));
    }
    return ST_OK;
}

const struct command user_prune_command = {
    .name = "user prune",
    .arguments = "GROUP",
    .summary = "Remove the machines of a machine group that no longer report.",
    .details = "GROUP is the NAME of raftctl invite --uses. The cluster refuses the keys of a removed machine.",
    .example = "raftctl user prune web --silent 3d",
    COMMAND_CONF(struct arguments),
    COMMAND_ROWS(rows),
    .run_fn = run_prune,
};
