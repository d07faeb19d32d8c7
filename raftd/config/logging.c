/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/logging.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/log.h"
#include "common/log_output.h"
#include "common/mem.h"

#define FILES_MAX (LOG_OUTPUTS_MAX - 2) /* besides standard output and standard error */

static char *files[FILES_MAX + 1];
static unsigned file_count;
static bool is_redirected;

void logging_set_format(const struct conf *conf)
{
    const char *format = conf->flags.log_format;

    if (strcmp(format, "json") == 0) {
        log_use_json();
        is_redirected = true;
    } else if (*format && strcmp(format, "console") != 0) {
        log_warning("config.warning", "--log-format: \"%s\" is not valid and is ignored; use console or json", format);
    }
}

static bool is_link_of_root(const char *path)
{
    struct stat s;

    return lstat(path, &s) == 0 && S_ISLNK(s.st_mode) && s.st_uid == 0;
}

/* Returns a descriptor, or -1 with errno set. systemd connects standard error to its journal. */
static int open_output(const char *name)
{
    bool may_follow;
    int fd;

    if (strcmp(name, "stdout") == 0 || strcmp(name, "/dev/stdout") == 0)
        return STDOUT_FILENO;
    if (strcmp(name, "stderr") == 0 || strcmp(name, "/dev/stderr") == 0 || strcmp(name, "default") == 0 ||
        strcmp(name, "systemd/journal") == 0)
        return STDERR_FILENO;
    if (file_count == FILES_MAX) {
        errno = EMFILE;
        return -1;
    }
    /* A link of another user could make root append to any file. */
    may_follow = geteuid() != 0 || is_link_of_root(name);
    fd = open(name, O_WRONLY | O_CREAT | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC | (may_follow ? 0 : O_NOFOLLOW), 0600);
    if (fd >= 0)
        files[file_count++] = mem_text(name);
    return fd;
}

void logging_open_outputs(const struct conf *conf)
{
    for (struct slice rest = slice_of_text(conf->flags.log_outputs); rest.len;) {
        struct buf name = {0};
        int fd;

        buf_append_slice(&name, slice_trim(slice_cut_at(&rest, ',')));
        if (!buf_len(&name)) {
            buf_fini(&name);
            continue;
        }
        fd = open_output(buf_text(&name));
        if (fd < 0) {
            const char *why = strerror(errno);

            log_add_output(STDERR_FILENO);
            log_warning("config.log_output_failed",
                        "cannot open a log file, so raftd logs to standard error; correct --log-outputs path=%s why=\"%s\"",
                        buf_text(&name), why);
        } else {
            log_add_output(fd);
            is_redirected |= fd != STDERR_FILENO;
        }
        buf_fini(&name);
    }
}

char *const *logging_files(void)
{
    return files;
}

bool logging_is_redirected(void)
{
    return is_redirected;
}
