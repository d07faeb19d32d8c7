/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/new_password.h"

#include <errno.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/secret.h"
#include "common/text_file.h"

#define INPUT_BYTES_MAX 4096u

static enum status prompt(struct buf *ret_password, struct error *ret_error)
{
    const char *line = getpass("New password: ");

    if (line)
        buf_append_slice(ret_password, slice_trim(slice_of_text(line)));
    line = getpass("Repeat it: ");
    if (!line || !slice_equal(slice_trim(slice_of_text(line)), buf_slice(ret_password)))
        return error_set(ret_error, ST_BAD_ARGUMENT, "the passwords differ; nothing was changed");
    return ST_OK;
}

/* Uses stdio, because getpass(3) may have read the login password from standard input, and buffered the rest. */
static enum status read_line(FILE *input, const char *name, struct buf *ret_password, struct error *ret_error)
{
    char bytes[INPUT_BYTES_MAX];
    size_t len = fread(bytes, 1, sizeof bytes, input);
    struct buf text = {0};
    struct slice line;
    enum status st;

    if (ferror(input))
        return error_set(ret_error, ST_IO, "%s: cannot read the password: %s", name, strerror(errno));
    st = text_decode(name, slice_of(bytes, len), &text, ret_error);
    if (st == ST_OK && text_next_raw_line(&(struct text_lines){.rest = buf_slice(&text)}, &line))
        buf_append_slice(ret_password, slice_trim(line));
    explicit_bzero(bytes, sizeof bytes);
    secret_fini(&text);
    return st;
}

static enum status read_file(const char *path, struct buf *ret_password, struct error *ret_error)
{
    FILE *input = fopen(path, "re");
    enum status st;

    if (!input)
        return error_set(ret_error, ST_IO, "--password-file %s: %s", path, strerror(errno));
    st = read_line(input, path, ret_password, ret_error);
    fclose(input);
    return st;
}

enum status new_password_read(const char *file, struct buf *ret_password, struct error *ret_error)
{
    static const struct rlimit none;

    if (setrlimit(RLIMIT_CORE, &none) < 0)
        return error_set(ret_error, ST_IO, "cannot disable core dumps, which would contain the password");
    if (*file)
        RETURN_IF_ERROR(read_file(file, ret_password, ret_error));
    else if (isatty(STDIN_FILENO))
        RETURN_IF_ERROR(prompt(ret_password, ret_error));
    else
        RETURN_IF_ERROR(read_line(stdin, "standard input", ret_password, ret_error));
    if (!buf_len(ret_password))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the new password is empty; type it in a terminal, or give it in the first line of --password-file or of "
                         "standard input");
    return ST_OK;
}
