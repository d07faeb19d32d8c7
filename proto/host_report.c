/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/host_report.h"

#include "common/cleanup.h"
#include "common/escape.h"
#include "proto/json_fields.h"

#define REPORT_FORMAT 3

static const char *const answer_names[] = {
    [ANSWER_NONE] = "none", [ANSWER_UNCHANGED] = "unchanged", [ANSWER_READY] = "ready", [ANSWER_REJECTED] = "rejected"};

#define UNHEALTHY "the service became unhealthy"
#define CUT_OFF "the store was out of reach until the deadline"
#define WENT_BACK ", so the host went back to the proven version"

static const struct {
    const char *name, *reason, *error;
} departures[] = {[DEPARTURE_NONE] = {"", "", ""},
                  [DEPARTURE_UNHEALTHY] = {"unhealthy", UNHEALTHY, UNHEALTHY WENT_BACK},
                  [DEPARTURE_CUT_OFF] = {"cut_off", CUT_OFF, CUT_OFF WENT_BACK}};

void report_key(struct slice prefix, struct slice host, struct buf *out)
{
    buf_append_text(out, ROLLOUT_KEY_BEGIN);
    buf_append_slice(out, prefix);
    buf_append_byte(out, '/');
    buf_append_slice(out, host);
}

bool report_key_parse(struct slice key, struct slice *ret_prefix, struct slice *ret_host)
{
    size_t at;

    if (!slice_strip_prefix(&key, slice_of_text(ROLLOUT_KEY_BEGIN)))
        return false;
    for (at = key.len; at && key.data[at - 1] != '/';)
        at--;
    if (at < 2 || key.data[at - 2] != '/' || at == key.len)
        return false;
    *ret_prefix = slice_of(key.data, at - 1);
    *ret_host = slice_behind(key, at);
    return true;
}

static void add_file(struct json_object *object, struct slice file)
{
    CLEANUP(buf_fini) struct buf escaped = {0};

    escape_name(file, &escaped);
    if (file.len && buf_len(&escaped) == file.len)
        fields_add_text(object, "file", file);
}

void report_encode(const struct report *r, struct buf *out)
{
    struct json_object *object = fields_new();

    fields_add_number(object, "format", REPORT_FORMAT);
    fields_add_text(object, "dir", r->dir);
    add_file(object, r->file);
    fields_add_number(object, "revision", r->rev);
    fields_add_number(object, "seen", r->is_modified || r->candidate ? 0 : r->seen_rev);
    if (r->is_modified)
        fields_add_number(object, "modified", r->seen_rev);
    fields_add_number(object, "keys", r->key_count);
    fields_add_number(object, "time", r->time_s);
    fields_add_id(object, "cluster", r->cluster_id);
    if (r->error.len) {
        fields_add_number(object, "rejected", r->rejected_rev);
        fields_add_text(object, "error", r->error);
    }
    if (r->left != DEPARTURE_NONE)
        fields_add_text(object, "left", slice_of_text(departures[r->left].name));
    if (r->installed_rev != r->rev)
        fields_add_number(object, "installed", r->installed_rev);
    if (r->is_kept)
        fields_add_number(object, "kept", 1);
    if (r->harmful_rev)
        fields_add_number(object, "harmful", r->harmful_rev);
    if (r->joins_waves)
        fields_add_number(object, "waves", 1);
    if (r->candidate) {
        fields_add_number(object, "candidate", r->candidate);
    } else if (r->prepared) {
        fields_add_number(object, "prepared", r->prepared);
        fields_add_text(object, "answer", slice_of_text(answer_names[r->answer]));
        if (r->answer == ANSWER_REJECTED)
            fields_add_text(object, "answer_error", r->answer_error);
    }
    if (r->candidate || r->prepared)
        fields_add_number(object, "ticket", r->ticket_rev);
    if (r->is_checking)
        fields_add_number(object, "checking", 1);
    if (r->health != HEALTH_UNKNOWN)
        fields_add_text(object, "health", slice_of_text(health_name(r->health)));
    if (r->awaits_health)
        fields_add_number(object, "awaits_health", 1);
    if (r->health == HEALTH_FAILING)
        fields_add_text(object, "health_error", r->health_error);
    if (r->verifies)
        fields_add_number(object, "verifies", 1);
    if (r->distrusts_own)
        fields_add_number(object, "distrusts", 1);
    if (r->signed_parents)
        fields_add_number(object, "signed_parents", r->signed_parents);
    if (r->signer.len)
        fields_add_text(object, "signer", r->signer);
    fields_finish(object, out);
}

static enum departure decode_departure(struct slice name)
{
    for (enum departure d = DEPARTURE_UNHEALTHY; d <= DEPARTURE_CUT_OFF; d++)
        if (slice_is(name, departures[d].name))
            return d;
    return DEPARTURE_NONE;
}

