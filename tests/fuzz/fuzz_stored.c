/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes what raftctl and raftfs read from keys that a less trusted party can write: a host's report, the plan, ticket, candidate and
 * roster of a rollout, rollbacks, attributes, notes, signatures, and the names of reserved keys. The input is used as each of them.
 * fuzz_server.c covers the values that raftd reads, and fuzz_text.c those of locks and lease names.
 */
#include "common/base64.h"
#include "ctl/config/pending_state.h"
#include "ctl/rollout/hosts/overview.h"
#include "ctl/rollout/hosts/roster.h"
#include "ctl/rollout/hosts/waves.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/rollout/records/record_text.h"
#include "ctl/sign/allowed_signers.h"
#include "ctl/tree/note.h"
#include "ctl/tree/signature.h"
#include "fskeys/attributes.h"
#include "proto/pending.h"
#include "proto/reserved.h"
#include "raftd/report/hosts.h"
#include "tests/fuzz/fuzz.h"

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
    INVARIANT(ticket_decode(&kv).plan_id >= 0);
    if (candidate_apply(&l, slice_of_text("/app/"), &plan, bytes))
        for (size_t i = l.first_file; i < l.keys.count; i++)
            INVARIANT(slice_has_prefix(key_of(l.keys.list[i]), slice_of_text("/app/")));
    buf_append_slice(&text, bytes);
    INVARIANT(waves_parse(buf_text(&text), &options, &error) != ST_OK || (options.count && options.count <= WAVES_MAX));
    buf_fini(&text);
    listing_fini(&l);
}

/* Whatever a writer stores as the records, they stay bounded, can be written again, and print no control character. */
static void try_records(struct slice bytes)
{
    Mvccpb__KeyValue kv = {.value = field_of_slice(bytes), .mod_revision = 100};
    struct buf encoded = {0}, text = {0};
    struct records rs, again;

    records_init(&rs, slice_of_text("/app/"));
    records_init(&again, rs.prefix);
    records_decode(&rs, &kv);
    records_describe_rollout(&rs, &text);
    records_publish(&rs, records_add(&rs, &(struct record){.id = THIS_REV, .message = bytes, .error = bytes}), THIS_REV);
    records_encode(&rs, &encoded);
    kv = (Mvccpb__KeyValue){.value = field_of_slice(buf_slice(&encoded)), .mod_revision = 101};
    records_decode(&again, &kv);
    INVARIANT(again.count == rs.count && again.count <= RECORDS_MAX && records_find_rev(&again, again.live_rev));
    for (size_t i = 0; i < again.count; i++)
        record_describe(&again.list[i], &text);
    for (size_t i = text.start; i < text.end; i++)
        INVARIANT(text.data[i] >= ' ' || text.data[i] == '\n');
    records_fini(&rs);
    records_fini(&again);
    buf_fini(&encoded);
    buf_fini(&text);
}

static void try_roster(struct slice bytes)
{
    struct roster roster, again;
    struct buf encoded = {0};

    roster_init(&roster, slice_of_text("/app/"), NULL);
    roster_init(&again, roster.prefix, NULL);
    roster_decode(&roster, bytes);
    roster_encode(&roster, &encoded);
    roster_decode(&again, buf_slice(&encoded));
    INVARIANT(again.count == roster.count);
    roster_fini(&roster);
    roster_fini(&again);
    buf_fini(&encoded);
}

/* Whatever a host reports, raftctl rollout and the cluster report have no control character for it. */
static void try_report(struct slice bytes, struct arena *arena)
{
    struct host host = {.prefix = slice_of_text("/app/"), .name = slice_of_text("a"), .is_alive = bytes.len % 2};
    const struct fleet fleet = {.hosts = &host, .count = 1};
    const struct tree_version tree = {.read_rev = 4, .changed_rev = 3, .key_count = 1, .cluster_id = 7};
    const struct overview overview = {.prefix = host.prefix, .fleet = &fleet, .tree = &tree, .now_s = 100};
    const Raftfs__HostReport *judged;
    struct host_tally tally;
    struct buf text = {0};

    if (!report_decode(bytes, arena, &host.report))
        return;
    overview_table(&overview, false, &text);
    overview_table(&overview, true, &text);
    overview_metrics(&overview, &text);
    host_tally_init(&tally, arena, host.prefix, &tree);
    host_tally_add(&tally, bytes, &host.report, host.is_alive, false);
    judged = directory_copy(arena, host_tally_finish(&tally))->hosts[0];
    buf_printf(&text, "%s%s%s%s", judged->name, judged->error, judged->health_error, judged->plan_error);
    for (size_t i = text.start; i < text.end; i++)
        INVARIANT(text.data[i] >= ' ' || text.data[i] == '\n');
    buf_fini(&text);
}

/* A mode that is set can be read back, whatever the key held before. */
static void try_attributes(struct slice bytes, struct arena *arena)
{
    const struct attributes_change change = {.set = ATTRIBUTE_MODE, .mode = S_IFREG | 0640};
    const struct attributes_file file = {.create_rev = 2, .mod_rev = 2}, other = {.create_rev = 5, .mod_rev = 5};
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    struct attributes old = {0}, changed;
    struct buf out = {0};
    struct slice value;

    kv.value = field_of_slice(bytes);
    kv.mod_revision = 3;
    attributes_read_retained(&old, &kv, 1, arena);
    (void)attributes_extended(bytes, slice_of_text("user.a"), arena, &value);
    attributes_list_extended(bytes, arena, &out);
    buf_clear(&out);
    (void)attributes_move(&old, &file, &other, arena, &out);
    buf_clear(&out);
    if (attributes_change(&old, &change, &file, arena, &out) == 0) {
        kv.value = field_of_slice(buf_slice(&out));
        attributes_read(&changed, &kv, 1, arena);
        INVARIANT(changed.mode == change.mode);
    }
    attributes_fini(&old);
    buf_fini(&out);
}

