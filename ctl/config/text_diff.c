/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/text_diff.h"

#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/escape.h"
#include "common/subprocess.h"

static void print_escaped(struct slice text)
{
    struct buf out = {0};

    for (size_t len; text.len; text = slice_behind(text, len))
        if (escape_classify(text, &len) == CHAR_PRINTABLE || text.data[0] == '\t' || text.data[0] == '\n')
            buf_append(&out, text.data, len);
        else
            escape_name(slice_of(text.data, len), &out);
    fputs(buf_text(&out), stdout);
    buf_fini(&out);
}

enum status text_diff_print(const char *old_label, struct slice old, const char *new_label, struct slice new, struct error *ret_error)
{
    struct subprocess_file from, to = {.fd = -1};
    const char *const argv[] = {"diff", "-u", "--label", old_label, "--label", new_label, from.path, to.path, NULL};
    struct subprocess p = {.argv = argv,
                           .streams = {[STDOUT_FILENO] = SUBPROCESS_CAPTURE},
                           .advice = "install diffutils, or use --brief",
                           .limit_s = SUBPROCESS_LONG_S};
    struct buf output = {0};
    enum status st = subprocess_file_open(&from, "diff", old, ret_error);

    if (st == ST_OK)
        st = subprocess_file_open(&to, "diff", new, ret_error);
    if (st == ST_OK)
        st = subprocess_run(&p, &output, ret_error);
    if (st == ST_OK && (!WIFEXITED(p.status) || WEXITSTATUS(p.status) > 1))
        st = error_set(ret_error, ST_IO, "%s: diff failed; use --brief to list only the names", new_label);
    if (st == ST_OK && isatty(STDOUT_FILENO))
        print_escaped(buf_slice(&output));
    else if (st == ST_OK)
        fwrite(buf_text(&output), 1, buf_len(&output), stdout);
    close(from.fd);
    close(to.fd);
    buf_fini(&output);
    return st;
}
