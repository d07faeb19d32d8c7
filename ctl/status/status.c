/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/status/status.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/client/retry.h"
#include "ctl/status/screen.h"
#include "ctl/status/source.h"
#include "proto/proto_json.h"

#define CLEAR_SCREEN "\033[H\033[2J"
#define INTERVAL_NS_MIN (100 * NS_PER_MS)

enum { EXIT_WARNING = 1, EXIT_CRITICAL = 2, EXIT_UNKNOWN = 3 };

struct status_conf {
    struct client_conf client;
    int64_t interval_ns;
    bool is_json, watches, shows_all, fails_on_hosts;
};

static const struct option_row rows[] = {
    {"json", OPTION_BOOL, offsetof(struct status_conf, is_json), "false", 0, 0, "Print the report as one line of JSON."},
    {"all", OPTION_BOOL, offsetof(struct status_conf, shows_all), "false", 0, 0, "List every replica, publication and problem of hosts."},
    {"fail-on-hosts", OPTION_BOOL, offsetof(struct status_conf, fails_on_hosts), "false", 0, 0,
     "Let the problems of syncing hosts change the exit status."},
    {"watch", OPTION_BOOL, offsetof(struct status_conf, watches), "false", 0, 0, "Repeat the report until interrupted."},
    {"interval", OPTION_DURATION, offsetof(struct status_conf, interval_ns), "2s", INTERVAL_NS_MIN, CLIENT_NS_MAX,
     "Pause between the reports of --watch."},
};

static void format_json(const Raftfs__ClusterReport *r, struct arena *a, struct buf *out)
{
    struct proto_json_encoder encoder = {0};
    uint8_t *bytes = arena_alloc(a, raftfs__cluster_report__get_packed_size(r) + 1);
    struct slice rest = slice_of(bytes, raftfs__cluster_report__pack(r, bytes));

    while (!proto_json_encode(&encoder, &raftfs__cluster_report__descriptor, &rest, rest.len + 1, out))
        ;
    buf_append_byte(out, '\n');
    proto_json_encoder_fini(&encoder);
}

static enum status print_report(const struct status_conf *conf, const Raftfs__ClusterReport *r, struct arena *a, struct error *ret_error)
{
    bool redraws = conf->watches && !conf->is_json && isatty(STDOUT_FILENO);
    CLEANUP(buf_fini) struct buf text = {0};
    bool is_written;

    buf_append_text(&text, redraws ? CLEAR_SCREEN : "");
    if (conf->is_json)
        format_json(r, a, &text);
    else
        screen_format(r, conf->shows_all, conf->fails_on_hosts, &text);
    buf_append_text(&text, conf->watches && !conf->is_json && !redraws ? "\n" : "");
    is_written = fputs(buf_text(&text), stdout) >= 0 && fflush(stdout) == 0;
    return is_written ? ST_OK : error_set(ret_error, ST_IO, "cannot write the report to standard output");
}

static int exit_status_of(const char *health)
{
    enum severity severity = severity_of(health);

    if (!report_is(health, severity_name(severity)))
        return EXIT_UNKNOWN;
    if (severity == SEVERITY_CRITICAL)
        return EXIT_CRITICAL;
    return severity == SEVERITY_WARNING ? EXIT_WARNING : EXIT_SUCCESS;
}

static enum status report_once(const struct status_conf *conf, struct report_source *source, int *ret_exit_status, struct error *ret_error)
{
    Raftfs__ClusterReport *report = NULL;
    CLEANUP(arena_fini) struct arena a = {0};

    arena_init(&a);
    RETURN_IF_ERROR(report_source_fetch(source, &a, &report, ret_error));
    RETURN_IF_ERROR(print_report(conf, report, &a, ret_error));
    *ret_exit_status = exit_status_of(conf->fails_on_hosts ? report->overall_health : report->health);
    return ST_OK;
}

static enum status run_status(struct command_call *call, struct error *ret_error)
{
    const struct status_conf *conf = call->conf;
    CLEANUP(report_source_close) struct report_source source = {.conf = conf->client};

    source.conf.awaits_lookups = conf->watches;
    for (;;) {
        RETURN_IF_ERROR(report_once(conf, &source, &call->exit_status, ret_error));
        if (!conf->watches)
            return ST_OK;
        retry_pause(NULL, conf->interval_ns);
    }
}

const struct command status_command = {
    .name = "status",
    .summary = "Show whether the cluster is healthy, and if not, why.",
    .details = "Exit status: 0 ok, 1 warning, 2 critical, 3 unknown.",
    .example = "raftctl status --watch",
    .kind = COMMAND_CONNECTS_ITSELF,
    .conf_size = sizeof(struct status_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_status,
};