static void try_note(struct slice bytes)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    Mvccpb__Event event = MVCCPB__EVENT__INIT;
    struct note_history history;
    struct buf key = {0};

    attributes_stamp_key(slice_of_text("/app/"), &key);
    kv.key = field_of_slice(buf_slice(&key));
    kv.value = field_of_slice(bytes);
    kv.mod_revision = 3;
    event.kv = &kv;
    note_history_init(&history);
    note_history_take(&history, &event);
    INVARIANT(note_history_find(&history, kv.mod_revision).message.len <= bytes.len);
    note_history_fini(&history);
    buf_fini(&key);
}

/* A file splits into its two parts, and the statement for any directory reads back as it was written. */
static void try_signature(struct slice bytes)
{
    struct buf file = {0};
    struct signature s;
    struct manifest m;

    manifest_init(&m);
    m.prefix = bytes;
    manifest_add(&m, MANIFEST_ROOT, S_IFDIR);
    if (signature_parse(bytes, &s))
        INVARIANT(s.statement.len + s.armor.len == bytes.len && s.armor.len && !signature_covers(&s, &m));
    signature_write_statement(&m, &file);
    buf_append_text(&file, "armor");
    if (buf_len(&file) <= SIGNATURE_BYTES_MAX)
        INVARIANT(signature_parse(buf_slice(&file), &s) && slice_is(s.armor, "armor") && signature_is_for(&s, bytes) &&
                  signature_covers(&s, &m));
    manifest_fini(&m);
    buf_fini(&file);
}

/* The input is an SSH signature without its armor, and after its last NUL a file of allowed signers. */
static void try_signers(struct slice bytes)
{
    const uint8_t *nul = bytes.len ? memrchr(bytes.data, 0, bytes.len) : NULL;
    struct text_lines lines = {.rest = nul ? slice_behind(bytes, (size_t)(nul + 1 - bytes.data)) : bytes};
    struct buf armor = {0};
    struct signer_line l;
    struct slice principal;
    struct sshsig s;
    bool is_valid;

    buf_append_text(&armor, "-----BEGIN SSH SIGNATURE-----\n");
    base64_encode(bytes, &armor);
    is_valid = sshsig_parse(&s, buf_slice(&armor));
    (void)sshsig_is_out_of_date(&s, 1, &armor);
    while (signer_line_next(&lines, &l)) {
        INVARIANT(!signer_line_allows(&l, false) || signer_line_allows(&l, true));
        INVARIANT(!is_valid || !signer_line_has_key(&l, &s) || !l.is_ca || s.ca_key.len);
        INVARIANT(!signer_line_find_principal(&l, &s, &principal) || principal.len);
    }
    sshsig_fini(&s);
    buf_fini(&armor);
}

static Mvccpb__KeyValue stored = MVCCPB__KEY_VALUE__INIT;

/* Replaces the store. Only the next key that is read exists, so that a rollback of many chunks ends. */
enum status __wrap_key_set_read_each(struct key_set *k, struct client *c, struct slice *list, size_t count, struct error *ret_error);
enum status __wrap_key_set_read_each(struct key_set *k, struct client *c, struct slice *list, size_t count, struct error *ret_error)
{
    (void)c;
    (void)ret_error;
    if (count && !stored.key.len) {
        stored.key = field_of_slice(list[0]);
        key_set_append(k, &stored);
    }
    return ST_OK;
}

/* The input is both the value of a pending key and its first chunk. No value makes raftctl fail. */
static void try_rollback(struct slice bytes)
{
    Mvccpb__KeyValue pending = MVCCPB__KEY_VALUE__INIT;
    enum pending_state state;
    struct buf key = {0};

    pending_key(slice_of_text("/app/"), 1, &key);
    pending.key = field_of_slice(buf_slice(&key));
    pending.value = stored.value = field_of_slice(bytes);
    pending.mod_revision = stored.mod_revision = 3;
    stored.key.len = 0;
    INVARIANT(pending_state_read(NULL, &pending, &state, NULL) == ST_OK);
    buf_fini(&key);
}

static void try_key(struct slice key)
{
    const struct key_family *family = family_of(key);
    struct slice prefix, host;
    struct buf subject = {0};
    int64_t seconds;

    if (family && family_parse(family, key, &subject))
        INVARIANT(!family_of(buf_slice(&subject)));
    INVARIANT(!pending_parse(key, &prefix, &seconds) || family == &key_families[FAMILY_PENDING]);
    INVARIANT(!report_key_parse(key, &prefix, &host) || prefix.len + host.len < key.len);
    buf_fini(&subject);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, size);
    struct arena arena;

    arena_init(&arena);
    try_rollout(input);
    try_roster(input);
    try_records(input);
    try_report(input, &arena);
    try_attributes(input, &arena);
    try_note(input);
    try_signature(input);
    try_signers(input);
    try_rollback(input);
    try_key(input);
    arena_fini(&arena);
    return 0;
}
