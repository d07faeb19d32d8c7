/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the files of raftctl sync: the input is used as a settings file, and as a manifest. */
#include "ctl/sync/prepare/changes.h"
#include "ctl/sync/commands/unit_settings.h"
#include "tests/fuzz/fuzz.h"

static struct settings file;

static const char *get_setting(const char *name)
{
    return env_file_get(&file.variables, name);
}

static void try_settings(struct slice bytes)
{
    struct buf arguments = {0};
    struct error error;

    file = (struct settings){0};
    if (settings_parse(&file, "file", bytes, &error) == ST_OK && settings_arguments("file", get_setting, &arguments, &error) == ST_OK)
        INVARIANT(arguments.data[arguments.end - 1] == 0);
    buf_fini(&arguments);
    settings_fini(&file);
}

static void try_manifest(struct slice bytes)
{
    struct manifest m, again;
    struct buf encoded = {0};

    manifest_init(&m);
    manifest_init(&again);
    if (manifest_decode(&m, bytes)) {
        manifest_encode(&m, &encoded);
        INVARIANT(manifest_decode(&again, buf_slice(&encoded)) && again.count == m.count && again.change_count == m.change_count);
        changes_plan(&m, &again, true);
        for (size_t i = 0; i < again.change_count; i++)
            INVARIANT(*again.changes[i].path != '/' && !strstr(again.changes[i].path, "/../"));
    }
    manifest_fini(&m);
    manifest_fini(&again);
    buf_fini(&encoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_settings(slice_of(data, size));
    try_manifest(slice_of(data, size));
    return 0;
}
