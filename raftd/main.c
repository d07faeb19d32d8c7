/* SPDX-License-Identifier: Apache-2.0 */
/* raftd: flags in, a member until it is told to stop. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "raftd/api/api.h"
#include "raftd/sandbox/broker.h"
#include "raftd/config/conf.h"
#include "raftd/config/discovery.h"
#include "raftd/config/logging.h"
#include "raftd/datadir/data_dir.h"
#include "raftd/sandbox/privileges.h"
#include "raftd/server/server.h"
#include "raftd/server/service_status.h"
#include "raftd/server/signals.h"

extern char **environ;

/* Also when there is no start: a misspelled variable is often why. */
static void tell_warnings(const struct conf *c)
{
    struct slice rest = buf_slice(&c->warnings);

    while (rest.len) {
        const uint8_t *end = memchr(rest.data, '\n', rest.len);
        size_t len = (size_t)(end - rest.data);
        log_warning("config.warning", "%.*s", (int)len, (const char *)rest.data);
        rest = slice_of(end + 1, rest.len - len - 1);
    }
}

/* The storage modules name the file and the cause. The way out is the same for all of their errors. */
static void report_failed_start(const struct conf *c, enum status st, const struct error *error)
{
    struct buf line = {0};

    buf_append_text(&line, error->text);
    if (st == ST_CORRUPT)
        buf_printf(&line, " (in %s; for recovery, see doc/guide/backup.md)", c->data_dir);
    else if (st == ST_IO || st == ST_NO_SPACE)
        buf_append_text(&line, " (see \"A member does not start\" in doc/guide/troubleshooting.md)");
    if (logging_is_redirected())
        log_error("server.start_failed", "%s", buf_text(&line));
    fprintf(stderr, "raftd: %s\n", buf_text(&line));
    buf_fini(&line);
}

int main(int argc, char **argv)
{
    static struct conf conf;
    struct server *server = NULL;
    struct error error = {0};
    int exit_status;
    enum log_level level = LOG_INFO;
    enum status st;

    signals_init();
    broker_adopt();
    st = conf_parse(&conf, argc, argv, environ, &error);
    if (st == ST_OK && conf.flags.help) {
        conf_print_help();
        return 0;
    }
    if (st == ST_OK && conf.flags.version) {
        printf("raftd %s (etcd API %s)\n", PACKAGE_VERSION, ETCD_API_VERSION);
        printf("etcd Version: %s\n", ETCD_API_VERSION); /* deployment tools search for this line */
        return 0;
    }
    log_init("raftd");
    if (st == ST_OK && log_level_from_text(conf.flags.log_level, &level) < 0)
        st = error_set(&error, ST_BAD_ARGUMENT, "--log-level: \"%s\" is not valid; use error, warn, notice, info or debug", conf.flags.log_level);
    if (st == ST_OK)
        log_set_level(level);
    logging_set_format(&conf);
    if (st == ST_OK)
        st = privileges_change_user(&conf, &error);
    if (st == ST_OK)
        logging_open_outputs(&conf);
    tell_warnings(&conf);
    if (st == ST_OK && *conf.flags.discovery_srv && !data_dir_is_inhabited(conf.data_dir))
        st = discovery_run(&conf, &error);
    if (st == ST_OK)
        st = server_open(&conf, &server, &error);
    if (st != ST_OK) {
        report_failed_start(&conf, st, &error);
        conf_fini(&conf);
        return st == ST_OTHER_INCARNATION ? service_status_of_lost_data() : 1;
    }
    exit_status = server_run(server);
    server_close(server);
    conf_fini(&conf);
    return exit_status;
}
