/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/machine_endpoints.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/limits.h"
#include "common/text_file.h"

const char *machine_endpoints_text(const struct env_file *file)
{
    const char *first = env_file_get(file, MACHINE_ENDPOINTS_VARIABLE), *all = env_file_get(file, MACHINE_ALL_ENDPOINTS_VARIABLE);
    struct slice rest = slice_of_text(all ? all : "");

    return first && slice_is(slice_cut_at(&rest, ','), first) ? all : first; /* they differ after an edit by hand */
}

enum status machine_endpoints_read(struct machine_endpoints *ret_endpoints, struct error *ret_error)
{
    struct machine_endpoints e = {0};
    struct env_file file;
    struct error ignored;
    enum status st = env_file_read(&file, CLIENT_DEFAULTS_FILE, ret_error);
    const char *text = machine_endpoints_text(&file);
    bool is_valid = text && url_parse_list(text, e.list, MACHINE_ENDPOINTS_MAX, &e.count, &ignored) == ST_OK && e.count;

    env_file_fini(&file);
    for (unsigned i = 0; is_valid && i < e.count; i++)
        is_valid = e.list[i].tls && !e.list[i].is_unix;
    if (st == ST_OK && !is_valid)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         CLIENT_DEFAULTS_FILE ": " MACHINE_ENDPOINTS_VARIABLE
                                              " must list 1 to %u https:// URLs; correct it, or set this machine up with raftctl join",
                         MACHINE_ENDPOINTS_MAX);
    if (st == ST_OK)
        *ret_endpoints = e;
    return st;
}

static bool is_same(const struct url *a, const struct url *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

void machine_endpoints_add(struct machine_endpoints *e, const struct url *url)
{
    for (unsigned i = 0; i < e->count; i++)
        if (is_same(&e->list[i], url))
            return;
    if (e->count < MACHINE_ENDPOINTS_MAX)
        e->list[e->count++] = *url;
}

bool machine_endpoints_equal(const struct machine_endpoints *a, const struct machine_endpoints *b)
{
    bool is_equal = a->count == b->count;

    for (unsigned i = 0; is_equal && i < a->count; i++)
        is_equal = is_same(&a->list[i], &b->list[i]);
    return is_equal;
}

void machine_endpoints_format(const struct url *list, unsigned count, struct buf *out)
{
    buf_clear(out);
    for (unsigned i = 0; i < count; i++) {
        char url[MEMBER_URL_BYTES_MAX];
        url_format(&list[i], url, sizeof url);
        buf_printf(out, "%s%s", i ? "," : "", url);
    }
}

bool machine_is_default_mount(const char *source, const char *ca_file)
{
    int fd = source && ca_file && strcmp(ca_file, CLIENT_DIR "/ca.pem") == 0 ? open(MACHINE_MOUNT_DROP_IN, O_RDONLY | O_CLOEXEC) : -1;
    struct buf text = {0}, line = {0};
    bool is_default;

    if (fd < 0)
        return false;
    buf_printf(&line, "\nWhat=%s\n", source);
    is_default = text_file_read(fd, ENV_FILE_BYTES_MAX, &text) && strstr(buf_text(&text), buf_text(&line));
    close(fd);
    buf_fini(&text);
    buf_fini(&line);
    return is_default;
}
