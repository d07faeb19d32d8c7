/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/text_diff.h"

#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/subprocess.h"

static void print_escaped(struct slice text)
{
    CLEANUP(buf_fini) struct buf out = {0};

    for (size_t len; text.len; text = slice_behind(text, len))
        if (escape_classify(text, &len) == CHAR_PRINTABLE || text.data[0] == '\t' || text.data[0] == '\n')
            buf_append(&out, text.data, len);
        else
            escape_name(slice_of(text.data, len), &out);
    fputs(buf_text(&out), stdout);
}

enum status text_diff_print(const char *old_label, struct slice old, const char *new_label, struct slice new, struct error *ret_error)
{
    CLEANUP(subprocess_file_close) struct subprocess_file from = {.fd = -1}, to = {.fd = -1};
    const char *const argv[] = {"diff", "-u", "--label", old_label, "--label", new_label, from.path, to.path, NULL};
    struct subprocess p = {.argv = argv,
                           .streams = {[STDOUT_FILENO] = SUBPROCESS_CAPTURE},
                           .advice = "install diffutils, or use --brief",
                           .limit_s = SUBPROCESS_LONG_S};
    CLEANUP(buf_fini) struct buf output = {0};

    RETURN_IF_ERROR(subprocess_file_open(&from, "diff", old, ret_error));
    RETURN_IF_ERROR(subprocess_file_open(&to, "diff", new, ret_error));
    RETURN_IF_ERROR(subprocess_run(&p, &output, ret_error));
    if (!WIFEXITED(p.status) || WEXITSTATUS(p.status) > 1)
        return error_set(ret_error, ST_IO, "%s: diff failed; use --brief to list only the names", new_label);
    if (isatty(STDOUT_FILENO))
        print_escaped(buf_slice(&output));
    else
        fwrite(buf_text(&output), 1, buf_len(&output), stdout);
    return ST_OK;
}
