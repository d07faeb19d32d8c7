/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the input as a configuration file and as a DNS response. Each must be accepted, or rejected with an error message. */
#include "net/socket/srv.h"
#include "raftd/config/conf.h"
#include "tests/fuzz/fuzz.h"

static void try_file(struct slice bytes)
{
    struct conf_file file = {0};
    struct conf_flags flags = {0};
    struct buf warnings = {0};
    struct error error = {0};
    enum status st = conf_file_parse(&file, "file", bytes, &error);

    if (st == ST_OK)
        st = conf_file_apply(&file, "file", &flags, &warnings, &error);
    INVARIANT(st == ST_OK || strstr(error.text, "file"));
    INVARIANT(!buf_len(&warnings) || buf_slice(&warnings).data[buf_len(&warnings) - 1] == '\n');
    buf_fini(&warnings);
    conf_file_fini(&file);
}

static void try_dns(struct slice bytes)
{
    struct srv_records records;
    struct error error = {0};
    enum status st = srv_parse(bytes, &records, &error);

    INVARIANT(st == ST_OK || error.text[0]);
    for (unsigned i = 0; st == ST_OK && i < records.count; i++)
        INVARIANT(records.list[i].port && *records.list[i].host && !strpbrk(records.list[i].host, ",=/: "));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_file(slice_of(data, size));
    try_dns(slice_of(data, size));
    return 0;
}
