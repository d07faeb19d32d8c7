/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the files of raftctl sync: the input is used as a settings file, and as a manifest. */
#include "ctl/rollout/candidate.h"
#include "ctl/rollout/roster.h"
#include "ctl/rollout/waves.h"
#include "ctl/sync/changes.h"
#include "ctl/sync/settings.h"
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

static void try_rollout(struct slice bytes)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    struct listing l = {0};
    struct wave_options options;
    struct buf text = {0};
    struct error error;
    struct plan plan;

    key_set_init(&l.keys);
    kv.value = field_of_slice(bytes);
    plan = plan_decode(&kv, &l.keys.arena);
    (void)plan_progress_decode(&kv);
    if (candidate_apply(&l, slice_of_text("/app/"), &plan, bytes))
        for (size_t i = l.first_file; i < l.keys.count; i++)
            INVARIANT(slice_has_prefix(key_of(l.keys.list[i]), slice_of_text("/app/")));
    buf_append_slice(&text, bytes);
    INVARIANT(waves_parse(buf_text(&text), &options, &error) != ST_OK || (options.count && options.count <= WAVES_MAX));
    buf_fini(&text);
    listing_fini(&l);
}

static void try_hosts(struct slice bytes)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    struct roster roster, again;
    struct buf encoded = {0};
    struct report report;

    kv.value = field_of_slice(bytes);
    INVARIANT(ticket_decode(&kv).plan_id >= 0);
    roster_init(&roster, slice_of_text("/app/"), NULL);
    roster_init(&again, roster.prefix, NULL);
    roster_decode(&roster, bytes);
    roster_encode(&roster, &encoded);
    roster_decode(&again, buf_slice(&encoded));
    INVARIANT(again.count == roster.count);
    if (report_decode(bytes, &roster.arena, &report))
        for (size_t i = 0; i < report.error.len; i++)
            INVARIANT(report.error.data[i] >= ' ');
    roster_fini(&roster);
    roster_fini(&again);
    buf_fini(&encoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_rollout(slice_of(data, size));
    try_hosts(slice_of(data, size));
    try_settings(slice_of(data, size));
    try_manifest(slice_of(data, size));
    return 0;
}
