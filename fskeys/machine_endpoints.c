/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/machine_endpoints.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/limits.h"

const char *machine_endpoints_text(const struct env_file *file)
{
    const char *first = env_file_get(file, MACHINE_ENDPOINTS_VARIABLE), *all = env_file_get(file, MACHINE_ALL_ENDPOINTS_VARIABLE);
    struct slice rest = slice_of_text(all ? all : "");

    return first && slice_is(slice_cut_at(&rest, ','), first) ? all : first; /* they differ after an edit by hand */
}

static bool parse_endpoints(const char *text, struct machine_endpoints *e)
{
    struct error ignored;

    if (!text || url_parse_list(text, e->list, MACHINE_ENDPOINTS_MAX, &e->count, &ignored) != ST_OK)
        return false;
    for (unsigned i = 0; i < e->count; i++)
        if (!e->list[i].tls || e->list[i].is_unix)
            return false;
    return e->count > 0;
}

enum status machine_endpoints_read(struct machine_endpoints *ret_endpoints, struct error *ret_error)
{
    struct machine_endpoints e = {0};
    CLEANUP(env_file_fini) struct env_file file = {0};

    RETURN_IF_ERROR(env_file_read(&file, CLIENT_DEFAULTS_FILE, ret_error));
    if (!parse_endpoints(machine_endpoints_text(&file), &e))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         CLIENT_DEFAULTS_FILE ": " MACHINE_ENDPOINTS_VARIABLE
                                              " must list 1 to %u https:// URLs; correct it, or set this machine up with raftctl join",
                         MACHINE_ENDPOINTS_MAX);
    *ret_endpoints = e;
    return ST_OK;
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
    CLEANUP(close_cleanup) int fd = -1;
    CLEANUP(buf_fini) struct buf text = {0}, line = {0};

    if (!source || !ca_file || strcmp(ca_file, CLIENT_DIR "/ca.pem") != 0)
        return false;
    fd = open(MACHINE_MOUNT_DROP_IN, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    buf_printf(&line, "\nWhat=%s\n", source);
    return file_read_all(fd, ENV_FILE_BYTES_MAX, &text) && strstr(buf_text(&text), buf_text(&line));
}
