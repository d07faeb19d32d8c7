/* SPDX-License-Identifier: Apache-2.0 */
#include "common/env_file.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/text_file.h"

static enum status add_settings(struct env_file *f, const char *path, struct slice text, struct error *ret_error)
{
    struct text_lines lines = {.rest = text};
    struct slice line, name, value;

    while (text_next_line(&lines, &line)) {
        if (!text_setting(line, &name, &value) || !text_value(value, &value))
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s:%u: expected NAME=VALUE on one line; correct or remove the line", path,
                             lines.number);
        buf_append_slice(&f->settings, name);
        buf_append_byte(&f->settings, 0);
        buf_append_slice(&f->settings, value);
        buf_append_byte(&f->settings, 0);
    }
    return ST_OK;
}

enum status env_file_read(struct env_file *f, const char *path, struct error *ret_error)
{
    struct buf bytes = {0}, text = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    enum status st;

    *f = (struct env_file){0};
    if (fd < 0 && (errno == ENOENT || errno == ENOTDIR))
        return ST_OK;
    if (fd < 0 || !text_file_read(fd, ENV_FILE_BYTES_MAX, &bytes))
        st = error_set(ret_error, ST_IO, "%s: cannot read the file: %s", path, strerror(errno));
    else
        st = text_decode(path, buf_slice(&bytes), &text, ret_error);
    if (st == ST_OK)
        st = add_settings(f, path, buf_slice(&text), ret_error);
    if (fd >= 0)
        close(fd);
    buf_fini(&bytes);
    buf_fini(&text);
    return st;
}

const char *env_file_get(const struct env_file *f, const char *name)
{
    const char *found = NULL;

    for (struct slice rest = buf_slice(&f->settings); rest.len;) {
        struct slice variable = slice_cut_at(&rest, 0), value = slice_cut_at(&rest, 0);
        if (slice_is(variable, name))
            found = value.len ? (const char *)value.data : NULL;
    }
    return found;
}

void env_file_fini(struct env_file *f)
{
    buf_fini(&f->settings);
}