bool report_decode(struct slice value, struct arena *arena, struct report *ret_report)
{
    struct json_object *object = fields_parse(value);
    struct slice health, answer;

    if (!object)
        return false;
    *ret_report = (struct report){.dir = fields_text(object, "dir", arena),
                                  .file = fields_text(object, "file", arena),
                                  .rev = fields_number(object, "revision"),
                                  .seen_rev = fields_number(object, "seen"),
                                  .key_count = fields_number(object, "keys"),
                                  .time_s = fields_number(object, "time"),
                                  .rejected_rev = fields_number(object, "rejected"),
                                  .cluster_id = fields_id(object, "cluster"),
                                  .is_modified = fields_number(object, "modified") > 0,
                                  .error = fields_text(object, "error", arena),
                                  .joins_waves = fields_number(object, "waves") > 0,
                                  .candidate = fields_number(object, "candidate"),
                                  .prepared = fields_number(object, "prepared"),
                                  .answer_error = fields_text(object, "answer_error", arena),
                                  .is_kept = fields_number(object, "kept") > 0,
                                  .harmful_rev = fields_number(object, "harmful"),
                                  .is_checking = fields_number(object, "checking") > 0,
                                  .awaits_health = fields_number(object, "awaits_health") > 0,
                                  .needs_upgrade = fields_number(object, "format") < REPORT_FORMAT,
                                  .distrusts_own = fields_number(object, "distrusts") > 0,
                                  .verifies = fields_number(object, "verifies") > 0,
                                  .signed_parents = fields_number(object, "signed_parents"),
                                  .signer = fields_text(object, "signer", arena),
                                  .ticket_rev = fields_number(object, "ticket"),
                                  .health_error = fields_text(object, "health_error", arena)};
    ret_report->installed_rev = ret_report->rev ? ret_report->rev : fields_number(object, "installed");
    if (ret_report->is_modified)
        ret_report->seen_rev = fields_number(object, "modified");
    ret_report->left = decode_departure(fields_text(object, "left", arena));
    health = fields_text(object, "health", arena);
    for (enum health h = HEALTH_OK; h <= HEALTH_FAILING; h++)
        if (slice_is(health, health_name(h)))
            ret_report->health = h;
    answer = fields_text(object, "answer", arena);
    for (enum answer a = ANSWER_UNCHANGED; a <= ANSWER_REJECTED; a++)
        if (slice_is(answer, answer_names[a]))
            ret_report->answer = a;
    fields_free(object);
    return true;
}

bool report_has_seen(const struct report *r, const struct tree_version *wanted)
{
    /* A restore brings back old reports and their leases, while the hosts have moved on. The restored cluster has a new ID. */
    bool is_from_backup = r->cluster_id && r->cluster_id != wanted->cluster_id;
    bool is_same_tree = r->seen_rev >= wanted->changed_rev && r->key_count == wanted->key_count;

    return !is_from_backup && !r->candidate && (r->seen_rev >= wanted->read_rev || is_same_tree);
}

enum host_state report_state(const struct report *r, bool is_alive, const struct tree_version *wanted)
{
    bool has_seen = report_has_seen(r, wanted);
    /* The host applied the tree, and rejects only a later one. After a restore, it may run a higher revision of the old cluster. */
    bool is_error_later = r->rejected_rev > wanted->read_rev && r->rev >= wanted->changed_rev && r->rev < r->rejected_rev;

    if (has_seen && !r->is_modified && r->error.len && !is_error_later)
        return HOST_REJECTED;
    if (!is_alive)
        return HOST_MISSING;
    if (!has_seen)
        return HOST_PENDING;
    return r->is_modified ? HOST_MODIFIED : HOST_APPLIED;
}

const char *report_label(const struct report *r, enum host_state state)
{
    if (state != HOST_PENDING || !r->candidate)
        return host_state_name(state);
    if (r->is_modified)
        return host_state_name(HOST_MODIFIED);
    return r->error.len ? host_state_name(HOST_REJECTED) : "candidate";
}

const char *departure_reason(enum departure d)
{
    return departures[d].reason;
}

const char *departure_error(enum departure d)
{
    return departures[d].error;
}

const char *health_name(enum health health)
{
    if (health == HEALTH_OK)
        return "ok";
    return health == HEALTH_FAILING ? "failing" : "unknown";
}

const char *host_state_name(enum host_state state)
{
    static const char *const names[HOST_STATE_COUNT] = {[HOST_REJECTED] = "rejected",
                                                        [HOST_MODIFIED] = "modified",
                                                        [HOST_MISSING] = "missing",
                                                        [HOST_PENDING] = "pending",
                                                        [HOST_APPLIED] = "applied"};

    return names[state];
}
